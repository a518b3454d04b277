# One makefile for everything; programs land side by side in the build root, where each finds the others.
AM_CPPFLAGS = -D_GNU_SOURCE -I$(top_srcdir)
AM_CFLAGS = -std=c11 -pthread $(WARNINGS)
AM_LDFLAGS = -pthread
# For make check: most of what tests do is wait, and six at a time keep two processors busy.
AM_MAKEFLAGS = -j6
# And of the large tables a fifth is enough, unless all is asked for (as ./runtests does, once): see tests/kit/unit.h.
AM_TESTS_ENVIRONMENT = LOGBROKER_TEST_SAMPLE="$${LOGBROKER_TEST_SAMPLE:-5}"; export LOGBROKER_TEST_SAMPLE;

sbin_PROGRAMS = logsupervisor
bin_PROGRAMS = logbroker
pkglibexec_PROGRAMS = logworker
noinst_LIBRARIES = libbase.a libcommon.a libstorage.a

# The layers, kept by the archives: storage links with libbase alone, so neither the codec nor an event loop can creep
# into it (tests/unit/test_partition and its sisters are linked that way).
libbase_a_SOURCES = \
	common/bytes.h common/clock.h common/clock.c common/crc32c.h common/crc32c.c \
	common/log.h common/log.c common/record.h common/record.c common/utf8.h common/utf8.c
libcommon_a_SOURCES = \
	common/board.h common/board.c common/channel.h common/channel.c common/codec.h common/codec.c \
	common/lockfile.h common/lockfile.c common/message.h common/message.c common/topics.h common/topics.c

libstorage_a_SOURCES = \
	worker/recovery/cut.h worker/recovery/cut.c worker/storage/direct.h worker/storage/direct.c worker/recovery/evidence.h worker/recovery/evidence.c \
	worker/storage/index.h worker/storage/index.c \
	worker/recovery/listing.h worker/recovery/listing.c worker/storage/lookup.c worker/storage/partition.h worker/storage/partition.c worker/storage/partition_state.h \
	worker/storage/piece.h worker/storage/piece.c worker/recovery/recovery.h worker/recovery/recovery.c worker/storage/retention.h worker/storage/retention.c \
	worker/storage/roll.h worker/storage/roll.c worker/storage/scan.h worker/storage/scan.c worker/storage/segment.h worker/storage/segment.c worker/storage/slice.h worker/storage/slice.c \
	worker/storage/syscalls.h worker/storage/syscalls.c worker/storage/residency.h worker/storage/residency.c \
	worker/storage/mapping.h worker/storage/mapping.c worker/storage/store.h worker/storage/store.c \
	worker/storage/upkeep.c
# Its caches.
libstorage_a_SOURCES += \
	worker/storage/index_file.h worker/storage/index_file.c worker/recovery/inventory.h worker/recovery/inventory.c \
	worker/storage/sealed_list.h worker/storage/sealed_list.c worker/recovery/stop_marker.h worker/recovery/stop_marker.c
# For the offline tools.
libstorage_a_SOURCES += worker/recovery/walk.h worker/recovery/walk.c

logworker_SOURCES = \
	worker/requests/backoff.h worker/requests/backoff.c worker/requests/opening.h worker/requests/opening.c worker/requests/commit.h worker/requests/commit.c worker/loop/conn.h worker/loop/conn.c worker/loop/conn_state.h worker/loop/connections.h \
	worker/loop/connections.c worker/requests/dispatch.h worker/requests/dispatch.c worker/requests/fetch.h worker/requests/fetch.c worker/requests/hold.h worker/requests/hold.c \
	worker/inbox.h worker/inbox.c worker/loop/intake.h worker/loop/intake.c worker/loop/jobs.h worker/loop/jobs.c worker/requests/lane.h worker/requests/lane.c \
	worker/main.c worker/requests/metadata.h worker/requests/metadata.c worker/loop/move.h worker/loop/move.c worker/loop/output.h worker/loop/output.c \
	worker/requests/produce.h worker/requests/produce.c worker/requests/retain.h worker/requests/retain.c worker/worker.h
logworker_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS)
# For tests/faults/powercut_preload.c, which records what goes by way of it.
logworker_LDFLAGS = $(AM_LDFLAGS) -Wl,--export-dynamic-symbol=syscalls
logworker_LDADD = libstorage.a libcommon.a libbase.a $(EVENT_LIBS)

# broker.ini as a struct: the only place that reads configuration text, and the only one that needs inih.
noinst_LIBRARIES += libsettings.a
libsettings_a_SOURCES = \
	supervisor/config/draft.h supervisor/config/draft.c supervisor/config/inifile.h supervisor/config/inifile.c supervisor/config/settings.h \
	supervisor/config/settings.c supervisor/config/settings_data.c supervisor/config/values.h supervisor/config/values.c
libsettings_a_CPPFLAGS = $(AM_CPPFLAGS) $(INIH_CFLAGS)

# Everything of the supervisor but its main, so that tests can link single modules.
noinst_LIBRARIES += libsupervisor.a
libsupervisor_a_SOURCES = \
	supervisor/status/pages_json.c supervisor/status/pages_text.c supervisor/status/rates.h supervisor/status/rates.c \
	supervisor/workers/boards.h supervisor/workers/boards.c supervisor/workers/child.h supervisor/workers/child.c \
	supervisor/status/control.h supervisor/status/control.c supervisor/workers/orders.h supervisor/workers/orders.c supervisor/status/page.h supervisor/status/page.c \
	supervisor/clients/connection.h supervisor/clients/connection.c supervisor/workers/crew.h supervisor/workers/crew.c \
	supervisor/workers/ends.h supervisor/workers/ends.c supervisor/clients/endpoint.h supervisor/clients/endpoint.c supervisor/clients/handover.h \
	supervisor/clients/handover.c supervisor/status/http.h supervisor/status/http.c supervisor/workers/incarnation.h supervisor/workers/incarnation.c \
	supervisor/clients/listener.h supervisor/clients/listener.c supervisor/lock.h supervisor/lock.c \
	supervisor/status/notify.h supervisor/status/notify.c supervisor/status/service.h supervisor/status/service.c \
	supervisor/options.h supervisor/options.c supervisor/status/pages.h supervisor/status/pages.c supervisor/clients/parking.h \
	supervisor/clients/parking.c supervisor/config/placement.h supervisor/config/placement.c supervisor/process.h supervisor/process.c \
	supervisor/config/reload.h supervisor/config/reload.c supervisor/config/reloading.h supervisor/config/reloading.c \
	supervisor/workers/replace.h supervisor/workers/replace.c supervisor/workers/report.h supervisor/workers/report.c supervisor/reserve.h \
	supervisor/reserve.c supervisor/workers/restart.h supervisor/workers/restart.c supervisor/workers/setup.h supervisor/workers/setup.c \
	supervisor/workers/silence.h supervisor/workers/silence.c supervisor/spare.h supervisor/spare.c \
	supervisor/workers/spawn.h supervisor/workers/spawn.c \
	supervisor/status/status.h supervisor/status/status.c supervisor/status/systemd.h supervisor/status/systemd.c
libsupervisor_a_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS)

logsupervisor_SOURCES = supervisor/main.c
logsupervisor_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS) -DLIBEXECDIR='"$(pkglibexecdir)"'
logsupervisor_LDADD = libsupervisor.a libsettings.a libcommon.a libbase.a $(EVENT_LIBS) $(INIH_LIBS)

EXTRA_DIST =
EXTRA_PROGRAMS =
dist_man_MANS =
check_PROGRAMS =
check_DATA =
CLEANFILES =
TESTS = $(check_PROGRAMS)

# Those that take longest begin first, so that none of them is left running alone at the end.
if HAVE_CHECK
check_PROGRAMS += \
	tests/blackbox/test_supervisor tests/blackbox/test_tool tests/faults/test_storage_faults tests/unit/test_look \
	tests/blackbox/test_retention_broker tests/blackbox/test_scenarios tests/blackbox/test_offline tests/blackbox/test_handover tests/unit/test_partition \
	tests/blackbox/test_bugs tests/blackbox/test_protocol tests/blackbox/test_replace
endif

# What tests share, compiled once. An archive gives a program what it asks for and nothing else, so the layers hold.
if HAVE_CHECK
check_LIBRARIES = tests/kit/libkit.a
tests_kit_libkit_a_SOURCES = \
	tests/kit/broker.h tests/kit/broker.c tests/kit/completions.h tests/kit/completions.c tests/kit/crowd.h tests/kit/crowd.c tests/kit/device.h tests/kit/device.c tests/kit/fakebroker.h \
	tests/kit/fakebroker.c tests/kit/ledger.h tests/kit/ledger.c tests/kit/logkit.h tests/kit/logkit.c tests/kit/peer.h tests/kit/peer.c tests/kit/procs.h tests/kit/procs.c tests/kit/runtool.h \
	tests/kit/runtool.c tests/kit/sickdisk.h tests/kit/sickdisk.c tests/kit/subscribing.h tests/kit/subscribing.c tests/kit/unit.h tests/kit/unit.c \
	tests/kit/wire.h tests/kit/wire.c
tests_kit_libkit_a_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
endif

# The client library. Its symbols are those of its headers: the maps, and namespace.h for what it takes from common/.
# -static in logbroker_LDFLAGS: a program against the shared library would be libtool's script in the build tree.
lib_LTLIBRARIES = liblogbroker.la liblogbroker-event.la
include_HEADERS = client/lib/logbroker.h client/lib/logbroker-event.h
library_flags = -I$(top_srcdir)/client/lib -include $(top_srcdir)/client/lib/namespace.h
liblogbroker_la_SOURCES = \
	client/lib/address.h client/lib/address.c \
	client/lib/backoff.h client/lib/backoff.c \
	client/lib/calls.c \
	client/lib/codec.h client/lib/codec.c \
	client/lib/connection.h client/lib/connection.c client/lib/connection_state.h client/lib/connecting.c \
	client/lib/cursor.h client/lib/cursor.c \
	client/lib/error.h client/lib/error.c \
	client/lib/logbroker.h client/lib/namespace.h \
	client/lib/operation.c \
	client/lib/placing.c \
	client/lib/pool.h client/lib/pool.c \
	client/lib/reader.h client/lib/reader.c \
	client/lib/requests.c \
	client/lib/source.h client/lib/source.c \
	client/lib/subscription.h client/lib/subscription.c \
	client/lib/transfer.c \
	client/lib/turns.c \
	client/lib/wait.h client/lib/wait.c client/lib/watch.h client/lib/watch.c \
	common/bytes.h common/clock.h common/clock.c common/crc32c.h common/crc32c.c common/record.h common/record.c
# The producer.
liblogbroker_la_SOURCES += \
	client/lib/accumulator.h client/lib/accumulator.c client/lib/bundle.h client/lib/bundle.c \
	client/lib/groups.h client/lib/groups.c client/lib/link.h client/lib/link.c \
	client/lib/outcome.h client/lib/outcome.c client/lib/producer.h client/lib/producer.c client/lib/producer_state.h \
	client/lib/sender.h client/lib/sender.c client/lib/stopwatch.h client/lib/topic.c
liblogbroker_la_CPPFLAGS = $(AM_CPPFLAGS) $(library_flags)
liblogbroker_la_LDFLAGS = $(AM_LDFLAGS) -no-undefined -version-info 1:0:1 \
	-Wl,--version-script=$(srcdir)/client/lib/liblogbroker.map
liblogbroker_la_DEPENDENCIES = client/lib/liblogbroker.map
liblogbroker_event_la_SOURCES = client/lib/logbroker-event.h client/lib/event.c
liblogbroker_event_la_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(EVENT_CFLAGS)
liblogbroker_event_la_LDFLAGS = $(AM_LDFLAGS) -no-undefined -version-info 0:0:0 \
	-Wl,--version-script=$(srcdir)/client/lib/liblogbroker-event.map
liblogbroker_event_la_LIBADD = liblogbroker.la $(EVENT_CORE_LIBS)
liblogbroker_event_la_DEPENDENCIES = liblogbroker.la client/lib/liblogbroker-event.map
EXTRA_DIST += client/lib/liblogbroker.map client/lib/liblogbroker-event.map
pkgconfigdir = $(libdir)/pkgconfig
pkgconfig_DATA = client/lib/liblogbroker.pc client/lib/liblogbroker-event.pc

# Its manual, and programs to begin with. make check builds these as others would, with the public headers and the compiler's own
# C, and test_examples runs them: programs to automake, data to `make check`.
dist_man_MANS += man/liblogbroker.3
examplesdir = $(docdir)/examples
dist_examples_DATA = client/examples/produce.c client/examples/follow.c client/examples/relay.c
example_programs = client/examples/produce client/examples/follow client/examples/relay
EXTRA_PROGRAMS += $(example_programs)
check_DATA += $(example_programs)
CLEANFILES += $(example_programs)
client_examples_produce_SOURCES = client/examples/produce.c
client_examples_produce_CPPFLAGS = -I$(top_srcdir)/client/lib
client_examples_produce_CFLAGS = $(WARNINGS)
client_examples_produce_LDFLAGS = -static
client_examples_produce_LDADD = liblogbroker.la
client_examples_follow_SOURCES = client/examples/follow.c
client_examples_follow_CPPFLAGS = -I$(top_srcdir)/client/lib
client_examples_follow_CFLAGS = $(WARNINGS)
client_examples_follow_LDFLAGS = -static
client_examples_follow_LDADD = liblogbroker.la
client_examples_relay_SOURCES = client/examples/relay.c
client_examples_relay_CPPFLAGS = -I$(top_srcdir)/client/lib $(EVENT_CORE_CFLAGS)
client_examples_relay_CFLAGS = $(WARNINGS)
client_examples_relay_LDFLAGS = -static
client_examples_relay_LDADD = liblogbroker-event.la liblogbroker.la $(EVENT_CORE_LIBS)
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_examples
tests_blackbox_test_examples_SOURCES = tests/blackbox/test_examples.c
tests_blackbox_test_examples_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_examples_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif

# The library's codec, against the broker's.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_lib_codec
tests_unit_test_lib_codec_SOURCES = tests/unit/test_lib_codec.c
tests_unit_test_lib_codec_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_codec_LDADD = tests/kit/libkit.a liblogbroker.la libcommon.a libbase.a $(CHECK_LIBS)
tests_unit_test_lib_codec_LDFLAGS = $(AM_LDFLAGS) -static
endif

# The library's connection, against a peer in the same thread that plays the broker.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_lib_connection tests/unit/test_lib_promises
tests_unit_test_lib_promises_SOURCES = tests/unit/test_lib_promises.c
tests_unit_test_lib_promises_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_promises_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_unit_test_lib_promises_LDFLAGS = $(AM_LDFLAGS) -static
check_PROGRAMS += tests/unit/test_lib_connecting
tests_unit_test_lib_connecting_SOURCES = tests/unit/test_lib_connecting.c tests/kit/resolver.h tests/kit/resolver.c
tests_unit_test_lib_connecting_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_connecting_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_unit_test_lib_connecting_LDFLAGS = $(AM_LDFLAGS) -static
check_PROGRAMS += tests/unit/test_lib_event
tests_unit_test_lib_event_SOURCES = tests/unit/test_lib_event.c tests/kit/resolver.h tests/kit/resolver.c
tests_unit_test_lib_event_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(EVENT_CORE_CFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_event_LDADD = tests/kit/libkit.a liblogbroker-event.la liblogbroker.la $(EVENT_CORE_LIBS) $(CHECK_LIBS)
tests_unit_test_lib_event_LDFLAGS = $(AM_LDFLAGS) -static
check_PROGRAMS += tests/unit/test_lib_allocations
tests_unit_test_lib_allocations_SOURCES = tests/unit/test_lib_allocations.c tests/kit/allocations.h tests/kit/allocations.c
tests_unit_test_lib_allocations_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_allocations_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_unit_test_lib_allocations_LDFLAGS = $(AM_LDFLAGS) -static
tests_unit_test_lib_connection_SOURCES = tests/unit/test_lib_connection.c
tests_unit_test_lib_connection_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_connection_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_unit_test_lib_connection_LDFLAGS = $(AM_LDFLAGS) -static
endif

# Reading. The tests of single modules reach into the archive (-static), where internal names are visible.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_lib_cursor tests/blackbox/test_lib_subscription tests/blackbox/test_lib_follow tests/blackbox/test_lib_texts
tests_unit_test_lib_cursor_SOURCES = tests/unit/test_lib_cursor.c
tests_unit_test_lib_cursor_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_unit_test_lib_cursor_LDFLAGS = $(AM_LDFLAGS) -static
tests_unit_test_lib_cursor_LDADD = tests/kit/libkit.a liblogbroker.la libbase.a $(CHECK_LIBS)
tests_blackbox_test_lib_subscription_SOURCES = tests/blackbox/test_lib_subscription.c
tests_blackbox_test_lib_subscription_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_blackbox_test_lib_subscription_LDFLAGS = $(AM_LDFLAGS) -static
tests_blackbox_test_lib_subscription_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_texts_SOURCES = tests/blackbox/test_lib_texts.c
tests_blackbox_test_lib_texts_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_blackbox_test_lib_texts_LDFLAGS = $(AM_LDFLAGS) -static
tests_blackbox_test_lib_texts_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_follow_SOURCES = tests/blackbox/test_lib_follow.c tests/kit/allocations.h tests/kit/allocations.c
tests_blackbox_test_lib_follow_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(EVENT_CFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_lib_follow_LDFLAGS = $(AM_LDFLAGS) -static
tests_blackbox_test_lib_follow_LDADD = tests/kit/libkit.a liblogbroker-event.la liblogbroker.la $(EVENT_CORE_LIBS) $(CHECK_LIBS)
endif

# The producer: its policies with a clock of the tests, the whole against a fake broker and a real one.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_lib_accumulator tests/blackbox/test_lib_producer tests/blackbox/test_lib_producer_broker tests/blackbox/test_lib_misfortune
tests_blackbox_test_lib_producer_broker_SOURCES = tests/blackbox/test_lib_producer_broker.c tests/kit/allocations.h tests/kit/allocations.c
tests_blackbox_test_lib_misfortune_SOURCES = tests/blackbox/test_lib_misfortune.c tests/kit/allocations.h tests/kit/allocations.c
tests_blackbox_test_lib_misfortune_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_blackbox_test_lib_misfortune_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_misfortune_LDFLAGS = $(AM_LDFLAGS) -static
tests_blackbox_test_lib_producer_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_lib_producer_broker_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_producer_broker_LDFLAGS = $(AM_LDFLAGS) -static
tests_unit_test_lib_accumulator_SOURCES = tests/unit/test_lib_accumulator.c
tests_unit_test_lib_accumulator_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lib_accumulator_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_unit_test_lib_accumulator_LDFLAGS = $(AM_LDFLAGS) -static
tests_blackbox_test_lib_producer_SOURCES = tests/blackbox/test_lib_producer.c
tests_blackbox_test_lib_producer_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_lib_producer_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_producer_LDFLAGS = $(AM_LDFLAGS) -static
endif

# The tool, a user of the library like others: by its public header alone.
logbroker_SOURCES = \
	client/tool/checkpoint.h client/tool/checkpoint.c client/tool/consume.c client/tool/framing.h client/tool/framing.c client/tool/json.h \
	client/tool/json.c client/tool/logbroker.c client/tool/options.h client/tool/options.c client/tool/output.h client/tool/output.c \
	client/tool/produce.c client/tool/tool.h client/tool/tool.c client/tool/topics.c client/tool/underway.h client/tool/underway.c
logbroker_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib
logbroker_LDFLAGS = $(AM_LDFLAGS) -static
logbroker_LDADD = liboffline.a libstorage.a libcommon.a liblogbroker.la libbase.a
# Its verbs on files, with the worker's storage; without what talks, for the tests of what they find.
noinst_LIBRARIES += liboffline.a
liboffline_a_SOURCES = \
	client/offline/caches.h client/offline/caches.c client/offline/examine.h client/offline/examine.c client/offline/finding.h client/offline/finding.c client/offline/look.h client/offline/look.c
logbroker_SOURCES += \
	client/tool/control.h client/tool/control.c client/tool/operate.c \
	client/offline/dump.c client/offline/offline.h client/offline/offline.c client/offline/repair.c client/offline/report.h client/offline/report.c client/tool/text.h \
	client/tool/text.c client/offline/verify.c
dist_man_MANS += man/logbroker.1
dist_man_MANS += man/logbroker-protocol.7
EXTRA_DIST += tests/vectors/crc32c.tsv tests/vectors/frames.tsv tests/vectors/partitioner-fnv1a.tsv

# test_tool drives the built program against a fake broker (and compares man/logbroker.1 with its options),
# test_tool_broker against the real one.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_checkpoint tests/unit/test_framing tests/blackbox/test_tool_broker
tests_unit_test_checkpoint_SOURCES = \
	tests/unit/test_checkpoint.c client/tool/checkpoint.h client/tool/checkpoint.c client/tool/tool.h client/tool/tool.c
tests_unit_test_checkpoint_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_unit_test_checkpoint_LDFLAGS = $(AM_LDFLAGS) -static
tests_unit_test_checkpoint_LDADD = tests/kit/libkit.a liblogbroker.la libbase.a $(CHECK_LIBS)
tests_unit_test_framing_SOURCES = \
	tests/unit/test_framing.c client/tool/framing.h client/tool/framing.c client/tool/json.h client/tool/json.c client/tool/output.h \
	client/tool/output.c client/tool/text.h client/tool/text.c client/tool/tool.h client/tool/tool.c
tests_unit_test_framing_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_unit_test_framing_LDFLAGS = $(AM_LDFLAGS) -static
tests_unit_test_framing_LDADD = tests/kit/libkit.a liblogbroker.la libbase.a $(CHECK_LIBS)
tests_blackbox_test_tool_SOURCES = tests/blackbox/test_tool.c
tests_blackbox_test_tool_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_tool_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_tool_broker_SOURCES = tests/blackbox/test_tool_broker.c
tests_blackbox_test_tool_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_tool_broker_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif

# test_settings also compares man/broker.ini.5 and etc/broker.ini with the keys the program knows.
EXTRA_DIST += etc/broker.ini
dist_man_MANS += man/broker.ini.5
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_settings
tests_unit_test_settings_SOURCES = tests/unit/test_settings.c
tests_unit_test_settings_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_settings_LDADD = tests/kit/libkit.a libsettings.a libcommon.a libbase.a $(INIH_LIBS) $(CHECK_LIBS)
endif

# Black-box tests over the sockets of a really started broker, with wire code of their own. slowsync.so is preloaded into
# it: a program to automake, data to `make check`. -XCClinker, since -shared alone is an option of libtool's own.
if HAVE_CHECK
tests_blackbox_test_protocol_SOURCES = tests/blackbox/test_protocol.c
tests_blackbox_test_protocol_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_protocol_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_scenarios_SOURCES = tests/blackbox/test_scenarios.c
tests_blackbox_test_scenarios_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_scenarios_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/slowsync.so
tests_faults_slowsync_so_SOURCES = tests/faults/slowsync.c
tests_faults_slowsync_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_slowsync_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/slowsync.so
CLEANFILES += tests/faults/slowsync.so
endif

# The supervisor: its modules, and the whole of it with a worker that misbehaves (fake_worker.c: a program to automake, data
# to `make check`, since it is no test).
dist_man_MANS += man/logsupervisor.8
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_restart tests/unit/test_placement tests/unit/test_pages tests/unit/test_lock tests/unit/test_reload
tests_unit_test_reload_SOURCES = tests/unit/test_reload.c
tests_unit_test_reload_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_reload_LDADD = tests/kit/libkit.a libsupervisor.a libsettings.a libcommon.a libbase.a $(INIH_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/unit/test_orders tests/blackbox/test_operate
tests_unit_test_orders_SOURCES = tests/unit/test_orders.c supervisor/workers/orders.h supervisor/workers/orders.c \
	supervisor/workers/replace.h supervisor/workers/replace.c
tests_unit_test_orders_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_orders_LDADD = tests/kit/libkit.a libbase.a $(CHECK_LIBS)
tests_blackbox_test_operate_SOURCES = tests/blackbox/test_operate.c
tests_blackbox_test_operate_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_operate_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_unit_test_restart_SOURCES = tests/unit/test_restart.c
tests_unit_test_restart_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_restart_LDADD = tests/kit/libkit.a libsupervisor.a $(CHECK_LIBS)
tests_unit_test_placement_SOURCES = tests/unit/test_placement.c
tests_unit_test_placement_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_placement_LDADD = tests/kit/libkit.a libsupervisor.a libcommon.a $(CHECK_LIBS)
tests_unit_test_pages_SOURCES = tests/unit/test_pages.c
tests_unit_test_pages_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS) $(CHECK_CFLAGS)
tests_unit_test_pages_LDADD = tests/kit/libkit.a libsupervisor.a libcommon.a libbase.a $(EVENT_LIBS) $(CHECK_LIBS)
tests_unit_test_lock_SOURCES = tests/unit/test_lock.c
tests_unit_test_lock_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_lock_LDADD = tests/kit/libkit.a libsupervisor.a libcommon.a libbase.a $(CHECK_LIBS)
tests_blackbox_test_supervisor_SOURCES = tests/blackbox/test_supervisor.c
tests_blackbox_test_supervisor_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_supervisor_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/blackbox/fake_worker
tests_blackbox_fake_worker_SOURCES = tests/blackbox/fake_worker.c
tests_blackbox_fake_worker_LDADD = libcommon.a libbase.a
check_DATA += tests/blackbox/fake_worker
CLEANFILES += tests/blackbox/fake_worker
endif

# Storage. These programs link with libstorage and libbase and nothing else of ours: the layer holds, or they do not link.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_segment tests/unit/test_slice tests/unit/test_roll tests/unit/test_recovery \
	tests/unit/test_retention tests/unit/test_upkeep tests/unit/test_failed tests/unit/test_mapped tests/unit/test_damage
tests_unit_test_failed_SOURCES = tests/unit/test_failed.c
tests_unit_test_failed_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
# A file system that few have.
tests_unit_test_failed_LDFLAGS = -Wl,--wrap=statx
tests_unit_test_failed_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_damage_SOURCES = tests/unit/test_damage.c
tests_unit_test_damage_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_damage_LDADD = tests/kit/libkit.a liboffline.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_mapped_SOURCES = tests/unit/test_mapped.c
tests_unit_test_mapped_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_mapped_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_upkeep_SOURCES = tests/unit/test_upkeep.c
tests_unit_test_upkeep_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_upkeep_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_segment_SOURCES = tests/unit/test_segment.c
tests_unit_test_segment_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_segment_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_slice_SOURCES = tests/unit/test_slice.c
tests_unit_test_slice_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_slice_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_partition_SOURCES = tests/unit/test_partition.c
tests_unit_test_partition_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_partition_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_roll_SOURCES = tests/unit/test_roll.c
tests_unit_test_roll_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
# As in test_produce.
tests_unit_test_roll_LDFLAGS = -Wl,--wrap=calloc
tests_unit_test_roll_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_recovery_SOURCES = tests/unit/test_recovery.c
tests_unit_test_recovery_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_recovery_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_retention_SOURCES = tests/unit/test_retention.c
tests_unit_test_retention_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_retention_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
check_PROGRAMS += tests/faults/test_life
tests_faults_test_life_SOURCES = tests/faults/test_life.c tests/kit/allocations.h tests/kit/allocations.c
tests_faults_test_life_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_life_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_faults_test_storage_faults_SOURCES = tests/faults/test_storage_faults.c tests/kit/allocations.h tests/kit/allocations.c
tests_faults_test_storage_faults_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_storage_faults_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
endif

# The storage's caches.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_index_file tests/unit/test_sealed_list tests/unit/test_stop_marker tests/unit/test_caches
tests_unit_test_caches_SOURCES = tests/unit/test_caches.c
tests_unit_test_caches_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_caches_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_index_file_SOURCES = tests/unit/test_index_file.c
tests_unit_test_index_file_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_index_file_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_sealed_list_SOURCES = tests/unit/test_sealed_list.c
tests_unit_test_sealed_list_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_sealed_list_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_stop_marker_SOURCES = tests/unit/test_stop_marker.c
tests_unit_test_stop_marker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_stop_marker_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
endif

# The offline tools.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_walk
tests_blackbox_test_offline_SOURCES = tests/blackbox/test_offline.c
tests_blackbox_test_offline_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_offline_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_unit_test_look_SOURCES = tests/unit/test_look.c
tests_unit_test_look_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_look_LDADD = tests/kit/libkit.a liboffline.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_walk_SOURCES = tests/unit/test_walk.c
tests_unit_test_walk_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_walk_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
endif

# Single modules, each linked with what it needs and nothing else.
if HAVE_CHECK
check_PROGRAMS += tests/unit/test_backoff tests/unit/test_board tests/unit/test_channel tests/unit/test_codec tests/unit/test_commit tests/unit/test_crc32c \
	tests/unit/test_fetch tests/unit/test_hold tests/unit/test_jobs tests/unit/test_opening tests/unit/test_output tests/unit/test_produce tests/unit/test_record \
	tests/unit/test_topics
tests_unit_test_backoff_SOURCES = tests/unit/test_backoff.c worker/requests/backoff.h worker/requests/backoff.c
tests_unit_test_backoff_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_backoff_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_unit_test_board_SOURCES = tests/unit/test_board.c
tests_unit_test_board_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_board_LDADD = tests/kit/libkit.a libcommon.a $(CHECK_LIBS)
tests_unit_test_channel_SOURCES = tests/unit/test_channel.c
tests_unit_test_channel_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_channel_LDADD = tests/kit/libkit.a libcommon.a $(CHECK_LIBS)
tests_unit_test_codec_SOURCES = tests/unit/test_codec.c
tests_unit_test_codec_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_codec_LDADD = tests/kit/libkit.a libcommon.a libbase.a $(CHECK_LIBS)
tests_unit_test_commit_SOURCES = tests/unit/test_commit.c worker/requests/commit.h worker/requests/commit.c
tests_unit_test_commit_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_commit_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_unit_test_crc32c_SOURCES = tests/unit/test_crc32c.c
tests_unit_test_crc32c_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_crc32c_LDADD = tests/kit/libkit.a libbase.a $(CHECK_LIBS)
tests_unit_test_fetch_SOURCES = \
	tests/unit/test_fetch.c worker/requests/fetch.h worker/requests/fetch.c worker/requests/hold.h worker/requests/hold.c worker/loop/output.h worker/loop/output.c
tests_unit_test_fetch_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_fetch_LDADD = tests/kit/libkit.a libstorage.a libcommon.a libbase.a $(CHECK_LIBS)
tests_unit_test_opening_SOURCES = \
	tests/unit/test_opening.c worker/requests/backoff.h worker/requests/backoff.c worker/requests/commit.h worker/requests/commit.c worker/requests/lane.h \
	worker/requests/lane.c worker/requests/opening.h worker/requests/opening.c
tests_unit_test_opening_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_opening_LDADD = tests/kit/libkit.a libstorage.a libcommon.a libbase.a $(CHECK_LIBS)
tests_unit_test_hold_SOURCES = tests/unit/test_hold.c worker/requests/hold.h worker/requests/hold.c
tests_unit_test_hold_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_hold_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_unit_test_jobs_SOURCES = tests/unit/test_jobs.c worker/loop/jobs.h worker/loop/jobs.c
tests_unit_test_jobs_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_jobs_LDADD = tests/kit/libkit.a libbase.a $(CHECK_LIBS)
tests_unit_test_output_SOURCES = tests/unit/test_output.c worker/loop/output.h worker/loop/output.c
tests_unit_test_output_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_output_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_unit_test_produce_SOURCES = \
	tests/unit/test_produce.c worker/requests/backoff.h worker/requests/backoff.c worker/requests/commit.h worker/requests/commit.c worker/requests/fetch.h \
	worker/requests/fetch.c worker/requests/hold.h worker/requests/hold.c worker/requests/lane.h worker/requests/lane.c worker/loop/output.h worker/loop/output.c \
	worker/requests/produce.h worker/requests/produce.c worker/requests/retain.h worker/requests/retain.c
tests_unit_test_produce_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
# Memory that is out, which no system call tells.
tests_unit_test_produce_LDFLAGS = -Wl,--wrap=partition_roll_begin,--wrap=malloc,--wrap=calloc,--wrap=realloc
tests_unit_test_produce_LDADD = tests/kit/libkit.a libstorage.a libcommon.a libbase.a $(CHECK_LIBS)
tests_unit_test_record_SOURCES = tests/unit/test_record.c
tests_unit_test_record_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_record_LDADD = tests/kit/libkit.a libbase.a $(CHECK_LIBS)
tests_unit_test_topics_SOURCES = tests/unit/test_topics.c
tests_unit_test_topics_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_unit_test_topics_LDADD = tests/kit/libkit.a libcommon.a $(CHECK_LIBS)
endif

# Processes from outside: started, killed, short of descriptors; connections that move; bug reports; real files through the
# tool. They trace with strace where it may.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_processes tests/blackbox/test_quickfile tests/faults/test_device tests/blackbox/test_limits
tests_blackbox_test_limits_SOURCES = tests/blackbox/test_limits.c
tests_blackbox_test_limits_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_limits_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_faults_test_device_SOURCES = tests/faults/test_device.c
tests_faults_test_device_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_device_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_retention_broker_SOURCES = tests/blackbox/test_retention_broker.c
tests_blackbox_test_retention_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_retention_broker_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/wallclock.so
tests_faults_wallclock_so_SOURCES = tests/faults/wallclock.c
tests_faults_wallclock_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_wallclock_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/wallclock.so
CLEANFILES += tests/faults/wallclock.so
tests_blackbox_test_processes_SOURCES = tests/blackbox/test_processes.c
tests_blackbox_test_processes_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_processes_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
check_PROGRAMS += tests/blackbox/test_campaigns
tests_blackbox_test_campaigns_SOURCES = tests/blackbox/test_campaigns.c
tests_blackbox_test_campaigns_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_campaigns_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_replace_SOURCES = tests/blackbox/test_replace.c
tests_blackbox_test_replace_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_replace_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_handover_SOURCES = tests/blackbox/test_handover.c
tests_blackbox_test_handover_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_handover_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_bugs_SOURCES = tests/blackbox/test_bugs.c
tests_blackbox_test_bugs_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_bugs_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_quickfile_SOURCES = tests/blackbox/test_quickfile.c
tests_blackbox_test_quickfile_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_quickfile_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif

# Logs that are not in memory. coldread.so is preloaded into the broker, like badsync.so.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_cold
tests_blackbox_test_cold_SOURCES = tests/blackbox/test_cold.c
tests_blackbox_test_cold_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_cold_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/coldread.so
tests_faults_coldread_so_SOURCES = tests/faults/coldread.c
tests_faults_coldread_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_coldread_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/coldread.so
CLEANFILES += tests/faults/coldread.so
endif

# The conformance command (data to make check, like fake_worker), and what it must do.
if HAVE_CHECK
EXTRA_PROGRAMS += tests/blackbox/conformance
tests_blackbox_conformance_SOURCES = tests/blackbox/conformance.c
tests_blackbox_conformance_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib
tests_blackbox_conformance_LDADD = liblogbroker.la
tests_blackbox_conformance_LDFLAGS = $(AM_LDFLAGS) -static
check_DATA += tests/blackbox/conformance
CLEANFILES += tests/blackbox/conformance
check_PROGRAMS += tests/blackbox/test_conformance
tests_blackbox_test_conformance_SOURCES = tests/blackbox/test_conformance.c
tests_blackbox_test_conformance_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_conformance_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif

# The library's connections against the broker.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_lib_broker
tests_blackbox_test_lib_broker_SOURCES = tests/blackbox/test_lib_broker.c
tests_blackbox_test_lib_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_lib_broker_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_broker_LDFLAGS = $(AM_LDFLAGS) -static
endif

# Restarts of the broker under its clients.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_closing tests/blackbox/test_lib_riding
tests_blackbox_test_closing_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_lib_riding_LDADD = tests/kit/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_blackbox_test_lib_riding_LDFLAGS = $(AM_LDFLAGS) -static
endif
TESTS += tests/blackbox/pipeline.sh
EXTRA_DIST += tests/blackbox/compat.sh tests/blackbox/pipeline.sh tests/kit/shell.sh

# As a service manager sees it.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_service
tests_blackbox_test_service_SOURCES = tests/blackbox/test_service.c
tests_blackbox_test_service_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_service_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif

# Starts over what earlier ones have left.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_starts
tests_blackbox_test_starts_SOURCES = tests/blackbox/test_starts.c
tests_blackbox_test_starts_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_starts_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif

# Power cuts: a recorder that is preloaded into the broker, a model of a disk, and the storage's recovery on what that leaves.
if HAVE_CHECK
check_PROGRAMS += tests/faults/test_powercut tests/faults/test_powercut_model
powercut_sources = \
	tests/faults/powercut_events.h tests/faults/powercut_events.c tests/faults/powercut_image.h tests/faults/powercut_image.c \
	tests/faults/powercut_ledger.h tests/faults/powercut_ledger.c tests/faults/powercut_model.h tests/faults/powercut_model.c \
	tests/faults/powercut_recorder.h tests/faults/powercut_recorder.c tests/faults/powercut_states.h tests/faults/powercut_states.c
tests_faults_test_powercut_model_SOURCES = tests/faults/test_powercut_model.c $(powercut_sources)
tests_faults_test_powercut_model_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_powercut_model_LDADD = tests/kit/libkit.a libbase.a $(CHECK_LIBS)
tests_faults_test_powercut_SOURCES = tests/faults/test_powercut.c $(powercut_sources) \
	tests/faults/powercut_campaign.h tests/faults/powercut_campaign.c tests/faults/powercut_check.h tests/faults/powercut_check.c \
	tests/faults/powercut_found.h tests/faults/powercut_found.c \
	tests/faults/powercut_workloads.h tests/faults/powercut_workloads.c
tests_faults_test_powercut_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_powercut_LDADD = tests/kit/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/powercut.so
tests_faults_powercut_so_SOURCES = \
	tests/faults/powercut_preload.c tests/faults/powercut_events.h tests/faults/powercut_recorder.h tests/faults/powercut_recorder.c
tests_faults_powercut_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_powercut_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/powercut.so
CLEANFILES += tests/faults/powercut.so

# Whether it bites: it takes too long for make check.
mutants: logworker logsupervisor tests/faults/test_powercut tests/faults/powercut.so
	@srcdir='$(srcdir)' CC='$(CC)' HEADER_FLAGS='$(CPPFLAGS) $(EVENT_CFLAGS)' \
	  WORKER_OBJECTS='$(logworker_OBJECTS)' WORKER_LIBS='$(logworker_LDADD) $(LIBS)' \
	  TESTER_OBJECTS='$(tests_faults_test_powercut_OBJECTS)' TESTER_LIBS='$(tests_faults_test_powercut_LDADD) $(LIBS)' \
	  $(SHELL) $(srcdir)/tests/faults/mutants.sh $(MUTANTS)
.PHONY: mutants
endif
EXTRA_DIST += tests/faults/mutants.sh tests/faults/mutants

# Faults in a broker's processes. faults.so is preloaded into them.
if HAVE_CHECK
check_PROGRAMS += tests/faults/test_faults
tests_faults_test_faults_SOURCES = tests/faults/test_faults.c tests/faults/faults.h
tests_faults_test_faults_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_faults_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/faults.so
tests_faults_faults_so_SOURCES = tests/faults/faults_preload.c tests/faults/faults.h
tests_faults_faults_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_faults_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/faults.so
CLEANFILES += tests/faults/faults.so
endif

# Order: what strace has seen of a whole broker, and of its stores by way of a library that is preloaded.
if HAVE_CHECK
check_PROGRAMS += tests/faults/test_order
tests_faults_test_order_SOURCES = tests/faults/test_order.c tests/faults/order_check.h tests/faults/order_check.c tests/faults/order_trace.h tests/faults/order_trace.c
tests_faults_test_order_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_order_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/order.so
tests_faults_order_so_SOURCES = tests/faults/order_preload.c
tests_faults_order_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_order_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/order.so
CLEANFILES += tests/faults/order.so
endif

# What reviews found. badsync.so is preloaded into the broker: a program to automake, data to `make check`.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_attacks tests/blackbox/test_regressions tests/blackbox/test_visibility
tests_blackbox_test_visibility_SOURCES = tests/blackbox/test_visibility.c
tests_blackbox_test_visibility_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_visibility_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
check_PROGRAMS += tests/faults/test_disks
tests_faults_test_disks_SOURCES = tests/faults/test_disks.c
tests_faults_test_disks_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_faults_test_disks_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_attacks_SOURCES = tests/blackbox/test_attacks.c
tests_blackbox_test_attacks_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_attacks_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
tests_blackbox_test_regressions_SOURCES = tests/blackbox/test_regressions.c
tests_blackbox_test_regressions_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_regressions_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults/badsync.so
tests_faults_badsync_so_SOURCES = tests/faults/badsync.c
tests_faults_badsync_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_badsync_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults/badsync.so
CLEANFILES += tests/faults/badsync.so
endif

# The manual's dialogue, tables and examples, tried on a broker; its pages as such by manual.sh.
if HAVE_CHECK
check_PROGRAMS += tests/blackbox/test_manual
tests_blackbox_test_manual_SOURCES = tests/blackbox/test_manual.c
tests_blackbox_test_manual_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_blackbox_test_manual_LDADD = tests/kit/libkit.a $(CHECK_LIBS)
endif
TESTS += tests/blackbox/manual.sh
EXTRA_DIST += tests/blackbox/manual.sh

# Each header compiles alone; the library as it is installed. They need compiler, binutils and pkg-config, not Check.
TESTS += tests/unit/headers.sh tests/blackbox/library.sh tests/blackbox/install.sh
EXTRA_DIST += tests/unit/headers.sh tests/blackbox/library.sh tests/blackbox/install.sh
TEST_EXTENSIONS = .sh
# One after the other: both install, and libtool links anew for that, in the build directory.
tests/blackbox/install.log: tests/blackbox/library.log
SH_LOG_COMPILER = env CC='$(CC)' CFLAGS='$(CFLAGS)' HEADER_FLAGS='$(CPPFLAGS) $(EVENT_CFLAGS) $(INIH_CFLAGS)' MAKE='$(MAKE)' \
	NM='$(NM)' READELF='$(READELF)' PKG_CONFIG='$(PKG_CONFIG)' LIBDIR='$(libdir)' \
	EXAMPLESDIR='$(examplesdir)' MANDIR='$(mandir)' VERSION='$(VERSION)' \
	UNITDIR='$(systemdsystemunitdir)' SYSUSERSDIR='$(sysusersdir)' SBINDIR='$(sbindir)' BINDIR='$(bindir)' \
	PKGLIBEXECDIR='$(pkglibexecdir)' SYSCONFDIR='$(sysconfdir)' INCLUDEDIR='$(includedir)' DATADIR='$(datadir)' bash

# The service. Its unit names directories, which are known to make alone.
EXTRA_DIST += etc/logbroker.service.in
CLEANFILES += etc/logbroker.service
etc/logbroker.service: etc/logbroker.service.in Makefile
	$(AM_V_GEN)$(MKDIR_P) etc && $(SED) -e 's|[@]bindir[@]|$(bindir)|' -e 's|[@]sbindir[@]|$(sbindir)|' \
	  -e 's|[@]sysconfdir[@]|$(sysconfdir)|' $(srcdir)/etc/logbroker.service.in >$@.tmp && mv $@.tmp $@
sysusersdir = $(prefix)/lib/sysusers.d
dist_sysusers_DATA = etc/sysusers.d/logbroker.conf
if INSTALL_UNIT
systemdsystemunit_DATA = etc/logbroker.service
endif
# The sample configuration, never over one that is there.
install-data-local:
	$(MKDIR_P) "$(DESTDIR)$(sysconfdir)/logbroker"
	test -e "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini" || \
	  $(INSTALL_DATA) $(srcdir)/etc/broker.ini "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"
# make distcheck wants nothing left; a configuration that was changed stays.
uninstall-local:
	if cmp -s $(srcdir)/etc/broker.ini "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; then \
	  rm -f "$(DESTDIR)$(sysconfdir)/logbroker/broker.ini"; rmdir "$(DESTDIR)$(sysconfdir)/logbroker" || :; fi

EXTRA_DIST += COPYING README quickstart runtests .ci/run .clang-tidy tests/lint.sh tests/lint-exempt tests/coverage.sh tests/packages.sh tests/fuzz/corpus

# For ./runtests, which runs some programs in other ways, too: under valgrind (but not test_storage_faults, a minute and
# a half, nor test_life, as long, nor test_look, half a million looks, nor test_board, whose reader watches a writer while
# valgrind runs one thread at a time, nor test_mapped, which ends one of its processes by a bus error), with threads
# watched, fuzzed.
# Those that take longest under valgrind come first.
unit_programs = tests/unit/test_caches tests/unit/test_topics tests/unit/test_partition tests/unit/test_damage tests/unit/test_walk \
	tests/unit/test_checkpoint tests/unit/test_framing tests/unit/test_settings tests/unit/test_segment tests/unit/test_slice \
	tests/unit/test_roll tests/unit/test_recovery tests/unit/test_retention tests/unit/test_upkeep tests/unit/test_failed \
	tests/unit/test_backoff tests/unit/test_opening tests/unit/test_index_file tests/unit/test_sealed_list \
	tests/unit/test_stop_marker tests/unit/test_channel tests/unit/test_codec tests/unit/test_commit tests/unit/test_crc32c \
	tests/unit/test_fetch tests/unit/test_hold tests/unit/test_jobs tests/unit/test_lib_accumulator tests/unit/test_lib_codec \
	tests/unit/test_lib_connecting tests/unit/test_lib_connection tests/unit/test_lib_cursor tests/unit/test_lib_event \
	tests/unit/test_lib_promises tests/unit/test_lock tests/unit/test_orders tests/unit/test_output tests/unit/test_pages \
	tests/unit/test_placement tests/faults/test_powercut_model tests/unit/test_produce tests/unit/test_record tests/unit/test_reload tests/unit/test_restart
threaded_programs = tests/blackbox/test_scenarios tests/blackbox/test_retention_broker tests/unit/test_board tests/unit/test_jobs tests/unit/test_sealed_list
fuzz_programs = tests/fuzz/fuzz_request tests/fuzz/fuzz_settings tests/fuzz/fuzz_recovery tests/fuzz/fuzz_look tests/fuzz/fuzz_answer \
	tests/fuzz/fuzz_directory tests/fuzz/fuzz_report tests/fuzz/fuzz_inbox
# What the storage is measured by, and what of it: append, roll, recovery, barrier, failure.
covering_programs = tests/faults/test_storage_faults tests/faults/test_life tests/faults/test_powercut tests/faults/test_order tests/unit/test_partition \
	tests/unit/test_damage tests/unit/test_caches tests/unit/test_topics tests/unit/test_segment tests/unit/test_slice tests/unit/test_roll \
	tests/unit/test_recovery tests/unit/test_retention tests/unit/test_upkeep tests/unit/test_failed tests/unit/test_mapped tests/unit/test_backoff \
	tests/unit/test_opening tests/unit/test_index_file tests/unit/test_sealed_list tests/unit/test_stop_marker tests/unit/test_commit \
	tests/unit/test_produce tests/unit/test_hold tests/unit/test_fetch tests/unit/test_jobs
covered_sources = worker/storage/partition.c worker/storage/segment.c worker/storage/roll.c worker/recovery/recovery.c worker/recovery/cut.c worker/requests/commit.c \
	worker/requests/produce.c worker/requests/lane.c worker/requests/opening.c worker/storage/direct.c worker/storage/store.c worker/storage/mapping.c worker/storage/index_file.c \
	worker/storage/sealed_list.c worker/recovery/stop_marker.c worker/storage/retention.c worker/storage/upkeep.c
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

EXTRA_PROGRAMS += $(fuzz_programs)
fuzz_request_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_request.c
tests_fuzz_fuzz_request_SOURCES = $(fuzz_request_sources)
tests_fuzz_fuzz_request_LDADD = libcommon.a
tests_fuzz_fuzz_request_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_settings_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_settings.c
tests_fuzz_fuzz_settings_SOURCES = $(fuzz_settings_sources)
tests_fuzz_fuzz_settings_LDADD = libsettings.a libcommon.a libbase.a $(INIH_LIBS)
tests_fuzz_fuzz_settings_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_recovery_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_recovery.c tests/fuzz/fuzz_files.h tests/fuzz/fuzz_files.c
tests_fuzz_fuzz_recovery_SOURCES = $(fuzz_recovery_sources)
tests_fuzz_fuzz_recovery_LDADD = libstorage.a libbase.a
tests_fuzz_fuzz_recovery_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_look_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_look.c
tests_fuzz_fuzz_look_SOURCES = $(fuzz_look_sources)
tests_fuzz_fuzz_look_LDADD = liboffline.a libstorage.a libbase.a
tests_fuzz_fuzz_look_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_answer_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_answer.c
tests_fuzz_fuzz_answer_SOURCES = $(fuzz_answer_sources)
tests_fuzz_fuzz_answer_LDADD = liblogbroker.la
tests_fuzz_fuzz_answer_LDFLAGS = $(AM_LDFLAGS) -static -fsanitize=fuzzer
fuzz_directory_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_directory.c tests/fuzz/fuzz_files.h tests/fuzz/fuzz_files.c
tests_fuzz_fuzz_directory_SOURCES = $(fuzz_directory_sources)
tests_fuzz_fuzz_directory_LDADD = libstorage.a libbase.a
tests_fuzz_fuzz_directory_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_report_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_report.c tests/fuzz/packets.h tests/fuzz/packets.c
tests_fuzz_fuzz_report_SOURCES = $(fuzz_report_sources)
tests_fuzz_fuzz_report_LDADD = libsupervisor.a libcommon.a libbase.a
tests_fuzz_fuzz_report_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_inbox_sources = tests/fuzz/fuzz_target.h tests/fuzz/fuzz_inbox.c tests/fuzz/packets.h tests/fuzz/packets.c worker/inbox.h worker/inbox.c
tests_fuzz_fuzz_inbox_SOURCES = $(fuzz_inbox_sources)
tests_fuzz_fuzz_inbox_LDADD = libcommon.a libbase.a
tests_fuzz_fuzz_inbox_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=log_fatal -fsanitize=fuzzer

# The same without libFuzzer, on the files of tests/fuzz/corpus.
check_PROGRAMS += tests/fuzz/replay_request tests/fuzz/replay_settings tests/fuzz/replay_recovery tests/fuzz/replay_look tests/fuzz/replay_answer \
	tests/fuzz/replay_directory tests/fuzz/replay_report tests/fuzz/replay_inbox
tests_fuzz_replay_request_SOURCES = tests/fuzz/replay.c $(fuzz_request_sources)
tests_fuzz_replay_request_LDADD = libcommon.a
tests_fuzz_replay_settings_SOURCES = tests/fuzz/replay.c $(fuzz_settings_sources)
tests_fuzz_replay_settings_LDADD = libsettings.a libcommon.a libbase.a $(INIH_LIBS)
tests_fuzz_replay_recovery_SOURCES = tests/fuzz/replay.c $(fuzz_recovery_sources)
tests_fuzz_replay_recovery_LDADD = libstorage.a libbase.a
tests_fuzz_replay_look_SOURCES = tests/fuzz/replay.c $(fuzz_look_sources)
tests_fuzz_replay_look_LDADD = liboffline.a libstorage.a libbase.a
tests_fuzz_replay_answer_SOURCES = tests/fuzz/replay.c $(fuzz_answer_sources)
tests_fuzz_replay_answer_LDADD = liblogbroker.la
tests_fuzz_replay_answer_LDFLAGS = $(AM_LDFLAGS) -static
tests_fuzz_replay_directory_SOURCES = tests/fuzz/replay.c $(fuzz_directory_sources)
tests_fuzz_replay_directory_LDADD = libstorage.a libbase.a
tests_fuzz_replay_report_SOURCES = tests/fuzz/replay.c $(fuzz_report_sources)
tests_fuzz_replay_report_LDADD = libsupervisor.a libcommon.a libbase.a
tests_fuzz_replay_inbox_SOURCES = tests/fuzz/replay.c $(fuzz_inbox_sources)
tests_fuzz_replay_inbox_LDADD = libcommon.a libbase.a
tests_fuzz_replay_inbox_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=log_fatal

# Measured by hand: see the usage in its source.
noinst_PROGRAMS = tests/bench tests/bench_start
tests_bench_SOURCES = tests/bench.c
tests_bench_LDADD = liblogbroker.la
tests_bench_LDFLAGS = $(AM_LDFLAGS) -static
tests_bench_start_SOURCES = tests/bench_start.c tests/kit/wire.h tests/kit/wire.c
tests_bench_start_LDADD = libstorage.a libbase.a

include $(top_srcdir)/tests/storage.am
include $(top_srcdir)/tests/service.am
include $(top_srcdir)/tests/reading.am
include $(top_srcdir)/tests/input.am
