# What loggateway does over HTTP. blackbox/workers has its supervision, and reports a build without it as a skip.
if HAVE_GATEWAY
test_scripts += %D%/hosts.sh %D%/lag.sh %D%/periods.sh %D%/repaired.sh %D%/summary.sh tests/libraries/sample.sh
test_scripts += %D%/followers.sh %D%/stuck.sh
suites += %D%/test_calls %D%/test_offsets %D%/test_refusals %D%/test_shared %D%/test_uncached
suites += %D%/test_container %D%/test_failures %D%/test_load %D%/test_memory %D%/test_requests %D%/test_round_trip %D%/test_rules
suites += %D%/test_condition %D%/test_crowds %D%/test_gaps %D%/test_limit %D%/test_random_reads %D%/test_range %D%/test_topic
suites += %D%/test_drain %D%/test_restarts %D%/test_keys %D%/test_stored %D%/test_stalls %D%/test_polls %D%/test_ends
suites += %D%/test_plain
test_helpers += %D%/slowlog.so
endif
%C%_test_crowds_SOURCES = %D%/test_crowds.c %D%/topic_kit.c
%C%_test_drain_SOURCES = %D%/test_drain.c %D%/topic_kit.c
%C%_test_ends_LDADD = $(gateway_libraries) $(LDADD)
%C%_test_failures_SOURCES = %D%/test_failures.c %D%/tunnel.c %D%/tunnel.h
%C%_test_restarts_SOURCES = %D%/test_restarts.c %D%/manager.c %D%/manager.h
%C%_test_gaps_SOURCES = %D%/test_gaps.c %D%/topic_kit.c %D%/topic_kit.h
%C%_test_keys_SOURCES = %D%/test_keys.c %D%/topic_kit.c
%C%_test_limit_SOURCES = %D%/test_limit.c %D%/topic_kit.c
%C%_test_offsets_SOURCES = %D%/test_offsets.c %D%/topic_kit.c
%C%_test_random_reads_SOURCES = %D%/test_random_reads.c %D%/topic_kit.c
%C%_test_range_SOURCES = %D%/test_range.c %D%/topic_kit.c
%C%_test_plain_SOURCES = %D%/test_plain.c %D%/topic_kit.c
%C%_test_polls_SOURCES = %D%/test_polls.c %D%/topic_kit.c
%C%_test_refusals_SOURCES = %D%/test_refusals.c %D%/topic_kit.c
%C%_test_shared_SOURCES = %D%/test_shared.c %D%/topic_kit.c
%C%_test_topic_SOURCES = %D%/test_topic.c %D%/topic_kit.c
%C%_test_uncached_SOURCES = %D%/test_uncached.c %D%/topic_kit.c
%C%_slowlog_so_SOURCES = %D%/slowlog_preload.c
%C%_slowlog_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_slowlog_so_LDFLAGS = -Wc,-shared
%C%_slowlog_so_LDADD =
