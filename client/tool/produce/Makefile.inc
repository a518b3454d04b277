# The verb produce.
logbroker_SOURCES += \
	%D%/account.c %D%/account.h %D%/expect.c %D%/expect.h %D%/lines.c %D%/lines.h %D%/produce.c %D%/underway.c \
	%D%/underway.h
