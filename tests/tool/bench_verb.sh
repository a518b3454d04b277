#!/bin/bash
# logbroker bench against a real broker. No check depends on the machine's speed.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

bench() {
	logbroker bench -o json "$@" >out
}

# field KEY...: prints these values of the last result, one on each line.
field() {
	local key
	for key; do
		sed "s/.*\"$key\":\\([^,]*\\).*/\\1/" out | tr -d '"}'
	done
}

# is_true CONDITION: in awk's notation, which has fractions.
is_true() {
	awk "BEGIN { exit !($1) }" || { echo "false: $1" >&2 && false; }
}

# ends [TOPIC]: prints the end offset of each partition, on one line.
ends() {
	logbroker topics "$@" | awk 'NR > 1 { print $4 }' | xargs
}

# has_more_records_than COUNT
has_more_records_than() {
	[ "$(ends t)" -gt "$1" ]
}

# refused STATUS TEXT ARGUMENT...
refused() {
	has_status "$1" logbroker bench "${@:3}" 2>bench.err
	grep -q -e "$2" bench.err
}

produce_writes_what_it_counts_and_only_where_it_is_asked_to() {
	start
	bench produce -n 35 --batch-records 10 --record-size 3 t2
	said 'they stay in the topic'
	field records bytes complete
	ends
	printed 35 105 true '0 20 15'
	bench produce -n 100 --batch-records 1 --connections 20 -a forced -p 1 t2
	ends
	logbroker tail -n 1 t2/0
	printed '0 20 115' abc
	bench produce -n 2 --record-size 1MiB -a none t
	field bytes batch_records
	ends t
	printed 2097152 1 2
}

a_run_ends_after_its_duration() {
	start
	bench produce --duration 20ms --batch-records 1 t
	is_true "$(field records) == $(ends t) && $(field seconds) >= 0.02"
	echo a | logbroker produce t
	bench fetch --duration 20ms t
	is_true "$(field seconds) >= 0.02"
}

fetch_repeats_the_log_and_prints_a_histogram() {
	start
	echo abc | logbroker produce -p 1 t2
	bench fetch -n 9 --connections 2 t2
	field records bytes
	printed 9 27
	echo a | logbroker produce -p 0 t2
	bench fetch -n 4 -p 0 t2
	field bytes
	ends
	printed 4 '0 1 1'
	logbroker bench fetch -n 1 -p 0 t2 | grep -c -e '^total  *1 record,' -e ' p99.9 ' -e ' 1 100.0% |#'
	printed 3
}

a_rate_holds_for_all_connections_together() {
	start
	bench e2e --rate 500 -n 25 --connections 3 --batch-records 2 --record-size 10 t2
	field records unsent_records foreign_records
	printed 25 0 0
	is_true "$(field seconds) >= 0.05"
}

# If latency counted from the time of sending, the latencies could not add up to more than the run.
latency_counts_from_the_scheduled_time() {
	local mode
	start
	for mode in produce e2e; do
		bench $mode --rate 1000000000 -n 1000 --in-flight 1 t
		is_true "$(field p90_ms) > 12 * $(field seconds) && $(field max_ms) < 1000 * $(field seconds) + 1"
	done
}

# notes NOTE|none ARGUMENT...
notes() {
	logbroker bench "${@:2}" >out 2>bench.err
	grep -o -e repeatedly -e 'connections 2' -e visibility bench.err || echo none
	printed "$1"
}

figures_that_are_easy_to_misread_get_a_note() {
	start
	notes none produce -n 20 -a forced t
	notes none fetch -n 20 t
	notes repeatedly fetch -n 21 t
	LOGBROKER_TEST_WORKERS=2 restart
	notes none produce -n 2 t2
	notes 'connections 2' produce -n 2 --connections 1 t2
	notes none e2e -n 1 t
	notes visibility e2e -n 1 -a forced t
}

# describe_ack ARGUMENT...: prints the level in JSON, its line in the text, and a notice.
describe_ack() {
	bench -n 300 "$@" 2>bench.err
	field ack
	logbroker bench -n 1 "$@" | sed -n 's/^ack  *//p'
	grep -o 'also waits' bench.err || :
}

the_result_says_what_the_acknowledgement_meant() {
	local forced='forced: the broker answered after the flush' written='written: the broker answered before the flush'
	start 'visibility = written' 'flush_interval = off' '[topic t2]' 'visibility = durable'
	describe_ack produce t2
	printed forced "$forced"
	describe_ack e2e --rate 10000 t2
	printed forced "$forced"
	describe_ack produce -a written -p 1 t2
	printed forced "$forced" 'also waits'
	describe_ack produce -a none t2
	printed none 'none: the broker did not answer'
	describe_ack produce t
	printed written "$written"
	describe_ack produce -a written t
	printed written "$written"
	describe_ack produce -a forced t
	printed forced "$forced"
}

a_few_kilobytes_are_not_rounded_to_zero() {
	start
	logbroker bench produce -n 20 t | grep -o '[0-9.]* MB in'
	printed '0.002 MB in'
}

a_rate_that_is_not_reached_is_reported() {
	start
	bench produce --rate 1000000000 --duration 10ms t
	said 'the rate was not reached'
	[ $(($(field unsent_records) + $(ends t))) -eq 10000000 ]
}

run_overlaps() {
	bench e2e -n 30 t 2>bench.err && grep -q 'from other producers' bench.err
}

e2e_ignores_another_run_and_a_signal_prints_the_result() {
	start
	logbroker bench e2e --rate 100 --duration 1h -o json t >first &
	await has_more_records_than 0
	await run_overlaps
	field records
	printed 30
	kill -INT $!
	has_status 7 wait $!
	said interrupted
	mv first out
	field complete
	printed false
}

a_broker_that_goes_away_ends_the_run_with_a_result() {
	local mode end
	for mode in produce e2e; do
		start
		end=$(ends t)
		logbroker bench -o json $mode --rate 100 --duration 1h t >out &
		await has_more_records_than "$end"
		stop
		has_status 7 wait $!
		field complete
		printed false
		refused 4 'cannot connect' $mode t
	done
}

a_run_that_cannot_work_is_refused_before_it_writes() {
	start
	refused 3 'unknown topic' produce nope
	refused 3 'no partition 2' e2e -p 2 t2
	refused 3 'records of up to' produce --record-size 8388600 t
	refused 2 'no records to fetch' fetch t
	refused 2 'produce, fetch or e2e' read t
	refused 2 'for produce and e2e' fetch -a written t
	refused 2 'at least 10' e2e --record-size 9 t
	refused 2 'per second' produce --rate 0 t
	refused 2 '8 MiB' produce --batch-records 100000 t
	refused 2 '1 GiB' produce --record-size 1M --connections 2000 t
	ulimit -n 64
	refused 2 'open files' produce --connections 100 t
	ends
	printed '0 0 0'
}

check produce_writes_what_it_counts_and_only_where_it_is_asked_to
check a_run_ends_after_its_duration
check fetch_repeats_the_log_and_prints_a_histogram
check a_rate_holds_for_all_connections_together
check latency_counts_from_the_scheduled_time
check figures_that_are_easy_to_misread_get_a_note
check the_result_says_what_the_acknowledgement_meant
check a_few_kilobytes_are_not_rounded_to_zero
check a_rate_that_is_not_reached_is_reported
check e2e_ignores_another_run_and_a_signal_prints_the_result
check a_broker_that_goes_away_ends_the_run_with_a_result
check a_run_that_cannot_work_is_refused_before_it_writes
finish
