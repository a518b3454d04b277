# A test program is its own .c file, linked with LDADD. The folders add to these lists. Programs that take half a
# minute or more are slow_suites, and start first.
slow_suites =
suites =
test_scripts =
test_helpers =

LDADD = tests/kit/libkit.a libworker.a liboffline.a libsupervisor.a libservice.a libconfig.a libstorage.a \
	liblogbroker-event.la liblogbroker.la libcommon.a $(EVENT_LIBS) $(INIH_LIBS) $(CHECK_LIBS)
check_PROGRAMS = $(test_helpers)
if HAVE_CHECK
check_PROGRAMS += $(slow_suites) %D%/faults/test_powercut $(suites) $(replay_programs)
TESTS = %D%/faults/test_powercut $(everyday_tests) %D%/blackbox/old_data.sh $(tree_scripts)
else
TESTS = $(test_scripts) %D%/blackbox/old_data.sh $(tree_scripts)
endif

# make check runs all tests. ./runtests divides them among its parts gcc, asan, tree and powercut.
everyday_tests = $(slow_suites) $(test_scripts) $(suites) $(replay_programs)
# library.sh and headers.sh also run here, because they then try clang and clang++, and the manual's programs with sanitizers.
sanitized_tests = %D%/faults/test_powercut %D%/blackbox/old_data.sh %D%/blackbox/library.sh %D%/unit/headers.sh \
	$(everyday_tests)
# These scripts install, or check the sources.
tree_scripts = %D%/blackbox/install.sh %D%/blackbox/library.sh %D%/blackbox/manual.sh %D%/blackbox/markdown.sh \
	%D%/blackbox/other_systems.sh %D%/unit/headers.sh %D%/unit/layers.sh %D%/unit/runner.sh

EXTRA_DIST += $(tree_scripts) %D%/blackbox/markdown.py %D%/blackbox/old_data.sh
EXTRA_DIST += %D%/run %D%/vm %D%/container %D%/binary %D%/slowdisk %D%/btrfs %D%/links %D%/examples %D%/libraries %D%/systems
EXTRA_DIST += $(test_scripts) %D%/README %D%/coverage.sh %D%/lint.sh %D%/lint-exempt %D%/packages.sh %D%/releases %D%/vectors
EXTRA_DIST += %D%/alerts/run.sh %D%/alerts/cases.sh %D%/alerts/delivery.sh %D%/alerts/fetch.sh %D%/alerts/manual.sh
EXTRA_DIST += %D%/alerts/consumers.sh %D%/alerts/programs/go.mod %D%/alerts/programs/consumer.go
EXTRA_DIST += %D%/alerts/programs/consumer.mjs %D%/alerts/programs/consumer.py

# The libraries in web servers and outside the checkout; ./runtests sites installs runs them.
EXTRA_DIST += %D%/sites %D%/installs %D%/pipelines

# Power cuts on real file systems; ./runtests cuts runs them.
EXTRA_DIST += %D%/cuts

# The gateway's real clients; ./runtests clients shippers runs them.
EXTRA_DIST += %D%/clients %D%/shippers

# The loader and the relay for PostgreSQL; ./runtests postgres loader runs them.
EXTRA_DIST += %D%/postgres

# The move from Kafka; ./runtests from_kafka runs it.
EXTRA_DIST += %D%/from_kafka

# The browser tests of the live page; ./runtests page runs them.
EXTRA_DIST += %D%/page/.npmrc %D%/page/package.json %D%/page/package-lock.json %D%/page/eslint.config.js \
	%D%/page/tools.sh %D%/page/run.sh %D%/page/broker.js %D%/page/browser.js %D%/page/forecast.test.js %D%/page/page.test.js \
	%D%/page/stuck.test.js %D%/page/drill.sh %D%/page/drill.js supervisor/status/live/package.json

# Tests mostly wait, so six at a time keep two processors busy. If make was given -j, that number holds.
AM_MAKEFLAGS = $$(case " $${MAKEFLAGS%%-- *}" in (*" -j"*) ;; (*) echo -j6 ;; esac)
# By default, tests try an eighth of their large tables.
AM_TESTS_ENVIRONMENT = LOGBROKER_TEST_SAMPLE="$${LOGBROKER_TEST_SAMPLE:-8}"; export LOGBROKER_TEST_SAMPLE;
# Two tests install, and libtool relinks for that in the build directory: one at a time. With a dependency instead of the
# lock, make would start the second after all other tests.
AM_TESTS_ENVIRONMENT += case $@ in */install.log | */library.log) exec 8<libtool && flock 8 ;; esac;
TEST_EXTENSIONS = .sh
SH_LOG_COMPILER = env CC='$(CC)' CFLAGS='$(CFLAGS)' \
	HEADER_FLAGS='$(CPPFLAGS) $(EVENT_CFLAGS) $(INIH_CFLAGS) $(RDKAFKA_CFLAGS) $(ZSTD_CFLAGS)' \
	MAKE='$(MAKE)' WITH_KAFKA='$(with_kafka)' WITH_GATEWAY='$(with_gateway)' WITH_ZSTD='$(with_zstd)' \
	NM='$(NM)' READELF='$(READELF)' PKG_CONFIG='$(PKG_CONFIG)' LIBDIR='$(libdir)' \
	EXAMPLESDIR='$(examplesdir)' MANDIR='$(mandir)' VERSION='$(VERSION)' \
	UNITDIR='$(systemdsystemunitdir)' SYSUSERSDIR='$(sysusersdir)' SBINDIR='$(sbindir)' BINDIR='$(bindir)' \
	PKGLIBEXECDIR='$(pkglibexecdir)' SYSCONFDIR='$(sysconfdir)' INCLUDEDIR='$(includedir)' DATADIR='$(datadir)' bash

# Lists for ./runtests; run/list.sh has those of the parts valgrind and coverage.
# With ThreadSanitizer.
threaded_programs = \
	%D%/blackbox/test_scenarios %D%/blackbox/test_retention_broker %D%/unit/test_board %D%/unit/test_jobs \
	%D%/unit/test_manifest %D%/blackbox/test_lib_threaded %D%/blackbox/backup.sh %D%/blackbox/test_backup_age
threaded_helpers =
if HAVE_KAFKA
threaded_programs += %D%/kafka/serve_writes %D%/kafka/serve_reads %D%/kafka/serve_shared %D%/kafka/serve_expect \
	%D%/kafka/serve_times %D%/kafka/mirror_copy.sh
threaded_helpers += %D%/kafka/mock %D%/kafka/logbroker-kafka
endif
# For distcheck: the programs that read distributed files.
dist_tests = $(replay_programs) %D%/blackbox/test_conformance %D%/blackbox/test_examples \
	%D%/blackbox/test_manual %D%/blackbox/test_protocol %D%/unit/test_codec %D%/unit/test_crc32c \
	%D%/unit/test_lib_codec %D%/unit/test_settings
list-tests:
	@echo $(TESTS)
list-everyday:
	@echo $(everyday_tests)
list-sanitized:
	@echo $(sanitized_tests)
list-tree:
	@echo $(tree_scripts)
list-preloads:
	@printf '%s\n' $(test_helpers) | grep '\.so$$'
list-threaded:
	@echo $(threaded_programs)
list-threaded_helpers:
	@echo $(threaded_helpers)
list-fuzz:
	@echo $(fuzz_programs)
