# Benchmarks, run by hand. See logbroker-performance(7).
noinst_PROGRAMS = %D%/probe
%C%_probe_SOURCES = %D%/bare.c %D%/io.c %D%/kafka.c %D%/probe.c %D%/probe.h %D%/raw.c tests/kit/wire.c
%C%_probe_LDADD =
EXTRA_DIST += %D%/broker.sh %D%/goals.sh %D%/method.sh %D%/peers.sh %D%/producer.c %D%/sizing.sh
test_scripts += %D%/selftest.sh

.PHONY: bench bench-peers
bench_programs = logsupervisor$(EXEEXT) logworker$(EXEEXT) logbroker$(EXEEXT) %D%/probe$(EXEEXT)
bench: $(bench_programs)
	@CC='$(CC)' CFLAGS='$(CFLAGS)' $(srcdir)/%D%/goals.sh
bench-peers: $(bench_programs)
	@$(srcdir)/%D%/peers.sh
