# The start of the supervisor.
libsupervisor_a_SOURCES += \
	%D%/lock.c %D%/lock.h %D%/options.c %D%/options.h %D%/process.c %D%/process.h %D%/sandbox.c %D%/sandbox.h
logsupervisor_SOURCES = %D%/main.c
