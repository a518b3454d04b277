# The verbs of logbroker, apart from the backups, and logbroker-journal.
slow_suites += %D%/test_tool
suites += %D%/test_offline %D%/test_tool_broker %D%/test_quickfile %D%/test_read_times %D%/test_read_dated \
	%D%/test_tool_listing %D%/test_read_slow %D%/test_tool_expect %D%/test_round_trips
test_scripts += %D%/completion.sh %D%/default_control.sh %D%/start_places.sh %D%/tool_unattended.sh %D%/tool_messages.sh \
	%D%/tool_values.sh %D%/bench_verb.sh %D%/checkpoint_files.sh %D%/read_waiting.sh %D%/read_exec.sh %D%/read_batches.sh \
	%D%/read_other_log.sh %D%/read_pipe.sh %D%/expect.sh %D%/sinks.sh %D%/rotation.sh %D%/typos.sh %D%/input.sh %D%/reports.sh \
	%D%/drop_damaged.sh %D%/topic_times.sh %D%/seek.sh %D%/linger.sh %D%/pipeline.sh %D%/readers.sh %D%/shipper.sh \
	%D%/packet_loss.sh
EXTRA_DIST += %D%/readers.py %D%/without_zstd.sh %D%/shipper/journalctl
