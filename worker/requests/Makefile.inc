# Requests, and the jobs of a partition.
libworker_a_SOURCES += \
	%D%/append.c %D%/append.h %D%/backoff.c %D%/backoff.h %D%/client.c %D%/client.h %D%/commit.c %D%/commit.h \
	%D%/dispatch.c %D%/dispatch.h %D%/drain.c %D%/drain.h %D%/fetch.c %D%/fetch.h %D%/flush.c %D%/flush.h %D%/hold.c \
	%D%/hold.h %D%/jobs.c %D%/jobs.h %D%/lane.c %D%/lane.h %D%/location.c %D%/location.h %D%/metadata.c \
	%D%/gather.c %D%/gather.h %D%/journaling.c %D%/journaling.h %D%/pace.c %D%/pace.h \
	%D%/metadata.h %D%/opening.c %D%/opening.h %D%/output.c %D%/output.h %D%/produce.c %D%/produce.h %D%/retain.c \
	%D%/retain.h %D%/rolling.c %D%/rolling.h %D%/rules.c %D%/rules.h %D%/shortage.c %D%/shortage.h %D%/stage.c \
	%D%/stage.h %D%/step.c %D%/step.h %D%/upkeep_job.c %D%/upkeep_job.h %D%/worker.h %D%/find.c %D%/find.h \
	%D%/trim.c %D%/trim.h %D%/backlog.c %D%/backlog.h
