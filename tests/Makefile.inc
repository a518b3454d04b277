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
TESTS = %D%/faults/test_powercut $(everyday_tests) %D%/install/earlier/old_data.sh $(tree_scripts)
else
TESTS = $(test_scripts) %D%/install/earlier/old_data.sh $(tree_scripts)
endif

# make check runs all tests. ./runtests divides them among its parts gcc, asan, tree and powercut.
everyday_tests = $(slow_suites) $(test_scripts) $(suites) $(replay_programs)
# library.sh and headers.sh also run here, because they then try clang and clang++, and the manual's programs with sanitizers.
sanitized_tests = %D%/faults/test_powercut %D%/install/earlier/old_data.sh %D%/libraries/c/library.sh %D%/unit/headers.sh \
	$(everyday_tests)
# These scripts install, or check the sources.
tree_scripts = %D%/install/install.sh %D%/libraries/c/library.sh %D%/manual/manual.sh %D%/manual/markdown.sh \
	%D%/install/other_systems.sh %D%/unit/headers.sh %D%/unit/layers.sh %D%/unit/paths.sh %D%/unit/runner.sh

EXTRA_DIST += $(tree_scripts) $(test_scripts) %D%/README %D%/coverage.sh %D%/lint.sh %D%/lint-exempt %D%/releases
EXTRA_DIST += %D%/manual/markdown.py %D%/install/earlier/old_data.sh

# These folders have no makefile; the parts of ./runtests run them.
EXTRA_DIST += %D%/run %D%/vectors %D%/blackbox/links %D%/faults/btrfs %D%/faults/cuts %D%/faults/slowdisk
EXTRA_DIST += %D%/gateway/clients %D%/gateway/shippers %D%/kafka/from_kafka
EXTRA_DIST += %D%/manual/alerts %D%/manual/examples %D%/manual/postgres
EXTRA_DIST += %D%/install/binary %D%/install/container %D%/install/packages %D%/install/systems %D%/install/vm
EXTRA_DIST += %D%/libraries/README %D%/libraries/kafka.list $(srcdir)/%D%/libraries/*.py %D%/libraries/go %D%/libraries/node \
	%D%/libraries/python %D%/libraries/installs %D%/libraries/pipelines %D%/libraries/sites

# The browser tests of the live page, without their node_modules.
EXTRA_DIST += $(srcdir)/%D%/blackbox/page/*.js $(srcdir)/%D%/blackbox/page/*.json $(srcdir)/%D%/blackbox/page/*.sh \
	%D%/blackbox/page/.npmrc supervisor/status/live/package.json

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
	%D%/blackbox/protocol/test_scenarios %D%/blackbox/storage/test_retention_broker %D%/unit/test_board %D%/unit/test_jobs \
	%D%/unit/test_manifest %D%/libraries/c/test_lib_threaded %D%/backup/backup.sh %D%/backup/test_backup_age
threaded_helpers =
if HAVE_KAFKA
threaded_programs += %D%/kafka/serve_writes %D%/kafka/serve_reads %D%/kafka/serve_shared %D%/kafka/serve_expect \
	%D%/kafka/serve_times %D%/kafka/mirror_copy.sh
threaded_helpers += %D%/kafka/mock %D%/kafka/logbroker-kafka
endif
# For distcheck: the programs that read distributed files.
dist_tests = $(replay_programs) %D%/blackbox/protocol/test_conformance %D%/libraries/c/test_examples \
	%D%/manual/test_manual %D%/blackbox/protocol/test_protocol %D%/unit/test_codec %D%/unit/test_crc32c \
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
