#!/bin/bash
# The tool's --linger for readers. A linger of an hour shows what never waits for it.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# No check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

topics='t = 1'
broker_keys='max_fetch_wait = 1h'

produce_singly() {
	for record; do
		echo "$record" | logbroker produce t
	done
}

# start_reader VERB OPTION...: returns after the batch "a". Each batch becomes a line of batches.err.
start_reader() {
	start_broker
	produce_singly a
	logbroker "$@" --exec-batch xargs t >batches.err 2>reader.err &
	reader=$!
	await grep -qs a batches.err
}

reader_ends_with() {
	await test ! -e "/proc/$reader"
	has_status "$1" wait "$reader"
}

# Each record takes 9 bytes.
records_gather_until_they_fill_a_request() {
	start_reader "$@" --linger 1h --max-bytes 27
	produce_singly b c d
	await grep -q d batches.err
	[ "$(<batches.err)" = $'a\nb c d' ]
}

a_record_larger_than_a_request_does_not_wait() {
	start_reader tail -f --linger 1h --max-bytes 1
	produce_singly larger
	await grep -q larger batches.err
}

a_backlog_in_small_segments_does_not_wait() {
	topics=$'t = 1\n[log]\nsegment_bytes = 4KiB' start_broker
	seq -f %01000g 30 | tee sent | logbroker produce --batch-records 1 t
	timeout 120 logbroker follow --from earliest -n 30 --linger 1h t | cmp - sent
}

a_linger_above_the_timeout_is_no_outage() {
	start_reader follow --from earliest -n 2 --timeout 5s --linger 8s
	produce_singly b
	reader_ends_with 0
	{ grep -v 'no answer yet' reader.err || :; } | diff /dev/null -
}

the_broker_caps_the_linger() {
	broker_keys='max_fetch_wait = 500ms' start_reader follow --from earliest -n 2 --linger 1h
	produce_singly b
	reader_ends_with 0
}

a_frozen_broker_is_noticed() {
	start_reader tail -f --timeout 5s --linger 1s
	signal_broker STOP
	reader_ends_with 5
	kill_broker
}

a_signal_does_not_wait_and_loses_nothing() {
	start_reader follow --since 1h --checkpoint position --linger 1h
	produce_singly b
	kill "$reader"
	reader_ends_with 0
	[ "$(logbroker consume --allow-pipe --checkpoint position t)" = b ]
}

until_does_not_wait() {
	start_reader follow --from earliest --until +2s --linger 1h
	reader_ends_with 0
}

a_stop_of_the_broker_does_not_wait() {
	start_reader tail -f --linger 1h
	produce_singly b
	stop_broker
	start_broker
	await grep -q b batches.err
}

a_small_bare_number_gets_a_hint() {
	start_reader tail -f --linger 5
	grep -q 'for seconds, write 5s' reader.err
}

a_wrong_time_is_named() {
	has_status 2 logbroker follow -b unix:"$PWD"/none --linger "$1" t 2>reader.err
	grep -qF -e "--linger '$1': must be a time" reader.err
}

echo "Running suite(s): linger"
check records_gather_until_they_fill_a_request follow --from earliest
check records_gather_until_they_fill_a_request tail -f
check a_record_larger_than_a_request_does_not_wait
check a_backlog_in_small_segments_does_not_wait
check a_linger_above_the_timeout_is_no_outage
check the_broker_caps_the_linger
check a_frozen_broker_is_noticed
check a_signal_does_not_wait_and_loses_nothing
check until_does_not_wait
check a_stop_of_the_broker_does_not_wait
check a_small_bare_number_gets_a_hint
for time in -1s 5x '' 7d; do
	check a_wrong_time_is_named "$time"
done
finish
