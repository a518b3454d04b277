# How a consumer's records reach a file, a pipe or a command, and when they count as read.
logbroker_SOURCES += \
	%D%/command.c %D%/command.h %D%/line.c %D%/line.h %D%/outlet.c %D%/outlet.h %D%/printer.c %D%/printer.h %D%/progress.c \
	%D%/progress.h %D%/reporter.c %D%/reporter.h %D%/runner.c %D%/runner.h %D%/sink.c %D%/sink.h %D%/timestamps.c \
	%D%/timestamps.h %D%/witness.c %D%/witness.h
