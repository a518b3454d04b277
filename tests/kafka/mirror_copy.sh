#!/bin/bash
# The mirror copies each flushed record once, across kills and outages.

# shellcheck source=tests/kafka/mirror_kit.sh
. "$(dirname "$0")/mirror_kit.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

# On a busy machine, a short timeout can end the start.
starts_with_timeout() {
	start_mirror --timeout "$@" t
	await grep -qE 'mirroring| error ' mirror.err && grep -q mirroring mirror.err
}

a_killed_mirror_continues_at_kafkas_end() {
	start_both 3 "record_format=$1"
	seq 3000 | append 0
	{ echo small; printf '%01500000d\n' 1; } | append 2
	start_mirror t
	await_copy
	kill -KILL "$mirror"
	mirror_ends 137 "created Kafka topic 't'" 2>/dev/null
	seq 10 | append 0
	start_mirror t
	await_copy
	grep -q 't/0: 3010 records from offset 0 ' verb.err
	kill -TERM "$mirror"
	mirror_ends 0 mirroring
}

an_unflushed_tail_is_reported_and_not_copied() {
	start_both 1 visibility=written flush_interval=off
	seq 3 | append 0
	echo 4 | logbroker produce t -a written >produce.err 2>&1
	await starts_with_timeout 2s
	await grep -q 'set flush_interval' mirror.err
	await gives 7 ' 4  *3  *3  *1$' status
	gives 7 'flushed up to 3' verify
	echo 5 | append 0
	await_copy
}

an_absent_broker_is_reported_once() {
	start_both 1
	seq 3 | append 0
	start_mirror t
	await_copy
	kill_broker
	await grep -q waiting: mirror.err
	gives 4 connect status
	start_broker
	seq 3 | append 0
	await_copy
	[ "$(grep -c waiting: mirror.err)" -eq 1 ]
}

a_stop_waits_for_kafka_and_reports_undelivered_records() {
	start_both 1
	echo 1 | append 0
	await starts_with_timeout 1s
	await_copy
	mock down 1
	seq 3 | append 0
	await grep -q 'does not acknowledge' mirror.err
	kill -TERM "$mirror"
	mirror_ends 7 'has not acknowledged'
	grep -q 'stopping: waiting up to 1 s' mirror.err
}

a_rejected_first_batch_is_not_overtaken() {
	start_both 1
	seq 50 | append 0
	mock fail 0 19	# NOT_ENOUGH_REPLICAS
	await starts_with_timeout 2s -X batch.num.messages=2
	await_copy
}

has_sent_requests() {
	[ "$(grep -c 'Sent ProduceRequest' mirror.err)" -ge "$1" ]
}

# The mock cluster recognises no repeated batch, like a Kafka that has expired the producer.
lose_an_answer() {
	start_both 1
	echo 1 | append 0
	start_mirror -X debug=protocol t
	await_copy
	mock delay 1 600000
	seq 2 50 | append 0
	await has_sent_requests 2
	mock down 1
	mock delay 1 0
}

a_batch_without_an_answer_is_stored_once() {
	lose_an_answer
	mock up 1
	seq 51 60 | append 0
	await_copy
	grep -q ' 60 records' verb.err
	kill -TERM "$mirror"
	mirror_ends 0 mirroring
}

a_stop_delivers_a_batch_that_was_lost() {
	start_both 1
	echo 1 | append 0
	mock fail 0 -195	# disconnects
	start_mirror t
	await grep -q 'looking up' mirror.err
	kill -TERM "$mirror"
	mirror_ends 0 mirroring
	gives 0 ' 1 records' verify
}

a_closed_partition_delays_no_other_and_has_no_lag_0() {
	start_both 2
	seq 3 | append 0
	seq 3 | append 1
	stop_broker
	rm data/t-0/*.log
	start_broker
	start_mirror t
	await grep -q 't/0: .* closed' mirror.err
	await gives 3 't/1: 3 records' verify
	gives 3 ' -$' status
}

timestamps_are_those_of_the_append_and_never_earlier() {
	local before after stamp
	command -v kcat >/dev/null || { skip 'no kcat' "${FUNCNAME[0]}"; return; }
	start_both 1
	before=$(($(date +%s%N) / 1000000))
	echo 1 | append 0
	after=$(($(date +%s%N) / 1000000))
	sleep 1.5	# with the mirror's start, this exceeds the tolerance
	start_mirror t
	await_copy
	stamp=$(kcat -q -F kafka.conf -C -t t -c 1 -f %T 2>kcat.err)
	[ "$stamp" -ge "$before" ]
	[ "$stamp" -le $((after + 2200)) ]
}

# append_aged SECONDS: sets the broker's clock back, and writes that number.
append_aged() {
	shift_clock $((-$1))
	echo "$1" | append 0
}

# Prints the copy's records with their times.
consume_copy() {
	logbroker-kafka serve -F kafka.conf --read-only --listen 127.0.0.1:0 t 2>serve.err &
	await grep -qs '^ready:' serve.err
	logbroker consume --times -b "$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' serve.err)" t
}

# One batch is lost, so the mirror goes back and dates it again.
old_records_keep_their_times() {
	local age
	shift_clock $((-30 * 86400))
	start_both 1
	for ((age = 30 * 86400; age > 30 * 86400 - 18 * 600; age -= 600)); do
		append_aged $age
	done
	logbroker consume --times t >before
	[ "$(cut -f 1 before | sort -u | wc -l)" -eq 18 ]
	mock fail 0 0
	mock fail 0 -195	# disconnects
	start_mirror t
	await_copy
	grep -q 'looking up' mirror.err
	consume_copy >after
	diff before after
}

# A rebuilt index has only its segment's modification time, which is today here. Kafka's search would stop at such a timestamp,
# so a period would lose the later records. Each record fills a segment.
an_undated_record_is_no_newer_than_the_next_dated_one() {
	local days
	shift_clock $((-30 * 86400))
	start_both 1 segment_bytes=4KiB
	for days in 30 29 28 27 26 25; do
		append_aged "$(printf %4000d $((days * 86400)))"
	done
	logbroker consume --times t | cut -f 1 >before
	stop_broker
	find data -name '*0[125].index' -delete
	supervisor='' start_broker
	start_mirror t
	await_copy
	consume_copy >after
	cut -f 1 after | sort -c
	diff <(sed -n '1p; 4,5p' before) <(cut -f 1 after | sed -n '1p; 4,5p')
	[[ $(sed -n 3p before) < $(cut -f 1 after | sed -n 2p) && $(sed -n 6p before) < $(cut -f 1 after | sed -n 6p) ]]
}

check_together old_records_keep_their_times
check_together an_undated_record_is_no_newer_than_the_next_dated_one
check_together a_killed_mirror_continues_at_kafkas_end crc32c
check_together a_killed_mirror_continues_at_kafkas_end plain
check_together an_unflushed_tail_is_reported_and_not_copied
check_together an_absent_broker_is_reported_once
check_together a_stop_waits_for_kafka_and_reports_undelivered_records
check_together a_rejected_first_batch_is_not_overtaken
check_together a_batch_without_an_answer_is_stored_once
check_together a_stop_delivers_a_batch_that_was_lost
check_together a_closed_partition_delays_no_other_and_has_no_lag_0
check_together timestamps_are_those_of_the_append_and_never_earlier
finish_together
