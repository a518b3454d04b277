# The C library and its example programs.
slow_suites += %D%/test_examples
suites += %D%/test_lib_misfortune %D%/test_lib_producer %D%/test_lib_subscription %D%/test_lib_follow %D%/test_lib_texts \
	%D%/test_lib_producer_broker %D%/test_lib_growth %D%/test_lib_broker %D%/test_lib_riding %D%/test_lib_threaded \
	%D%/test_lib_memory %D%/test_lib_wide %D%/test_lib_linger %D%/test_lib_ahead
test_scripts += %D%/examples.sh

%C%_test_lib_producer_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_subscription_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_misfortune_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_threaded_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_riding_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_follow_SOURCES = %D%/test_lib_follow.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_lib_producer_broker_SOURCES = %D%/test_lib_producer_broker.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_lib_misfortune_SOURCES = %D%/test_lib_misfortune.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_lib_wide_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=lb_reader_trouble
%C%_test_lib_linger_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_ahead_LDFLAGS = $(libclock_ldflags) -Wl,--wrap=lb_connection_round_trip_ns
