# Code that tests share. allocations.c and resolver.c replace libc functions, so the programs that need them list them.
if HAVE_CHECK
check_LIBRARIES = %D%/libkit.a
endif
%C%_libkit_a_SOURCES = \
	%D%/admin.c %D%/admin.h %D%/broker.c %D%/broker.h %D%/completions.c %D%/completions.h %D%/crowd.c %D%/crowd.h \
	%D%/device.c %D%/device.h %D%/fakebroker.c %D%/fakebroker.h %D%/ledger.c %D%/ledger.h %D%/logkit.c %D%/logkit.h \
	%D%/peer.c %D%/peer.h %D%/procs.c %D%/procs.h %D%/runtool.c %D%/runtool.h \
	%D%/clockhold.c %D%/clockhold.h %D%/descriptors.c %D%/descriptors.h %D%/libclock.c %D%/libclock.h \
	%D%/sickdisk.c %D%/sickdisk.h %D%/subscribing.c %D%/subscribing.h %D%/unit.c %D%/unit.h %D%/wire.c %D%/wire.h \
	%D%/counting.c %D%/counting.h %D%/web.c %D%/web.h %D%/writers.c %D%/writers.h \
	%D%/rest.c %D%/rest.h %D%/session.c %D%/session.h
libclock_ldflags = $(AM_LDFLAGS) -Wl,--wrap=lb_common_clock_now_ns
EXTRA_DIST += %D%/cgroup.sh %D%/gaps.sh %D%/kafka.sh %D%/round_trip.sh %D%/shell.sh %D%/skip.sh %D%/wallclock.sh
EXTRA_DIST += %D%/last_release.sh %D%/leak_check.c %D%/python.sh %D%/runtimes.sh %D%/tool.sh
EXTRA_DIST += %D%/__init__.py %D%/broker.py %D%/case.py %D%/checks.py %D%/consumers.py %D%/drivers.py
EXTRA_DIST += %D%/launcher.py %D%/manual.py %D%/mishaps.py %D%/nginx.py %D%/powercut.py %D%/relay.py
EXTRA_DIST += %D%/roles.py %D%/runner.py %D%/slowdisk.py %D%/table.py %D%/verdict.py
