# Requests, and the jobs of a partition.
libworker_a_SOURCES += \
	%D%/backoff.c %D%/backoff.h %D%/commit.c %D%/commit.h %D%/dispatch.c %D%/dispatch.h %D%/fetch.c %D%/fetch.h \
	%D%/hold.c %D%/hold.h %D%/lane.c %D%/lane.h %D%/location.c %D%/location.h %D%/metadata.c %D%/metadata.h \
	%D%/opening.c %D%/opening.h %D%/produce.c %D%/produce.h %D%/retain.c %D%/retain.h %D%/shortage.c %D%/shortage.h
