# One makefile for everything; programs land side by side in the build root, where each finds the others.
AM_CPPFLAGS = -D_GNU_SOURCE -I$(top_srcdir)
AM_CFLAGS = -std=c11 -pthread $(WARNINGS)
AM_LDFLAGS = -pthread
# For make check: most of what tests do is wait, and six at a time keep two processors busy.
AM_MAKEFLAGS = -j6
# And of the large tables a fifth is enough, unless all is asked for (as ./runtests does, once): see tests/unit.h.
AM_TESTS_ENVIRONMENT = LOGBROKER_TEST_SAMPLE="$${LOGBROKER_TEST_SAMPLE:-5}"; export LOGBROKER_TEST_SAMPLE;

sbin_PROGRAMS = logsupervisor
bin_PROGRAMS = logbroker
pkglibexec_PROGRAMS = logworker
noinst_LIBRARIES = libbase.a libcommon.a libstorage.a

# The layers, kept by the archives: storage links with libbase alone, so neither the codec nor an event loop can creep
# into it (tests/test_partition and its sisters are linked that way).
libbase_a_SOURCES = \
	common/bytes.h common/clock.h common/clock.c common/crc32c.h common/crc32c.c \
	common/log.h common/log.c common/record.h common/record.c common/utf8.h common/utf8.c
libcommon_a_SOURCES = \
	common/board.h common/board.c common/channel.h common/channel.c common/codec.h common/codec.c \
	common/lockfile.h common/lockfile.c common/message.h common/message.c common/topics.h common/topics.c

libstorage_a_SOURCES = \
	worker/cut.h worker/cut.c worker/direct.h worker/direct.c worker/evidence.h worker/evidence.c \
	worker/index.h worker/index.c \
	worker/listing.h worker/listing.c worker/lookup.c worker/partition.h worker/partition.c worker/partition_state.h \
	worker/piece.h worker/piece.c worker/recovery.h worker/recovery.c worker/retention.h worker/retention.c \
	worker/roll.h worker/roll.c worker/scan.h worker/scan.c worker/segment.h worker/segment.c worker/slice.h worker/slice.c \
	worker/syscalls.h worker/syscalls.c worker/residency.h worker/residency.c \
	worker/mapping.h worker/mapping.c worker/store.h worker/store.c \
	worker/upkeep.c
# Its caches.
libstorage_a_SOURCES += \
	worker/index_file.h worker/index_file.c worker/inventory.h worker/inventory.c \
	worker/sealed_list.h worker/sealed_list.c worker/stop_marker.h worker/stop_marker.c
# For the offline tools.
libstorage_a_SOURCES += worker/walk.h worker/walk.c

logworker_SOURCES = \
	worker/backoff.h worker/backoff.c worker/opening.h worker/opening.c worker/commit.h worker/commit.c worker/conn.h worker/conn.c worker/conn_state.h worker/connections.h \
	worker/connections.c worker/dispatch.h worker/dispatch.c worker/fetch.h worker/fetch.c worker/hold.h worker/hold.c \
	worker/inbox.h worker/inbox.c worker/intake.h worker/intake.c worker/jobs.h worker/jobs.c worker/lane.h worker/lane.c \
	worker/main.c worker/metadata.h worker/metadata.c worker/move.h worker/move.c worker/output.h worker/output.c \
	worker/produce.h worker/produce.c worker/retain.h worker/retain.c worker/worker.h
logworker_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS)
# For tests/powercut_preload.c, which records what goes by way of it.
logworker_LDFLAGS = $(AM_LDFLAGS) -Wl,--export-dynamic-symbol=syscalls
logworker_LDADD = libstorage.a libcommon.a libbase.a $(EVENT_LIBS)

# broker.ini as a struct: the only place that reads configuration text, and the only one that needs inih.
noinst_LIBRARIES += libsettings.a
libsettings_a_SOURCES = \
	supervisor/draft.h supervisor/draft.c supervisor/inifile.h supervisor/inifile.c supervisor/settings.h \
	supervisor/settings.c supervisor/settings_data.c supervisor/values.h supervisor/values.c
libsettings_a_CPPFLAGS = $(AM_CPPFLAGS) $(INIH_CFLAGS)

# Everything of the supervisor but its main, so that tests can link single modules.
noinst_LIBRARIES += libsupervisor.a
libsupervisor_a_SOURCES = \
	supervisor/pages_json.c supervisor/pages_text.c supervisor/rates.h supervisor/rates.c \
	supervisor/boards.h supervisor/boards.c supervisor/child.h supervisor/child.c \
	supervisor/control.h supervisor/control.c supervisor/orders.h supervisor/orders.c supervisor/page.h supervisor/page.c \
	supervisor/connection.h supervisor/connection.c supervisor/crew.h supervisor/crew.c \
	supervisor/ends.h supervisor/ends.c supervisor/endpoint.h supervisor/endpoint.c supervisor/handover.h \
	supervisor/handover.c supervisor/http.h supervisor/http.c supervisor/incarnation.h supervisor/incarnation.c \
	supervisor/listener.h supervisor/listener.c supervisor/lock.h supervisor/lock.c \
	supervisor/notify.h supervisor/notify.c supervisor/service.h supervisor/service.c \
	supervisor/options.h supervisor/options.c supervisor/pages.h supervisor/pages.c supervisor/parking.h \
	supervisor/parking.c supervisor/placement.h supervisor/placement.c supervisor/process.h supervisor/process.c \
	supervisor/reload.h supervisor/reload.c supervisor/reloading.h supervisor/reloading.c \
	supervisor/replace.h supervisor/replace.c supervisor/report.h supervisor/report.c supervisor/reserve.h \
	supervisor/reserve.c supervisor/restart.h supervisor/restart.c supervisor/setup.h supervisor/setup.c \
	supervisor/silence.h supervisor/silence.c supervisor/spare.h supervisor/spare.c \
	supervisor/spawn.h supervisor/spawn.c \
	supervisor/status.h supervisor/status.c supervisor/systemd.h supervisor/systemd.c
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
	tests/test_supervisor tests/test_tool tests/test_storage_faults tests/test_look \
	tests/test_retention_broker tests/test_scenarios tests/test_offline tests/test_handover tests/test_partition \
	tests/test_bugs tests/test_protocol tests/test_replace
endif

# What tests share, compiled once. An archive gives a program what it asks for and nothing else, so the layers hold.
if HAVE_CHECK
check_LIBRARIES = tests/libkit.a
tests_libkit_a_SOURCES = \
	tests/broker.h tests/broker.c tests/completions.h tests/completions.c tests/crowd.h tests/crowd.c tests/device.h tests/device.c tests/fakebroker.h \
	tests/fakebroker.c tests/ledger.h tests/ledger.c tests/logkit.h tests/logkit.c tests/peer.h tests/peer.c tests/procs.h tests/procs.c tests/runtool.h \
	tests/runtool.c tests/sickdisk.h tests/sickdisk.c tests/subscribing.h tests/subscribing.c tests/unit.h tests/unit.c \
	tests/wire.h tests/wire.c
tests_libkit_a_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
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
check_PROGRAMS += tests/test_examples
tests_test_examples_SOURCES = tests/test_examples.c
tests_test_examples_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_examples_LDADD = tests/libkit.a $(CHECK_LIBS)
endif

# The library's codec, against the broker's.
if HAVE_CHECK
check_PROGRAMS += tests/test_lib_codec
tests_test_lib_codec_SOURCES = tests/test_lib_codec.c
tests_test_lib_codec_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_codec_LDADD = tests/libkit.a liblogbroker.la libcommon.a libbase.a $(CHECK_LIBS)
tests_test_lib_codec_LDFLAGS = $(AM_LDFLAGS) -static
endif

# The library's connection, against a peer in the same thread that plays the broker.
if HAVE_CHECK
check_PROGRAMS += tests/test_lib_connection tests/test_lib_promises
tests_test_lib_promises_SOURCES = tests/test_lib_promises.c
tests_test_lib_promises_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_promises_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_promises_LDFLAGS = $(AM_LDFLAGS) -static
check_PROGRAMS += tests/test_lib_connecting
tests_test_lib_connecting_SOURCES = tests/test_lib_connecting.c tests/resolver.h tests/resolver.c
tests_test_lib_connecting_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_connecting_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_connecting_LDFLAGS = $(AM_LDFLAGS) -static
check_PROGRAMS += tests/test_lib_event
tests_test_lib_event_SOURCES = tests/test_lib_event.c tests/resolver.h tests/resolver.c
tests_test_lib_event_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(EVENT_CORE_CFLAGS) $(CHECK_CFLAGS)
tests_test_lib_event_LDADD = tests/libkit.a liblogbroker-event.la liblogbroker.la $(EVENT_CORE_LIBS) $(CHECK_LIBS)
tests_test_lib_event_LDFLAGS = $(AM_LDFLAGS) -static
check_PROGRAMS += tests/test_lib_allocations
tests_test_lib_allocations_SOURCES = tests/test_lib_allocations.c tests/allocations.h tests/allocations.c
tests_test_lib_allocations_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_allocations_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_allocations_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_connection_SOURCES = tests/test_lib_connection.c
tests_test_lib_connection_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_connection_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_connection_LDFLAGS = $(AM_LDFLAGS) -static
endif

# Reading. The tests of single modules reach into the archive (-static), where internal names are visible.
if HAVE_CHECK
check_PROGRAMS += tests/test_lib_cursor tests/test_lib_subscription tests/test_lib_follow tests/test_lib_texts
tests_test_lib_cursor_SOURCES = tests/test_lib_cursor.c
tests_test_lib_cursor_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_test_lib_cursor_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_cursor_LDADD = tests/libkit.a liblogbroker.la libbase.a $(CHECK_LIBS)
tests_test_lib_subscription_SOURCES = tests/test_lib_subscription.c
tests_test_lib_subscription_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_test_lib_subscription_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_subscription_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_texts_SOURCES = tests/test_lib_texts.c
tests_test_lib_texts_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_test_lib_texts_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_texts_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_follow_SOURCES = tests/test_lib_follow.c tests/allocations.h tests/allocations.c
tests_test_lib_follow_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(EVENT_CFLAGS) $(CHECK_CFLAGS)
tests_test_lib_follow_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_follow_LDADD = tests/libkit.a liblogbroker-event.la liblogbroker.la $(EVENT_CORE_LIBS) $(CHECK_LIBS)
endif

# The producer: its policies with a clock of the tests, the whole against a fake broker and a real one.
if HAVE_CHECK
check_PROGRAMS += tests/test_lib_accumulator tests/test_lib_producer tests/test_lib_producer_broker tests/test_lib_misfortune
tests_test_lib_producer_broker_SOURCES = tests/test_lib_producer_broker.c tests/allocations.h tests/allocations.c
tests_test_lib_misfortune_SOURCES = tests/test_lib_misfortune.c tests/allocations.h tests/allocations.c
tests_test_lib_misfortune_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_test_lib_misfortune_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_misfortune_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_producer_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_producer_broker_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_producer_broker_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_accumulator_SOURCES = tests/test_lib_accumulator.c
tests_test_lib_accumulator_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_accumulator_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_accumulator_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_lib_producer_SOURCES = tests/test_lib_producer.c
tests_test_lib_producer_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_producer_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_producer_LDFLAGS = $(AM_LDFLAGS) -static
endif

# The tool, a user of the library like others: by its public header alone.
logbroker_SOURCES = \
	client/checkpoint.h client/checkpoint.c client/consume.c client/framing.h client/framing.c client/json.h \
	client/json.c client/logbroker.c client/options.h client/options.c client/output.h client/output.c \
	client/produce.c client/tool.h client/tool.c client/topics.c client/underway.h client/underway.c
logbroker_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib
logbroker_LDFLAGS = $(AM_LDFLAGS) -static
logbroker_LDADD = liboffline.a libstorage.a libcommon.a liblogbroker.la libbase.a
# Its verbs on files, with the worker's storage; without what talks, for the tests of what they find.
noinst_LIBRARIES += liboffline.a
liboffline_a_SOURCES = \
	client/caches.h client/caches.c client/examine.h client/examine.c client/finding.h client/finding.c client/look.h client/look.c
logbroker_SOURCES += \
	client/control.h client/control.c client/operate.c \
	client/dump.c client/offline.h client/offline.c client/repair.c client/report.h client/report.c client/text.h \
	client/text.c client/verify.c
dist_man_MANS += man/logbroker.1
dist_man_MANS += man/logbroker-protocol.7
EXTRA_DIST += tests/vectors/crc32c.tsv tests/vectors/frames.tsv tests/vectors/partitioner-fnv1a.tsv

# test_tool drives the built program against a fake broker (and compares man/logbroker.1 with its options),
# test_tool_broker against the real one.
if HAVE_CHECK
check_PROGRAMS += tests/test_checkpoint tests/test_framing tests/test_tool_broker
tests_test_checkpoint_SOURCES = \
	tests/test_checkpoint.c client/checkpoint.h client/checkpoint.c client/tool.h client/tool.c
tests_test_checkpoint_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_test_checkpoint_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_checkpoint_LDADD = tests/libkit.a liblogbroker.la libbase.a $(CHECK_LIBS)
tests_test_framing_SOURCES = \
	tests/test_framing.c client/framing.h client/framing.c client/json.h client/json.c client/output.h \
	client/output.c client/text.h client/text.c client/tool.h client/tool.c
tests_test_framing_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib $(CHECK_CFLAGS)
tests_test_framing_LDFLAGS = $(AM_LDFLAGS) -static
tests_test_framing_LDADD = tests/libkit.a liblogbroker.la libbase.a $(CHECK_LIBS)
tests_test_tool_SOURCES = tests/test_tool.c
tests_test_tool_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_tool_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_tool_broker_SOURCES = tests/test_tool_broker.c
tests_test_tool_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_tool_broker_LDADD = tests/libkit.a $(CHECK_LIBS)
endif

# test_settings also compares man/broker.ini.5 and etc/broker.ini with the keys the program knows.
EXTRA_DIST += etc/broker.ini
dist_man_MANS += man/broker.ini.5
if HAVE_CHECK
check_PROGRAMS += tests/test_settings
tests_test_settings_SOURCES = tests/test_settings.c
tests_test_settings_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_settings_LDADD = tests/libkit.a libsettings.a libcommon.a libbase.a $(INIH_LIBS) $(CHECK_LIBS)
endif

# Black-box tests over the sockets of a really started broker, with wire code of their own. slowsync.so is preloaded into
# it: a program to automake, data to `make check`. -XCClinker, since -shared alone is an option of libtool's own.
if HAVE_CHECK
tests_test_protocol_SOURCES = tests/test_protocol.c
tests_test_protocol_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_protocol_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_scenarios_SOURCES = tests/test_scenarios.c
tests_test_scenarios_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_scenarios_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/slowsync.so
tests_slowsync_so_SOURCES = tests/slowsync.c
tests_slowsync_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_slowsync_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/slowsync.so
CLEANFILES += tests/slowsync.so
endif

# The supervisor: its modules, and the whole of it with a worker that misbehaves (fake_worker.c: a program to automake, data
# to `make check`, since it is no test).
dist_man_MANS += man/logsupervisor.8
if HAVE_CHECK
check_PROGRAMS += tests/test_restart tests/test_placement tests/test_pages tests/test_lock tests/test_reload
tests_test_reload_SOURCES = tests/test_reload.c
tests_test_reload_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_reload_LDADD = tests/libkit.a libsupervisor.a libsettings.a libcommon.a libbase.a $(INIH_LIBS) $(CHECK_LIBS)
check_PROGRAMS += tests/test_orders tests/test_operate
tests_test_orders_SOURCES = tests/test_orders.c supervisor/orders.h supervisor/orders.c \
	supervisor/replace.h supervisor/replace.c
tests_test_orders_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_orders_LDADD = tests/libkit.a libbase.a $(CHECK_LIBS)
tests_test_operate_SOURCES = tests/test_operate.c
tests_test_operate_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_operate_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_restart_SOURCES = tests/test_restart.c
tests_test_restart_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_restart_LDADD = tests/libkit.a libsupervisor.a $(CHECK_LIBS)
tests_test_placement_SOURCES = tests/test_placement.c
tests_test_placement_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_placement_LDADD = tests/libkit.a libsupervisor.a libcommon.a $(CHECK_LIBS)
tests_test_pages_SOURCES = tests/test_pages.c
tests_test_pages_CPPFLAGS = $(AM_CPPFLAGS) $(EVENT_CFLAGS) $(CHECK_CFLAGS)
tests_test_pages_LDADD = tests/libkit.a libsupervisor.a libcommon.a libbase.a $(EVENT_LIBS) $(CHECK_LIBS)
tests_test_lock_SOURCES = tests/test_lock.c
tests_test_lock_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lock_LDADD = tests/libkit.a libsupervisor.a libcommon.a libbase.a $(CHECK_LIBS)
tests_test_supervisor_SOURCES = tests/test_supervisor.c
tests_test_supervisor_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_supervisor_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/fake_worker
tests_fake_worker_SOURCES = tests/fake_worker.c
tests_fake_worker_LDADD = libcommon.a libbase.a
check_DATA += tests/fake_worker
CLEANFILES += tests/fake_worker
endif

# Storage. These programs link with libstorage and libbase and nothing else of ours: the layer holds, or they do not link.
if HAVE_CHECK
check_PROGRAMS += tests/test_segment tests/test_slice tests/test_roll tests/test_recovery \
	tests/test_retention tests/test_upkeep tests/test_failed tests/test_mapped tests/test_damage
tests_test_failed_SOURCES = tests/test_failed.c
tests_test_failed_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
# A file system that few have.
tests_test_failed_LDFLAGS = -Wl,--wrap=statx
tests_test_failed_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_damage_SOURCES = tests/test_damage.c
tests_test_damage_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_damage_LDADD = tests/libkit.a liboffline.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_mapped_SOURCES = tests/test_mapped.c
tests_test_mapped_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_mapped_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_upkeep_SOURCES = tests/test_upkeep.c
tests_test_upkeep_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_upkeep_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_segment_SOURCES = tests/test_segment.c
tests_test_segment_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_segment_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_slice_SOURCES = tests/test_slice.c
tests_test_slice_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_slice_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_partition_SOURCES = tests/test_partition.c
tests_test_partition_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_partition_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_roll_SOURCES = tests/test_roll.c
tests_test_roll_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
# As in test_produce.
tests_test_roll_LDFLAGS = -Wl,--wrap=calloc
tests_test_roll_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_recovery_SOURCES = tests/test_recovery.c
tests_test_recovery_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_recovery_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_retention_SOURCES = tests/test_retention.c
tests_test_retention_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_retention_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
check_PROGRAMS += tests/test_life
tests_test_life_SOURCES = tests/test_life.c tests/allocations.h tests/allocations.c
tests_test_life_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_life_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_storage_faults_SOURCES = tests/test_storage_faults.c tests/allocations.h tests/allocations.c
tests_test_storage_faults_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_storage_faults_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
endif

# The storage's caches.
if HAVE_CHECK
check_PROGRAMS += tests/test_index_file tests/test_sealed_list tests/test_stop_marker tests/test_caches
tests_test_caches_SOURCES = tests/test_caches.c
tests_test_caches_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_caches_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_index_file_SOURCES = tests/test_index_file.c
tests_test_index_file_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_index_file_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_sealed_list_SOURCES = tests/test_sealed_list.c
tests_test_sealed_list_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_sealed_list_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_stop_marker_SOURCES = tests/test_stop_marker.c
tests_test_stop_marker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_stop_marker_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
endif

# The offline tools.
if HAVE_CHECK
check_PROGRAMS += tests/test_walk
tests_test_offline_SOURCES = tests/test_offline.c
tests_test_offline_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_offline_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_look_SOURCES = tests/test_look.c
tests_test_look_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_look_LDADD = tests/libkit.a liboffline.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_walk_SOURCES = tests/test_walk.c
tests_test_walk_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_walk_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
endif

# Single modules, each linked with what it needs and nothing else.
if HAVE_CHECK
check_PROGRAMS += tests/test_backoff tests/test_board tests/test_channel tests/test_codec tests/test_commit tests/test_crc32c \
	tests/test_fetch tests/test_hold tests/test_jobs tests/test_opening tests/test_output tests/test_produce tests/test_record \
	tests/test_topics
tests_test_backoff_SOURCES = tests/test_backoff.c worker/backoff.h worker/backoff.c
tests_test_backoff_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_backoff_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_board_SOURCES = tests/test_board.c
tests_test_board_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_board_LDADD = tests/libkit.a libcommon.a $(CHECK_LIBS)
tests_test_channel_SOURCES = tests/test_channel.c
tests_test_channel_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_channel_LDADD = tests/libkit.a libcommon.a $(CHECK_LIBS)
tests_test_codec_SOURCES = tests/test_codec.c
tests_test_codec_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_codec_LDADD = tests/libkit.a libcommon.a libbase.a $(CHECK_LIBS)
tests_test_commit_SOURCES = tests/test_commit.c worker/commit.h worker/commit.c
tests_test_commit_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_commit_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_crc32c_SOURCES = tests/test_crc32c.c
tests_test_crc32c_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_crc32c_LDADD = tests/libkit.a libbase.a $(CHECK_LIBS)
tests_test_fetch_SOURCES = \
	tests/test_fetch.c worker/fetch.h worker/fetch.c worker/hold.h worker/hold.c worker/output.h worker/output.c
tests_test_fetch_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_fetch_LDADD = tests/libkit.a libstorage.a libcommon.a libbase.a $(CHECK_LIBS)
tests_test_opening_SOURCES = \
	tests/test_opening.c worker/backoff.h worker/backoff.c worker/commit.h worker/commit.c worker/lane.h \
	worker/lane.c worker/opening.h worker/opening.c
tests_test_opening_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_opening_LDADD = tests/libkit.a libstorage.a libcommon.a libbase.a $(CHECK_LIBS)
tests_test_hold_SOURCES = tests/test_hold.c worker/hold.h worker/hold.c
tests_test_hold_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_hold_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_jobs_SOURCES = tests/test_jobs.c worker/jobs.h worker/jobs.c
tests_test_jobs_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_jobs_LDADD = tests/libkit.a libbase.a $(CHECK_LIBS)
tests_test_output_SOURCES = tests/test_output.c worker/output.h worker/output.c
tests_test_output_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_output_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
tests_test_produce_SOURCES = \
	tests/test_produce.c worker/backoff.h worker/backoff.c worker/commit.h worker/commit.c worker/fetch.h \
	worker/fetch.c worker/hold.h worker/hold.c worker/lane.h worker/lane.c worker/output.h worker/output.c \
	worker/produce.h worker/produce.c worker/retain.h worker/retain.c
tests_test_produce_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
# Memory that is out, which no system call tells.
tests_test_produce_LDFLAGS = -Wl,--wrap=partition_roll_begin,--wrap=malloc,--wrap=calloc,--wrap=realloc
tests_test_produce_LDADD = tests/libkit.a libstorage.a libcommon.a libbase.a $(CHECK_LIBS)
tests_test_record_SOURCES = tests/test_record.c
tests_test_record_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_record_LDADD = tests/libkit.a libbase.a $(CHECK_LIBS)
tests_test_topics_SOURCES = tests/test_topics.c
tests_test_topics_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_topics_LDADD = tests/libkit.a libcommon.a $(CHECK_LIBS)
endif

# Processes from outside: started, killed, short of descriptors; connections that move; bug reports; real files through the
# tool. They trace with strace where it may.
if HAVE_CHECK
check_PROGRAMS += tests/test_processes tests/test_quickfile tests/test_device tests/test_limits
tests_test_limits_SOURCES = tests/test_limits.c
tests_test_limits_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_limits_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_device_SOURCES = tests/test_device.c
tests_test_device_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_device_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_retention_broker_SOURCES = tests/test_retention_broker.c
tests_test_retention_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_retention_broker_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/wallclock.so
tests_wallclock_so_SOURCES = tests/wallclock.c
tests_wallclock_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_wallclock_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/wallclock.so
CLEANFILES += tests/wallclock.so
tests_test_processes_SOURCES = tests/test_processes.c
tests_test_processes_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_processes_LDADD = tests/libkit.a $(CHECK_LIBS)
check_PROGRAMS += tests/test_campaigns
tests_test_campaigns_SOURCES = tests/test_campaigns.c
tests_test_campaigns_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_campaigns_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_replace_SOURCES = tests/test_replace.c
tests_test_replace_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_replace_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_handover_SOURCES = tests/test_handover.c
tests_test_handover_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_handover_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_bugs_SOURCES = tests/test_bugs.c
tests_test_bugs_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_bugs_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_quickfile_SOURCES = tests/test_quickfile.c
tests_test_quickfile_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_quickfile_LDADD = tests/libkit.a $(CHECK_LIBS)
endif

# Logs that are not in memory. coldread.so is preloaded into the broker, like badsync.so.
if HAVE_CHECK
check_PROGRAMS += tests/test_cold
tests_test_cold_SOURCES = tests/test_cold.c
tests_test_cold_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_cold_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/coldread.so
tests_coldread_so_SOURCES = tests/coldread.c
tests_coldread_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_coldread_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/coldread.so
CLEANFILES += tests/coldread.so
endif

# The conformance command (data to make check, like fake_worker), and what it must do.
if HAVE_CHECK
EXTRA_PROGRAMS += tests/conformance
tests_conformance_SOURCES = tests/conformance.c
tests_conformance_CPPFLAGS = $(AM_CPPFLAGS) -I$(top_srcdir)/client/lib
tests_conformance_LDADD = liblogbroker.la
tests_conformance_LDFLAGS = $(AM_LDFLAGS) -static
check_DATA += tests/conformance
CLEANFILES += tests/conformance
check_PROGRAMS += tests/test_conformance
tests_test_conformance_SOURCES = tests/test_conformance.c
tests_test_conformance_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_conformance_LDADD = tests/libkit.a $(CHECK_LIBS)
endif

# The library's connections against the broker.
if HAVE_CHECK
check_PROGRAMS += tests/test_lib_broker
tests_test_lib_broker_SOURCES = tests/test_lib_broker.c
tests_test_lib_broker_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_lib_broker_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_broker_LDFLAGS = $(AM_LDFLAGS) -static
endif

# Restarts of the broker under its clients.
if HAVE_CHECK
check_PROGRAMS += tests/test_closing tests/test_lib_riding
tests_test_closing_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_lib_riding_LDADD = tests/libkit.a liblogbroker.la $(CHECK_LIBS)
tests_test_lib_riding_LDFLAGS = $(AM_LDFLAGS) -static
endif
TESTS += tests/pipeline.sh
EXTRA_DIST += tests/compat.sh tests/pipeline.sh tests/shell.sh

# As a service manager sees it.
if HAVE_CHECK
check_PROGRAMS += tests/test_service
tests_test_service_SOURCES = tests/test_service.c
tests_test_service_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_service_LDADD = tests/libkit.a $(CHECK_LIBS)
endif

# Starts over what earlier ones have left.
if HAVE_CHECK
check_PROGRAMS += tests/test_starts
tests_test_starts_SOURCES = tests/test_starts.c
tests_test_starts_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_starts_LDADD = tests/libkit.a $(CHECK_LIBS)
endif

# Power cuts: a recorder that is preloaded into the broker, a model of a disk, and the storage's recovery on what that leaves.
if HAVE_CHECK
check_PROGRAMS += tests/test_powercut tests/test_powercut_model
powercut_sources = \
	tests/powercut_events.h tests/powercut_events.c tests/powercut_image.h tests/powercut_image.c \
	tests/powercut_ledger.h tests/powercut_ledger.c tests/powercut_model.h tests/powercut_model.c \
	tests/powercut_recorder.h tests/powercut_recorder.c tests/powercut_states.h tests/powercut_states.c
tests_test_powercut_model_SOURCES = tests/test_powercut_model.c $(powercut_sources)
tests_test_powercut_model_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_powercut_model_LDADD = tests/libkit.a libbase.a $(CHECK_LIBS)
tests_test_powercut_SOURCES = tests/test_powercut.c $(powercut_sources) \
	tests/powercut_campaign.h tests/powercut_campaign.c tests/powercut_check.h tests/powercut_check.c \
	tests/powercut_found.h tests/powercut_found.c \
	tests/powercut_workloads.h tests/powercut_workloads.c
tests_test_powercut_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_powercut_LDADD = tests/libkit.a libstorage.a libbase.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/powercut.so
tests_powercut_so_SOURCES = \
	tests/powercut_preload.c tests/powercut_events.h tests/powercut_recorder.h tests/powercut_recorder.c
tests_powercut_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_powercut_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/powercut.so
CLEANFILES += tests/powercut.so

# Whether it bites: it takes too long for make check.
mutants: logworker logsupervisor tests/test_powercut tests/powercut.so
	@srcdir='$(srcdir)' CC='$(CC)' HEADER_FLAGS='$(CPPFLAGS) $(EVENT_CFLAGS)' \
	  WORKER_OBJECTS='$(logworker_OBJECTS)' WORKER_LIBS='$(logworker_LDADD) $(LIBS)' \
	  TESTER_OBJECTS='$(tests_test_powercut_OBJECTS)' TESTER_LIBS='$(tests_test_powercut_LDADD) $(LIBS)' \
	  $(SHELL) $(srcdir)/tests/mutants.sh $(MUTANTS)
.PHONY: mutants
endif
EXTRA_DIST += tests/mutants.sh tests/mutants

# Faults in a broker's processes. faults.so is preloaded into them.
if HAVE_CHECK
check_PROGRAMS += tests/test_faults
tests_test_faults_SOURCES = tests/test_faults.c tests/faults.h
tests_test_faults_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_faults_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/faults.so
tests_faults_so_SOURCES = tests/faults_preload.c tests/faults.h
tests_faults_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_faults_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/faults.so
CLEANFILES += tests/faults.so
endif

# Order: what strace has seen of a whole broker, and of its stores by way of a library that is preloaded.
if HAVE_CHECK
check_PROGRAMS += tests/test_order
tests_test_order_SOURCES = tests/test_order.c tests/order_check.h tests/order_check.c tests/order_trace.h tests/order_trace.c
tests_test_order_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_order_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/order.so
tests_order_so_SOURCES = tests/order_preload.c
tests_order_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_order_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/order.so
CLEANFILES += tests/order.so
endif

# What reviews found. badsync.so is preloaded into the broker: a program to automake, data to `make check`.
if HAVE_CHECK
check_PROGRAMS += tests/test_attacks tests/test_regressions tests/test_visibility
tests_test_visibility_SOURCES = tests/test_visibility.c
tests_test_visibility_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_visibility_LDADD = tests/libkit.a $(CHECK_LIBS)
check_PROGRAMS += tests/test_disks
tests_test_disks_SOURCES = tests/test_disks.c
tests_test_disks_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_disks_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_attacks_SOURCES = tests/test_attacks.c
tests_test_attacks_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_attacks_LDADD = tests/libkit.a $(CHECK_LIBS)
tests_test_regressions_SOURCES = tests/test_regressions.c
tests_test_regressions_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_regressions_LDADD = tests/libkit.a $(CHECK_LIBS)
EXTRA_PROGRAMS += tests/badsync.so
tests_badsync_so_SOURCES = tests/badsync.c
tests_badsync_so_CFLAGS = $(AM_CFLAGS) -fPIC
tests_badsync_so_LDFLAGS = $(AM_LDFLAGS) -XCClinker -shared
check_DATA += tests/badsync.so
CLEANFILES += tests/badsync.so
endif

# The manual's dialogue, tables and examples, tried on a broker; its pages as such by manual.sh.
if HAVE_CHECK
check_PROGRAMS += tests/test_manual
tests_test_manual_SOURCES = tests/test_manual.c
tests_test_manual_CPPFLAGS = $(AM_CPPFLAGS) $(CHECK_CFLAGS)
tests_test_manual_LDADD = tests/libkit.a $(CHECK_LIBS)
endif
TESTS += tests/manual.sh
EXTRA_DIST += tests/manual.sh

# Each header compiles alone; the library as it is installed. They need compiler, binutils and pkg-config, not Check.
TESTS += tests/headers.sh tests/library.sh tests/install.sh
EXTRA_DIST += tests/headers.sh tests/library.sh tests/install.sh
TEST_EXTENSIONS = .sh
# One after the other: both install, and libtool links anew for that, in the build directory.
tests/install.log: tests/library.log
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

EXTRA_DIST += COPYING README quickstart runtests .ci/run .clang-tidy tests/lint.sh tests/lint-exempt tests/coverage.sh tests/packages.sh tests/corpus

# For ./runtests, which runs some programs in other ways, too: under valgrind (but not test_storage_faults, a minute and
# a half, nor test_life, as long, nor test_look, half a million looks, nor test_board, whose reader watches a writer while
# valgrind runs one thread at a time, nor test_mapped, which ends one of its processes by a bus error), with threads
# watched, fuzzed.
# Those that take longest under valgrind come first.
unit_programs = tests/test_caches tests/test_topics tests/test_partition tests/test_damage tests/test_walk \
	tests/test_checkpoint tests/test_framing tests/test_settings tests/test_segment tests/test_slice \
	tests/test_roll tests/test_recovery tests/test_retention tests/test_upkeep tests/test_failed \
	tests/test_backoff tests/test_opening tests/test_index_file tests/test_sealed_list \
	tests/test_stop_marker tests/test_channel tests/test_codec tests/test_commit tests/test_crc32c \
	tests/test_fetch tests/test_hold tests/test_jobs tests/test_lib_accumulator tests/test_lib_codec \
	tests/test_lib_connecting tests/test_lib_connection tests/test_lib_cursor tests/test_lib_event \
	tests/test_lib_promises tests/test_lock tests/test_orders tests/test_output tests/test_pages \
	tests/test_placement tests/test_powercut_model tests/test_produce tests/test_record tests/test_reload tests/test_restart
threaded_programs = tests/test_scenarios tests/test_retention_broker tests/test_board tests/test_jobs tests/test_sealed_list
fuzz_programs = tests/fuzz_request tests/fuzz_settings tests/fuzz_recovery tests/fuzz_look tests/fuzz_answer \
	tests/fuzz_directory tests/fuzz_report tests/fuzz_inbox
# What the storage is measured by, and what of it: append, roll, recovery, barrier, failure.
covering_programs = tests/test_storage_faults tests/test_life tests/test_powercut tests/test_order tests/test_partition \
	tests/test_damage tests/test_caches tests/test_topics tests/test_segment tests/test_slice tests/test_roll \
	tests/test_recovery tests/test_retention tests/test_upkeep tests/test_failed tests/test_mapped tests/test_backoff \
	tests/test_opening tests/test_index_file tests/test_sealed_list tests/test_stop_marker tests/test_commit \
	tests/test_produce tests/test_hold tests/test_fetch tests/test_jobs
covered_sources = worker/partition.c worker/segment.c worker/roll.c worker/recovery.c worker/cut.c worker/commit.c \
	worker/produce.c worker/lane.c worker/opening.c worker/direct.c worker/store.c worker/mapping.c worker/index_file.c \
	worker/sealed_list.c worker/stop_marker.c worker/retention.c worker/upkeep.c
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
fuzz_request_sources = tests/fuzz_target.h tests/fuzz_request.c
tests_fuzz_request_SOURCES = $(fuzz_request_sources)
tests_fuzz_request_LDADD = libcommon.a
tests_fuzz_request_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_settings_sources = tests/fuzz_target.h tests/fuzz_settings.c
tests_fuzz_settings_SOURCES = $(fuzz_settings_sources)
tests_fuzz_settings_LDADD = libsettings.a libcommon.a libbase.a $(INIH_LIBS)
tests_fuzz_settings_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_recovery_sources = tests/fuzz_target.h tests/fuzz_recovery.c tests/fuzz_files.h tests/fuzz_files.c
tests_fuzz_recovery_SOURCES = $(fuzz_recovery_sources)
tests_fuzz_recovery_LDADD = libstorage.a libbase.a
tests_fuzz_recovery_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_look_sources = tests/fuzz_target.h tests/fuzz_look.c
tests_fuzz_look_SOURCES = $(fuzz_look_sources)
tests_fuzz_look_LDADD = liboffline.a libstorage.a libbase.a
tests_fuzz_look_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_answer_sources = tests/fuzz_target.h tests/fuzz_answer.c
tests_fuzz_answer_SOURCES = $(fuzz_answer_sources)
tests_fuzz_answer_LDADD = liblogbroker.la
tests_fuzz_answer_LDFLAGS = $(AM_LDFLAGS) -static -fsanitize=fuzzer
fuzz_directory_sources = tests/fuzz_target.h tests/fuzz_directory.c tests/fuzz_files.h tests/fuzz_files.c
tests_fuzz_directory_SOURCES = $(fuzz_directory_sources)
tests_fuzz_directory_LDADD = libstorage.a libbase.a
tests_fuzz_directory_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_report_sources = tests/fuzz_target.h tests/fuzz_report.c tests/packets.h tests/packets.c
tests_fuzz_report_SOURCES = $(fuzz_report_sources)
tests_fuzz_report_LDADD = libsupervisor.a libcommon.a libbase.a
tests_fuzz_report_LDFLAGS = $(AM_LDFLAGS) -fsanitize=fuzzer
fuzz_inbox_sources = tests/fuzz_target.h tests/fuzz_inbox.c tests/packets.h tests/packets.c worker/inbox.h worker/inbox.c
tests_fuzz_inbox_SOURCES = $(fuzz_inbox_sources)
tests_fuzz_inbox_LDADD = libcommon.a libbase.a
tests_fuzz_inbox_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=log_fatal -fsanitize=fuzzer

# The same without libFuzzer, on the files of tests/corpus.
check_PROGRAMS += tests/replay_request tests/replay_settings tests/replay_recovery tests/replay_look tests/replay_answer \
	tests/replay_directory tests/replay_report tests/replay_inbox
tests_replay_request_SOURCES = tests/replay.c $(fuzz_request_sources)
tests_replay_request_LDADD = libcommon.a
tests_replay_settings_SOURCES = tests/replay.c $(fuzz_settings_sources)
tests_replay_settings_LDADD = libsettings.a libcommon.a libbase.a $(INIH_LIBS)
tests_replay_recovery_SOURCES = tests/replay.c $(fuzz_recovery_sources)
tests_replay_recovery_LDADD = libstorage.a libbase.a
tests_replay_look_SOURCES = tests/replay.c $(fuzz_look_sources)
tests_replay_look_LDADD = liboffline.a libstorage.a libbase.a
tests_replay_answer_SOURCES = tests/replay.c $(fuzz_answer_sources)
tests_replay_answer_LDADD = liblogbroker.la
tests_replay_answer_LDFLAGS = $(AM_LDFLAGS) -static
tests_replay_directory_SOURCES = tests/replay.c $(fuzz_directory_sources)
tests_replay_directory_LDADD = libstorage.a libbase.a
tests_replay_report_SOURCES = tests/replay.c $(fuzz_report_sources)
tests_replay_report_LDADD = libsupervisor.a libcommon.a libbase.a
tests_replay_inbox_SOURCES = tests/replay.c $(fuzz_inbox_sources)
tests_replay_inbox_LDADD = libcommon.a libbase.a
tests_replay_inbox_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=log_fatal

# Measured by hand: see the usage in its source.
noinst_PROGRAMS = tests/bench tests/bench_start
tests_bench_SOURCES = tests/bench.c
tests_bench_LDADD = liblogbroker.la
tests_bench_LDFLAGS = $(AM_LDFLAGS) -static
tests_bench_start_SOURCES = tests/bench_start.c tests/wire.h tests/wire.c
tests_bench_start_LDADD = libstorage.a libbase.a

include $(top_srcdir)/tests/storage.am
include $(top_srcdir)/tests/service.am
include $(top_srcdir)/tests/reading.am
include $(top_srcdir)/tests/input.am
