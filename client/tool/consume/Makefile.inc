# The verbs consume and follow.
logbroker_SOURCES += %D%/backfill.c %D%/backfill.h %D%/consume.c %D%/start.c %D%/start.h %D%/waiting.c %D%/waiting.h
