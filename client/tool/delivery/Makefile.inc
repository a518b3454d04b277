# How a consumer's records reach a pipe, a file or a command, and when they count as read.
logbroker_SOURCES += \
	%D%/command.c %D%/command.h %D%/drain.c %D%/drain.h %D%/printer.c %D%/printer.h %D%/progress.c %D%/progress.h \
	%D%/runner.c %D%/runner.h
