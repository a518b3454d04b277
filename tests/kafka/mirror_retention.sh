#!/bin/bash
# Logs that do not start at offset 0.

# shellcheck source=tests/kafka/mirror_kit.sh
. "$(dirname "$0")/mirror_kit.sh"

# starts_at OFFSET: succeeds if all partitions start at this offset.
starts_at() {
	[ "$(logbroker topics t | awk 'NR > 1 { print $3 }' | sort -u)" = "$1" ]
}

# start_short_log [LAST_ACK]: each record fills a segment, and retention keeps only the last.
start_short_log() {
	start_both 1 segment_bytes=4KiB retention_bytes=4KiB retention_check_interval=20ms visibility=written flush_interval=off
	mock_topic t 1
	printf '%04000d\n' 0 1 2 | append 0
	printf '%04000d\n' 3 | logbroker produce t -a "${1:-forced}"
	await starts_at 3
}

# The second run finds the fillers again, as after a kill of Kafka.
fillers_are_deleted_and_records_are_kept() {
	start_short_log
	for _ in first second; do
		start_mirror t
		await_copy
		grep -q '1 records from offset 3 ' verb.err
		grep -qx start.0=3 mock.topics/t
		kill -TERM "$mirror"
		mirror_ends 0 'fillers deleted'
		: >mock.topics/t
		gives 7 fillers verify
	done
}

# The last record stays unflushed, so that the first run leaves only fillers.
a_fill_continues_after_a_kill_and_follows_retention() {
	start_short_log written
	start_mirror t
	await grep -q 'fillers deleted' mirror.err
	kill -KILL "$mirror"
	mirror_ends 137 '0 of 3 done, about' 2>/dev/null
	echo "$1" >mock.topics/t
	printf '%04000d\n' 4 5 | append 0
	await starts_at 5
	start_mirror t
	await_copy
	grep -qx start.0=5 mock.topics/t
}

# The mock cluster deletes nothing, like a Kafka node that was killed soon after the fill.
serve_starts_after_fillers_that_kafka_still_has() {
	start_short_log
	start_mirror t
	await_copy
	logbroker-kafka serve -F kafka.conf --read-only --listen 127.0.0.1:0 t 2>serve.err &
	await grep -qs '^ready:' serve.err
	logbroker consume -b "$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' serve.err)" t | cmp - <(printf '%04000d\n' 3)
}

# Retention would remove the filled partition's records next. An oversize record stops the mirror, and so shows the order.
a_filled_partition_is_copied_before_the_next_fill() {
	local partition
	start_both 2 segment_bytes=4KiB retention_bytes=4KiB retention_check_interval=20ms
	mock_topic t 2 max.message.bytes=1000
	for partition in 0 1; do
		{ printf '%04080d\n' 0 1; printf '%0900d\n%02000d\n' 2 3; } | append $partition
	done
	await starts_at 2
	mock delay 1 50
	gives 3 't/0: the record at offset 3 ' mirror
	[ "$(grep ^start mock.topics/t)" = start.0=2 ]
}

# verify has learnt the broker's start when it sends its first fetch to Kafka.
verify_follows_retention() {
	local verify
	start_both 1 segment_bytes=4KiB retention_bytes=4KiB retention_check_interval=20ms
	printf '%04000d\n' 0 | append 0
	mock_topic t 1
	put_in_kafka "$(printf %04000d 0)"
	mock fail 1 6 10000	# NOT_LEADER_FOR_PARTITION
	gives 7 '0 records from offset 1 are equal' verify -X debug=fetch &
	verify=$!
	await grep -qs 'Fetch topic t' verb.err
	printf '%04000d\n' 1 | append 0
	await starts_at 1
	mock heal 1
	wait $verify
}

# The mirror deletes the fillers after status has asked for Kafka's start, and before it reads the record there.
the_end_of_a_fill_does_not_end_the_wait_for_the_copy() {
	start_short_log
	put_in_kafka - - -
	mock fail 1 1	# OFFSET_OUT_OF_RANGE
	gives 7 'has just deleted offset 0' "$1"
}

a_foreign_record_among_the_fillers_is_not_deleted() {
	start_short_log written
	start_mirror t
	await grep -q 'fillers deleted' mirror.err
	kill -STOP "$mirror"
	put_in_kafka foreign
	printf '%04000d\n' 4 5 | append 0
	await starts_at 5
	kill -CONT "$mirror"
	mirror_ends 8 'another writer'
	[ "$(tail -n 1 mock.topics/t)" = start.0=3 ]
}

a_gap_stops_the_mirror_and_nothing_is_deleted() {
	start_short_log
	put_in_kafka - -
	echo "$1" >mock.topics/t
	gives 8 'offset 2, .* start to 3' mirror
	gives 8 'offset 2, .* start to 3' status
	[ "$(<mock.topics/t)" = "$1" ]
}

a_last_record_that_the_broker_removed_is_no_gap() {
	start_short_log
	put_in_kafka a b c
	start_mirror t
	await_copy
	grep -q 'no common record' mirror.err
}

records_that_kafka_removed_fail_only_verify() {
	start_both 1
	seq 3 | append 0
	mock_topic t 1 start.0=2
	put_in_kafka 1 2
	start_mirror t
	await grep -q 'no common record' mirror.err
	await has_no_lag
	gives 8 'Kafka starts at offset 2' verify
}

# The argument is a setting of the Kafka topic.
retention_in_kafka_needs_the_option() {
	local verb
	start_both 1
	seq 3 | append 0
	mock_topic t 1 "$1"
	for verb in verify status mirror; do
		gives 3 "$1.*--accept-retention" $verb
	done
	gives 7 'Kafka ends at offset 0' verify --accept-retention
	start_mirror --accept-retention t
	await gives 0 '3 records from offset 0 are equal' verify --accept-retention
	gives 3 "$1" verify
}

check_together retention_in_kafka_needs_the_option retention.ms=604800000
check_together retention_in_kafka_needs_the_option retention.bytes=1000000
check_together fillers_are_deleted_and_records_are_kept
check_together a_fill_continues_after_a_kill_and_follows_retention start.0=0	# killed before DeleteRecords
check_together a_fill_continues_after_a_kill_and_follows_retention start.0=2	# killed between two rounds
check_together serve_starts_after_fillers_that_kafka_still_has
check_together a_filled_partition_is_copied_before_the_next_fill
check_together verify_follows_retention
check_together the_end_of_a_fill_does_not_end_the_wait_for_the_copy status
check_together the_end_of_a_fill_does_not_end_the_wait_for_the_copy verify
check_together a_foreign_record_among_the_fillers_is_not_deleted
check_together a_gap_stops_the_mirror_and_nothing_is_deleted start.0=0
check_together a_gap_stops_the_mirror_and_nothing_is_deleted start.0=2	# Kafka's records have expired
check_together a_last_record_that_the_broker_removed_is_no_gap
check_together records_that_kafka_removed_fail_only_verify
finish_together
