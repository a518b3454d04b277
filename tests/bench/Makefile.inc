# Benchmarks, run by hand. See README in this folder.
test_helpers += %D%/probe %D%/library %D%/producer
%C%_probe_SOURCES = %D%/bare.c %D%/commit.c %D%/followers.c %D%/http.c %D%/io.c %D%/kafka.c %D%/load.c %D%/probe.c %D%/probe.h \
	%D%/day.c %D%/delivery.c %D%/events.c %D%/polls.c %D%/raw.c %D%/redis.c %D%/relay.c %D%/steady.c \
	client/tool/bench/tally.c tests/kit/wire.c
%C%_probe_LDADD = libcommon.a -lm -lpthread
%C%_library_SOURCES = %D%/library.c %D%/delivery.c %D%/io.c client/tool/bench/tally.c tests/kit/wire.c
%C%_library_LDADD = liblogbroker.la libcommon.a
%C%_producer_SOURCES = %D%/producer.c
%C%_producer_LDADD = liblogbroker.la libcommon.a
test_helpers += %D%/far_disk.so
%C%_far_disk_so_SOURCES = %D%/far_disk.c
%C%_far_disk_so_CFLAGS = $(AM_CFLAGS) -fPIC
%C%_far_disk_so_LDFLAGS = -Wc,-shared
%C%_far_disk_so_LDADD =
EXTRA_DIST += %D%/KafkaLoad.java %D%/README %D%/broker.sh %D%/goals.sh %D%/http.sh %D%/method.sh %D%/peers.sh %D%/sizing.sh \
	%D%/cloud.sh %D%/modes.sh %D%/placement.sh %D%/posts.lua %D%/stored.sh %D%/sustained.sh %D%/tool.sh
EXTRA_DIST += %D%/clients_python.py %D%/clients_python.sh
EXTRA_DIST += %D%/clients_go.sh %D%/go/go.mod %D%/go/go.sum %D%/go/main.go
EXTRA_DIST += %D%/clients_node.mjs %D%/clients_node.sh
EXTRA_DIST += %D%/libraries.sh %D%/libraries/go.mod %D%/libraries/kafka.go %D%/libraries/side.go %D%/libraries/side.mjs \
	%D%/libraries/side.py %D%/libraries/loop.mjs %D%/libraries/loop.py %D%/libraries/loop_load.py
EXTRA_DIST += %D%/calls.sh %D%/pipelines.sh %D%/libraries/pipeline.go
EXTRA_DIST += %D%/producers.sh %D%/producers/go.mod %D%/producers/producer.go %D%/producers/producer.mjs %D%/producers/producer.py
EXTRA_DIST += %D%/loader.py %D%/loader.sh %D%/relay.py
EXTRA_DIST += %D%/day.sh %D%/delivery.sh %D%/durable.sh %D%/linger.sh %D%/readers/go.mod %D%/readers/reader.go \
	%D%/readers/reader.mjs %D%/readers/reader.py
test_scripts += %D%/selftest.sh

.PHONY: bench bench-backup bench-peers
bench_programs = logsupervisor$(EXEEXT) logworker$(EXEEXT) logbroker$(EXEEXT) %D%/probe$(EXEEXT)
if HAVE_GATEWAY
bench_programs += loggateway$(EXEEXT)
endif
bench: $(bench_programs) tests/faults/host.so tests/faults/wallclock.so %D%/far_disk.so %D%/library$(EXEEXT) \
	%D%/producer$(EXEEXT) client/examples/follow$(EXEEXT)
	@$(srcdir)/%D%/goals.sh
bench-peers: $(bench_programs)
	@$(srcdir)/%D%/peers.sh
bench-backup: $(bench_programs)
	@$(srcdir)/%D%/backup.sh
EXTRA_DIST += %D%/backup.sh %D%/scrape.sh
