#!/bin/bash
# The mirror with Kafka's topic settings, size limit and DeleteRecords.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

retention=('segment_bytes = 64KiB' 'retention_bytes = 1MiB' 'retention_check_interval = 10ms')

mirror_all() {
	start_mirror
	await_mirror
	stop_process "$mirror"
}

# Restarts the broker without retention, so that the log start no longer moves.
end_retention() {
	stop_broker
	topics=$(grep -v ^retention <<<"$topics")
	start_broker
}

a_missing_topic_is_created_and_gets_binary_records() {
	local size
	new_topic 3
	start_broker
	for size in 1 127 128 65536 8000000; do
		head -c $size /dev/urandom | logbroker produce --framing none -p 2 "$topic"
	done
	mirror_all
	[ "$(run_kcat -L -J -t "$topic" | jq '.topics[0].partitions | length')" -eq 3 ]
	logbroker consume --framing len32 "$topic/2" >expected
	read_kafka -p 2 -o beginning -f %R%s | cmp - expected
	stop_broker
}

# The node's defaults refuse old timestamps, and flush nothing.
a_created_topic_takes_old_records_and_ack_forced() {
	new_topic 1
	start_broker_three_days_ago
	seq 10 | logbroker produce -a forced "$topic"
	mirror_all
	stop_broker
	start_serve serve -f broker.ini
	seq 11 20 | logbroker produce -b "$serve_address" -a forced "$topic"
	read_kafka -o beginning | cmp - <(seq 20)
	stop_process "$serve"
}

# an_unfit_topic_is_refused WORD PARTITIONS [KEY=VALUE]
an_unfit_topic_is_refused() {
	new_topic 2
	kafka_topic "$topic" "${@:2}"
	start_broker
	seq 10 | logbroker produce -a forced "$topic"
	fails run_verb mirror
	grep -q "$1" failure.err
	[ "$(kafka_end 0)" -eq 0 ]
	stop_broker
}

an_oversize_record_stops_the_mirror_until_the_limit_is_raised() {
	new_topic 1
	kafka_topic "$topic" 1 retention.ms=-1
	start_broker
	{ seq 1000; printf '%02000000d\n' 0; seq 100000; } | logbroker produce -a forced "$topic"
	fails run_verb mirror
	grep -qF max.message.bytes failure.err
	[ "$(kafka_end 0)" -eq 1000 ]
	set_in_kafka max.message.bytes=3000000
	mirror_all
	compare_with_kcat
	stop_broker
}

small_records_pass_a_low_size_limit() {
	new_topic 1
	kafka_topic "$topic" 1 retention.ms=-1 max.message.bytes=20000
	start_broker
	seq 100000 | logbroker produce -a forced "$topic"
	mirror_all
	compare_with_kcat
	stop_broker
}

a_log_that_starts_at_millions_keeps_its_offsets_after_a_killed_fill() {
	local start filled
	new_topic 1 "${retention[@]}"
	start_broker
	seq 5200000 | logbroker produce -a forced "$topic"
	await source_starts_after 5000000
	end_retention
	start=$(source_offset 0 start)
	start_mirror
	await_while "$mirror" kafka_reaches 0 2000001
	kill_process "$mirror"
	filled=$(kafka_end 0)
	[ "$filled" -lt "$start" ]
	# Each round leaves its last filler.
	[[ $(run_kcat -Q -t "$topic:0:-2") == *999999 ]]
	grep -qw "$start" mirror.err
	SECONDS=0
	mirror_all
	echo "kafka: fill to offset $start, killed at $filled; the rest took $SECONDS s"
	compare_with_kcat
	run_verb verify >verify.err
	stop_broker
}

a_gap_from_retention_stops_the_mirror_with_both_offsets() {
	new_topic 1 "${retention[@]}"
	start_broker
	seq 1234 | logbroker produce "$topic"
	mirror_all
	seq 300000 | logbroker produce -a forced "$topic"
	await source_starts_after 1234
	end_retention
	fails run_verb mirror
	grep -w 1234 failure.err | grep -qw "$(source_offset 0 start)"
	[ "$(kafka_end 0)" -eq 1234 ]
	stop_broker
}

a_different_record_fails_mirror_and_verify() {
	local verb
	new_topic 1
	start_broker
	seq 1234 | logbroker produce "$topic"
	mirror_all
	echo ours | logbroker produce -a forced "$topic"
	echo Ours | run_kcat -P -t "$topic" -p 0
	for verb in mirror verify; do
		fails run_verb $verb
		grep -qw 1234 failure.err
	done
	stop_broker
}

kafka_prefer_fast_start
start_shared_node log.message.timestamp.before.max.ms=3600000
check a_missing_topic_is_created_and_gets_binary_records
check a_created_topic_takes_old_records_and_ack_forced
check an_unfit_topic_is_refused compact 2 cleanup.policy=compact
check an_unfit_topic_is_refused retention.ms=604800000 2
check an_unfit_topic_is_refused partitions 3
check an_oversize_record_stops_the_mirror_until_the_limit_is_raised
check small_records_pass_a_low_size_limit
check a_log_that_starts_at_millions_keeps_its_offsets_after_a_killed_fill
check a_gap_from_retention_stops_the_mirror_with_both_offsets
check a_different_record_fails_mirror_and_verify
finish
