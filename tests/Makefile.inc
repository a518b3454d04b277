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
tree_scripts = %D%/blackbox/install.sh %D%/blackbox/library.sh %D%/blackbox/manual.sh %D%/blackbox/other_systems.sh \
	%D%/unit/headers.sh %D%/unit/layers.sh

EXTRA_DIST += $(tree_scripts) %D%/blackbox/old_data.sh
EXTRA_DIST += %D%/run %D%/vm %D%/container %D%/binary %D%/slowdisk %D%/btrfs %D%/links %D%/examples %D%/libraries
EXTRA_DIST += $(test_scripts) %D%/README %D%/coverage.sh %D%/lint.sh %D%/lint-exempt %D%/packages.sh %D%/releases %D%/vectors
EXTRA_DIST += %D%/alerts/run.sh %D%/alerts/cases.sh %D%/alerts/fetch.sh

# The libraries in web servers and outside the checkout; ./runtests sites installs runs them.
EXTRA_DIST += %D%/sites %D%/installs

# The gateway's real clients; ./runtests clients runs them.
EXTRA_DIST += %D%/clients

# The browser tests of the live page; ./runtests page runs them.
EXTRA_DIST += %D%/page/.npmrc %D%/page/package.json %D%/page/package-lock.json %D%/page/eslint.config.js \
	%D%/page/tools.sh %D%/page/run.sh %D%/page/broker.js %D%/page/browser.js %D%/page/forecast.test.js %D%/page/page.test.js \
	%D%/page/drill.sh %D%/page/drill.js supervisor/status/live/package.json

# Tests mostly wait, so six at a time keep two processors busy. By default they try an eighth of their large tables.
AM_MAKEFLAGS = -j6
AM_TESTS_ENVIRONMENT = LOGBROKER_TEST_SAMPLE="$${LOGBROKER_TEST_SAMPLE:-8}"; export LOGBROKER_TEST_SAMPLE;
# Two tests install, and libtool relinks for that in the build directory: one at a time. With a dependency instead of the
# lock, make would start the second after all other tests.
AM_TESTS_ENVIRONMENT += case $@ in */install.log | */library.log) exec 8<libtool && flock 8 ;; esac;
TEST_EXTENSIONS = .sh
SH_LOG_COMPILER = env CC='$(CC)' CFLAGS='$(CFLAGS)' HEADER_FLAGS='$(CPPFLAGS) $(EVENT_CFLAGS) $(INIH_CFLAGS) $(RDKAFKA_CFLAGS)' \
	MAKE='$(MAKE)' WITH_KAFKA='$(with_kafka)' WITH_GATEWAY='$(with_gateway)' \
	NM='$(NM)' READELF='$(READELF)' PKG_CONFIG='$(PKG_CONFIG)' LIBDIR='$(libdir)' \
	EXAMPLESDIR='$(examplesdir)' MANDIR='$(mandir)' VERSION='$(VERSION)' \
	UNITDIR='$(systemdsystemunitdir)' SYSUSERSDIR='$(sysusersdir)' SBINDIR='$(sbindir)' BINDIR='$(bindir)' \
	PKGLIBEXECDIR='$(pkglibexecdir)' SYSCONFDIR='$(sysconfdir)' INCLUDEDIR='$(includedir)' DATADIR='$(datadir)' bash

# Lists for ./runtests. Under valgrind, slowest first. Left out: test_look and tests/faults (too slow), test_board (needs
# threads that run at the same time), test_mapped (raises SIGBUS).
unit_programs = \
	%D%/unit/test_caches %D%/unit/test_topics %D%/unit/test_partition %D%/unit/test_damage %D%/unit/test_walk \
	%D%/unit/test_checkpoint %D%/unit/test_framing %D%/unit/test_settings %D%/unit/test_segment %D%/unit/test_slice \
	%D%/unit/test_roll %D%/unit/test_recovery %D%/unit/test_retention %D%/unit/test_upkeep %D%/unit/test_failed \
	%D%/unit/test_backoff %D%/unit/test_opening %D%/unit/test_index_file %D%/unit/test_survey %D%/unit/test_conversion %D%/unit/test_manifest \
	%D%/unit/test_cgroup \
	%D%/unit/test_stop_marker %D%/unit/test_channel %D%/unit/test_codec %D%/unit/test_commit %D%/unit/test_crc32c \
	%D%/unit/test_fetch %D%/unit/test_hold %D%/unit/test_jobs %D%/unit/test_lib_accumulator %D%/unit/test_lib_codec \
	%D%/unit/test_lib_connecting %D%/unit/test_lib_connection %D%/unit/test_lib_cursor %D%/unit/test_lib_event \
	%D%/unit/test_lib_promises %D%/unit/test_lock %D%/unit/test_orders %D%/unit/test_output %D%/unit/test_pages \
	%D%/unit/test_placement %D%/faults/test_powercut_model %D%/unit/test_produce %D%/unit/test_append %D%/unit/test_record \
	%D%/unit/test_reload %D%/unit/test_restart %D%/unit/test_units %D%/unit/test_input_forms %D%/unit/test_search %D%/unit/test_steps \
	%D%/unit/test_unwritten
# With ThreadSanitizer.
threaded_programs = \
	%D%/blackbox/test_scenarios %D%/blackbox/test_retention_broker %D%/unit/test_board %D%/unit/test_jobs \
	%D%/unit/test_manifest %D%/blackbox/test_lib_threaded
# For the coverage of the storage.
covering_programs = \
	%D%/faults/test_storage_faults %D%/faults/test_life %D%/faults/test_powercut %D%/faults/test_order \
	%D%/unit/test_partition %D%/unit/test_damage %D%/unit/test_caches %D%/unit/test_topics %D%/unit/test_segment \
	%D%/unit/test_slice %D%/unit/test_roll %D%/unit/test_recovery %D%/unit/test_retention %D%/unit/test_upkeep \
	%D%/unit/test_failed %D%/unit/test_mapped %D%/unit/test_backoff %D%/unit/test_opening %D%/unit/test_index_file \
	%D%/unit/test_survey %D%/unit/test_conversion \
	%D%/unit/test_manifest %D%/unit/test_stop_marker %D%/unit/test_commit %D%/unit/test_produce %D%/unit/test_append \
	%D%/unit/test_hold %D%/unit/test_fetch %D%/unit/test_jobs %D%/unit/test_unwritten
covered_sources = \
	worker/requests/append.c worker/requests/drain.c worker/requests/flush.c worker/requests/rolling.c \
	worker/requests/rules.c worker/requests/stage.c worker/requests/step.c worker/requests/upkeep_job.c \
	worker/storage/partition.c worker/storage/segment.c worker/storage/roll.c worker/recovery/recovery.c \
	worker/recovery/cut.c worker/requests/commit.c worker/requests/produce.c worker/requests/lane.c \
	worker/requests/opening.c worker/storage/direct.c worker/storage/store.c worker/storage/mapping.c \
	worker/storage/index_file.c worker/storage/index_page.c worker/storage/index_writer.c \
	worker/storage/manifest.c worker/recovery/stop_marker.c \
	worker/storage/retention.c worker/storage/upkeep.c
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
list-unit:
	@echo $(unit_programs)
list-threaded:
	@echo $(threaded_programs)
list-fuzz:
	@echo $(fuzz_programs)
list-covering:
	@echo $(covering_programs)
list-covered:
	@echo $(covered_sources)
