#!/bin/bash
# With `workers = auto`, a topic lives in one worker, durable topics share one, and that worker has the threads of several.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

LOGBROKER_TEST_WORKERS=auto
supervisor=supervisor_on_fake_host

# The host has two processors and no limits, unless a check sets the variables of host_preload.c.
supervisor_on_fake_host() {
	BADSYNC_FILE=$PWD/badsync LD_PRELOAD="$build/tests/faults/host.so $build/tests/faults/badsync.so" \
	    ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 exec logsupervisor "$@"
}

# has_placement WORKERS PLACES: the broker has so many workers. PLACES has each pair of a topic and a worker once.
has_placement() {
	grep -q "^ready:.* workers=$1 " broker.err
	diff <(logbroker topics | awk 'NR > 1 { print $1 ":" $NF }' | sort -u | paste -s -d ' ') - <<<"$2"
}

one_topic_starts_one_worker() {
	HOST_PROCESSORS=3 start_broker
	has_placement 1 t:0
	grep -q '1 worker instead of 3: each topic lives in one worker' broker.err
	stop_broker
}

# Spread over eight processors, the four partitions would have workers 0 to 3.
a_script_may_restart_the_workers_of_spread_topics() {
	HOST_PROCESSORS=8 start_broker
	for worker in 1 2 3; do
		logbroker restart-worker $worker >restart.err 2>&1
		grep -q "worker $worker.*not needed" restart.err
		logbroker restart-worker -o json $worker >restart.err
		grep -q "\"worker\":$worker,.*not needed" restart.err
	done
	has_status 3 logbroker restart-worker 4 2>restart.err
	stop_broker
}

# durable_topics_share_a_worker PROCESSORS
durable_topics_share_a_worker() {
	HOST_PROCESSORS=$1 topics=$'clicks = 4\nclicks-dlq = 1\norders = 4' start_broker
	has_placement 1 'clicks-dlq:0 clicks:0 orders:0'
	grep -q "1 worker instead of $1: .*durable topics share one" broker.err
	stop_broker
}

large_written_topics_get_different_workers() {
	topics=$'clicks = 4\nclicks-dlq = 1\norders = 4\norders-dlq = 1\n[log]\nvisibility = written' start_broker
	has_placement 2 'clicks-dlq:0 clicks:0 orders-dlq:1 orders:1'
	stop_broker
}

# The new value applies at once: the append is acknowledged although the disk holds each flush.
a_reload_of_visibility_moves_no_topic() {
	topics=$'a = 2\nb = 2' start_broker
	printf '[topic b]\nvisibility = written\n' >>broker.ini
	logbroker reload --strict >reload.err 2>&1
	grep -q "all topics stay in their workers; a restart .* move 'b'" reload.err
	has_status 1 grep pending reload.err
	has_placement 1 'a:0 b:0'
	echo first | logbroker produce -a forced b/0
	let_disk hold
	echo second | logbroker produce -a written b/0
	let_disk work
	stop_broker
	topics=$'a = 2\nb = 2\n[topic b]\nvisibility = written' start_broker
	has_placement 2 'a:0 b:1'
	[ "$(logbroker consume b/0 | xargs)" = 'first second' ]
	stop_broker
}

# Records arrive during the old worker's last flush, so its replacement finds them acknowledged but unflushed.
a_reload_to_durable_keeps_unflushed_records_visible() {
	topics=$'t = 4\n[topic t]\nvisibility = written' start_broker
	logbroker bench produce --batch-records 1 --in-flight 1 --duration 10min t >bench.err 2>&1 &
	local producer=$!
	await test -s data/t-0/00000000000000000000.log
	for visibility in durable written durable written durable; do
		sed -i "s/^visibility = .*/visibility = $visibility/" broker.ini
		logbroker reload --strict >reload.err 2>&1
	done
	kill $producer
	wait $producer || :
	has_status 1 grep 'open again with less' broker.err
	stop_broker
}

a_topic_behind_a_link_is_advised_to_set_a_group() {
	mkdir data other_disk
	ln -s ../other_disk data/b-0
	topics=$'a = 1\nb = 1' start_broker
	has_placement 1 'a:0 b:0'
	grep -q "warning.*topic 'b' is behind a link or mount.*set group = 1 or higher in .topic b." broker.err
	stop_broker
	(supervisor_on_fake_host -t -f broker.ini) >check.err 2>&1
	[ "$(grep -c 'behind a link' check.err)" -eq 1 ]
	topics=$'a = 1\nb = 1\n[topic b]\ngroup = 1' start_broker
	has_placement 2 'a:0 b:1'
	has_status 1 grep 'behind a link' broker.err
	stop_broker
}

topics_that_are_all_behind_links_get_no_advice() {
	mkdir -p data other_disk/{a,b}-0
	ln -s "$PWD"/other_disk/* data
	topics=$'a = 1\nb = 1' start_broker
	has_status 1 grep 'behind a link' broker.err
	stop_broker
}

# a_change_of_workers_needs_a_restart BEFORE AFTER: two topics have two workers either way.
a_change_of_workers_needs_a_restart() {
	LOGBROKER_TEST_WORKERS=$1 topics=$'a = 2\nb = 2\n[topic b]\ngroup = 1' start_broker
	sed -i "s/^workers = .*/workers = $2/" broker.ini
	logbroker reload >reload.err 2>&1
	grep -q "workers: $1 -> $2 .*restart" reload.err
	logbroker status -o json | grep '"restart_pending":\[[^]]*workers' >/dev/null
	stop_broker
}

# sum_metric NAME
sum_metric() {
	curl -sS --noproxy '*' --unix-socket control.sock http://localhost/metrics |
	    awk -v name="logbroker_$1" '$1 == name { sum += $2; found = 1 } END { print sum; exit !found }'
}

# One of the two topics is not in the worker that gets the connection first.
a_connection_to_one_topic_moves_at_most_once() {
	local before=0 moves
	topics=$'a = 4\nb = 4\n[topic b]\ngroup = 1' start_broker
	for topic in a b; do
		logbroker bench produce --connections 1 --batch-records 1 --in-flight 1 -n 200 $topic >bench.err 2>&1
		[ "$(logbroker topics -o jsonl $topic | grep -c '"watermark":0,' || :)" -eq 0 ]
		moves=$(sum_metric connection_handoffs_total)
		[ "$moves" -le $((before + 1)) ]
		before=$moves
	done
	has_placement 2 'a:0 b:1'
	stop_broker
}

# One worker would need 163 descriptors.
a_low_descriptor_limit_spreads_the_topics() {
	ulimit -n 160
	topics='t = 64' start_broker
	has_placement 2 't:0 t:1'
	grep -q 'topics are spread over 2 workers, because the descriptor limit' broker.err
	stop_broker
}

a_group_gets_its_worker_on_one_processor() {
	HOST_PROCESSORS=1 topics=$'a = 2\nb = 2\n[topic b]\ngroup = 1' start_broker
	has_placement 2 'a:0 b:1'
	stop_broker
}

# a_reload_warns_if_a_restart_would_lack_descriptors [BROKER_KEYS]
a_reload_warns_if_a_restart_would_lack_descriptors() {
	ulimit -n 1024
	broker_keys=${1:-} start_broker
	echo 'fits = 600' >>broker.ini
	logbroker reload --strict >reload.err 2>&1
	has_status 1 grep 'would fail' reload.err
	echo 'too_many = 600' >>broker.ini
	has_status 3 logbroker reload --strict 2>reload.err
	grep -q 'do not restart yet' reload.err
	logbroker reload >reload.err 2>&1
	grep -q 'the descriptor limit of 1024 is too low.* the next start would fail' reload.err
	grep -q 'warning.* the next start would fail' broker.err
	stop_broker
}

# let_disk WORD: see badsync.c.
let_disk() {
	echo -n "$1" >badsync.next
	mv badsync.next badsync
}

holds_threads() {
	local held=(badsync.thread.*)
	[ ${#held[@]} -ge "$1" ]
}

# start_one_worker PARTITIONS: each partition gets a record. On one processor, any placement has one worker.
start_one_worker() {
	HOST_PROCESSORS=1 topics="t = $1"$'\n'${sections:-} start_broker
	seq "$1" | logbroker produce -a forced t
}

one_worker_runs_eight_cold_reads_at_once() {
	local readers=() reader
	start_one_worker 8
	let_disk 'hold reads'
	for partition in {0..7}; do
		logbroker consume --timeout off "t/$partition" >>records &
		readers+=($!)
	done
	await holds_threads 8
	let_disk work
	for reader in "${readers[@]}"; do
		wait "$reader"
	done
	sort records | cmp - <(seq 8)
	stop_broker
}

one_worker_runs_twelve_periodic_flushes_at_once() {
	sections=$'[log]\nvisibility = written\nflush_interval = 10ms' start_one_worker 12
	let_disk hold
	seq 12 | logbroker produce -a written t
	await holds_threads 12
	let_disk work
	stop_broker
}

count_threads() {
	local children process threads=()
	read -ra children <"/proc/$broker/task/$broker/children" || :
	for process in "$broker" "${children[@]}"; do
		threads+=("/proc/$process/task"/*)
	done
	echo ${#threads[@]}
}

# A real limit would not bind root, and would count a user's other processes. So the check counts the threads, which stay after
# the load. The gateway needs one more. A replacement needs its loop, and up to eight threads to open the logs.
threads_leave_room_in_a_limit_of_32_processes() {
	local producer
	HOST_PROCESSES=32 sections=$'[log]\nvisibility = written' start_one_worker 32
	let_disk hold
	seq 32 | logbroker produce --timeout off -a forced t &
	producer=$!
	await holds_threads 12
	await has_records 64
	let_disk work
	wait $producer
	[ $(($(count_threads) + 1 + 9)) -le 32 ]
	stop_broker
}

has_records() {
	[ "$(logbroker topics | awk '{ sum += $4 } END { print sum }')" -eq "$1" ]
}

check one_topic_starts_one_worker
check a_script_may_restart_the_workers_of_spread_topics
check durable_topics_share_a_worker 2
check durable_topics_share_a_worker 8
check large_written_topics_get_different_workers
check a_reload_of_visibility_moves_no_topic
check a_reload_to_durable_keeps_unflushed_records_visible
check a_topic_behind_a_link_is_advised_to_set_a_group
check topics_that_are_all_behind_links_get_no_advice
check a_change_of_workers_needs_a_restart auto 2
check a_change_of_workers_needs_a_restart 2 auto
check a_connection_to_one_topic_moves_at_most_once
check a_low_descriptor_limit_spreads_the_topics
check a_group_gets_its_worker_on_one_processor
check a_reload_warns_if_a_restart_would_lack_descriptors
check a_reload_warns_if_a_restart_would_lack_descriptors 'max_connections = 4'
check one_worker_runs_eight_cold_reads_at_once
check one_worker_runs_twelve_periodic_flushes_at_once
check threads_leave_room_in_a_limit_of_32_processes
finish
