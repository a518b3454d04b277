liblogbroker_la_SOURCES += \
	%D%/accumulator.c %D%/accumulator.h %D%/bundle.c %D%/bundle.h %D%/flow.c %D%/flow.h \
	%D%/groups.c %D%/groups.h %D%/link.c %D%/link.h \
	%D%/outcome.c %D%/outcome.h %D%/producer.c %D%/producer.h %D%/producer_state.h %D%/sender.c %D%/sender.h \
	%D%/stopwatch.c %D%/stopwatch.h %D%/threaded.c %D%/threaded_loop.c %D%/threaded_loop.h %D%/topic.c %D%/topic.h
