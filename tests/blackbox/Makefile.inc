# Tests of the built programs. The slowest start first.
slow_suites += \
	%D%/test_stall %D%/test_handover %D%/test_supervisor %D%/test_retention_broker %D%/test_tool %D%/test_bugs \
	%D%/test_examples %D%/test_protocol %D%/test_replace %D%/test_service %D%/test_scenarios %D%/test_campaigns \
	%D%/test_supervisor_connections %D%/test_supervisor_replacements %D%/test_supervisor_rules
suites += \
	%D%/test_lib_misfortune %D%/test_lib_producer %D%/test_offline %D%/test_lib_subscription %D%/test_lib_follow \
	%D%/test_lib_texts %D%/test_lib_producer_broker %D%/test_lib_growth %D%/test_tool_broker %D%/test_operate \
	%D%/test_processes %D%/test_quickfile %D%/test_limits %D%/test_cold %D%/test_conformance \
	%D%/test_lib_broker %D%/test_closing %D%/test_lib_riding %D%/test_starts %D%/test_attacks %D%/test_regressions \
	%D%/test_visibility %D%/test_journal_life %D%/test_manual %D%/test_read_times %D%/test_read_dated \
	%D%/test_lib_threaded %D%/test_ini_spelling %D%/test_tool_listing %D%/test_read_slow %D%/test_warnings \
	%D%/test_data_dir %D%/test_abort %D%/test_manifest_files %D%/test_start_errors %D%/test_sandbox \
	%D%/test_pending %D%/test_shortage %D%/test_start_lines %D%/test_steps_broker %D%/test_rest %D%/test_expect
supervised_sources = %D%/supervised.h %D%/supervised.c
%C%_test_supervisor_SOURCES = %D%/test_supervisor.c $(supervised_sources)
%C%_test_supervisor_connections_SOURCES = %D%/test_supervisor_connections.c $(supervised_sources)
%C%_test_supervisor_replacements_SOURCES = %D%/test_supervisor_replacements.c $(supervised_sources)
%C%_test_supervisor_rules_SOURCES = %D%/test_supervisor_rules.c $(supervised_sources)
%C%_test_lib_producer_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_subscription_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_misfortune_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_threaded_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_riding_LDFLAGS = $(libclock_ldflags)
%C%_test_lib_follow_SOURCES = %D%/test_lib_follow.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_lib_producer_broker_SOURCES = %D%/test_lib_producer_broker.c tests/kit/allocations.h tests/kit/allocations.c
%C%_test_lib_misfortune_SOURCES = %D%/test_lib_misfortune.c tests/kit/allocations.h tests/kit/allocations.c
suites += %D%/test_lib_memory %D%/test_live %D%/test_backup_age %D%/test_lib_wide
%C%_test_lib_wide_LDFLAGS = $(AM_LDFLAGS) -Wl,--wrap=lb_reader_trouble

test_scripts += %D%/dev.sh %D%/completion.sh %D%/version.sh %D%/quiet.sh %D%/default_control.sh %D%/start_places.sh

suites += %D%/test_tool_expect
test_scripts += %D%/tool_unattended.sh %D%/tool_messages.sh %D%/tool_values.sh %D%/bench_verb.sh %D%/checkpoint_files.sh
test_scripts += %D%/read_waiting.sh %D%/read_exec.sh %D%/read_batches.sh %D%/read_other_log.sh %D%/read_pipe.sh
test_scripts += %D%/expect.sh %D%/sinks.sh %D%/rotation.sh %D%/typos.sh %D%/input.sh %D%/parents.sh %D%/lowered.sh
test_scripts += %D%/medium.sh
test_scripts += %D%/reports.sh
test_scripts += %D%/other_release.sh
suites += %D%/test_round_trips %D%/test_unordered
test_scripts += %D%/writers.sh %D%/salvage.sh %D%/drop_damaged.sh %D%/topic_times.sh %D%/placement.sh %D%/seek.sh
test_scripts += %D%/crash_repair.sh %D%/missing_log.sh %D%/moved_log.sh
suites += %D%/test_access %D%/test_access_clients %D%/test_gateway_life %D%/test_clients
test_scripts += %D%/backup.sh %D%/backup_repair.sh %D%/backup_system.sh %D%/restore.sh %D%/trim.sh
EXTRA_DIST += %D%/backup_kit.sh

suites += %D%/test_replace_idle %D%/test_retention_turns %D%/test_trim %D%/test_slow_clients %D%/test_counter

test_helpers += %D%/conformance %D%/fake_worker
%C%_conformance_LDADD = liblogbroker.la
%C%_fake_worker_LDADD = libcommon.a

test_scripts += %D%/inherited.sh %D%/aborted.sh

suites += %D%/test_lib_linger
%C%_test_lib_linger_LDFLAGS = $(libclock_ldflags)
test_scripts += %D%/linger.sh

suites += %D%/test_answer_order %D%/test_lib_ahead
%C%_test_lib_ahead_LDFLAGS = $(libclock_ldflags) -Wl,--wrap=lb_connection_round_trip_ns

test_scripts += %D%/pipeline.sh %D%/readers.sh
EXTRA_DIST += %D%/readers.py
EXTRA_DIST += %D%/compat.sh %D%/compat_libraries.py %D%/compat_manual.py %D%/narrow.sh %D%/without_zstd.sh

test_scripts += %D%/shipper.sh %D%/examples.sh %D%/packet_loss.sh %D%/container.sh
EXTRA_DIST += %D%/shipper/journalctl
