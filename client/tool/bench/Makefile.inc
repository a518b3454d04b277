# The verb bench.
logbroker_SOURCES += \
	%D%/bench.c %D%/figures.c %D%/figures.h %D%/plan.c %D%/plan.h %D%/receivers.c %D%/receivers.h %D%/senders.c \
	%D%/senders.h %D%/stamp.h %D%/tally.c %D%/tally.h %D%/trial.c %D%/trial.h
