liblogbroker_la_SOURCES += \
	%D%/batch.c %D%/batch.h %D%/budget.c %D%/budget.h %D%/cursor.c %D%/cursor.h %D%/placing.c %D%/reader.c %D%/reader.h \
	%D%/subscription.c %D%/subscription.h %D%/turns.c
