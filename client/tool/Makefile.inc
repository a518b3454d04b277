# The verbs that talk to a broker.
logbroker_SOURCES += \
	%D%/account.c %D%/account.h %D%/clients.c \
	%D%/checkpoint.c %D%/checkpoint.h %D%/command.c %D%/command.h %D%/complete.c %D%/complete.h %D%/consume.c \
	%D%/expect.c %D%/expect.h \
	%D%/init.c %D%/init.h %D%/logbroker.c %D%/operate.c %D%/produce.c %D%/progress.c %D%/progress.h %D%/topics.c \
	%D%/textfile.c %D%/textfile.h %D%/underway.c %D%/underway.h %D%/waiting.c %D%/waiting.h
