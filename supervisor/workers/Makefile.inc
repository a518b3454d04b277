# Worker processes.
libsupervisor_a_SOURCES += \
	%D%/boards.c %D%/boards.h %D%/child.c %D%/child.h %D%/connection.c %D%/connection.h %D%/crew.c %D%/crew.h \
	%D%/ends.c %D%/ends.h %D%/incarnation.c %D%/incarnation.h %D%/orders.c \
	%D%/orders.h %D%/replace.c %D%/replace.h %D%/report.c %D%/report.h %D%/restart.c \
	%D%/restart.h %D%/setup.c %D%/setup.h %D%/slow_flushes.c %D%/slow_flushes.h %D%/stall.c %D%/stall.h
