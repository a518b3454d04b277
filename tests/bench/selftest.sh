#!/bin/bash
# Checks the arithmetic and the refusals of make bench and make bench-peers, without measuring. Runs in the build directory.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$here/../kit/shell.sh"

# a_line_has_median_range_ratio_and_verdict GOAL VERDICT
a_line_has_median_range_ratio_and_verdict() {
	# shellcheck source=tests/bench/method.sh
	BENCH_ROUNDS=3 . "$here/method.sh"
	printf '%s\n' '1 n '{50,40,10} '2 n '{1000,90,200} '2 other 7' >samples
	figure n ms 10
	[ "$(show 2 label 1 "$1" | xargs)" = "label 20.0 ms 9.00-100 5.00 $1 $2" ]
}

# a_run_is_refused MESSAGE VARIABLE=VALUE...
a_run_is_refused() {
	local status=0
	env -C "$build" "${@:2}" "$here/goals.sh" >bench.err 2>&1 || status=$?
	[ $status -eq 1 ]
	grep -q "$1" bench.err
}

# goals.sh sources these files, so a second function of the same name would replace the first.
the_rows_define_each_function_once() {
	local files
	mapfile -t files < <(sed -n 's|^# shellcheck source=tests/||p' "$here"/{goals,broker,loader,method}.sh | sort -u)
	env -C "$here/.." grep -ho '^[a-z_0-9]*()' bench/goals.sh "${files[@]}" | sort | uniq -d | diff /dev/null -
}

# hide_program NAME: PATH gets links to all other programs of each directory that has it.
hide_program() {
	local found links
	while found=$(type -P "$1"); do
		links=$(mktemp -d "$PWD/path-XXXXXX")
		ln -s "${found%/*}"/* "$links"
		rm "$links/$1"
		PATH=$(tr : '\n' <<<"$PATH" | grep -vxF -e "${found%/*}" -e "${found%/*}/" | paste -sd :):$links
	done
}

the_delivery_row_is_skipped_without_redis() {
	hide_program redis-server
	env -C "$build" BENCH_ROWS=delivery "BENCH_DIR=$PWD" "$here/goals.sh" >bench.err 2>&1
	grep -q '^delivery: skipped, .* install redis-server$' bench.err
}

# a_delivery_sends_each_record_that_is_due PROGRAM ARGUMENT...: the argument PORT stands for the broker's port.
a_delivery_sends_each_record_that_is_due() {
	local arguments=("${@:2}")
	address=127.0.0.1:0 topics='t = 1' start_broker
	"$build/tests/bench/$1" "${arguments[@]/PORT/${LOGBROKER_ADDR##*:}}" >figures
	[ "$(logbroker consume t | wc -l)" -eq 20 ]
	stop_broker
	[ "$(grep -cE '^(ack|delivery)_ns [1-9]' figures)" -eq 2 ]
}

# The rows also need no Kafka, so they download nothing to the cache.
the_http_rows_are_skipped_without_their_peer() {
	hide_program durable-streams-server
	env -C "$build" BENCH_ROWS='http_written http_forced' "BENCH_DIR=$PWD" "XDG_CACHE_HOME=$PWD/cache" "$here/peers.sh" \
	    >bench.err 2>&1
	[ "$(grep -c 'skipped; run "cargo install' bench.err)" -eq 2 ]
	[ ! -e cache ]
}

# post_at_random PARTITIONS: the topic has two.
post_at_random() {
	local status=0
	topics=$'t = 2\n[gateway]\nlisten = 127.0.0.1:0' start_broker
	await grep -q '^gateway: address=' broker.err
	"$build/tests/bench/probe" http-random 1 "$(sed -n 's/^gateway: address=127.0.0.1://p' broker.err)" 64 "$1" 1 \
	    >figures 2>probe.err || status=$?
	logbroker consume t/0 >first
	logbroker consume t/1 >second
	stop_broker
	return $status
}

random_posts_reach_each_partition_and_are_counted() {
	post_at_random 2
	[[ -s first && -s second ]]
	[ "$(cat first second | wc -c)" -eq $((256 * $(sed -n 's/^answers //p' figures))) ]
}

events_reach_each_partition_of_each_topic() {
	local partition
	topics=$'t = 2\nt1 = 2\n[gateway]\nlisten = 127.0.0.1:0' start_broker
	await grep -q '^gateway: address=' broker.err
	"$build/tests/bench/probe" http-topics 1 "$(sed -n 's/^gateway: address=127.0.0.1://p' broker.err)" 64 4 0 2 >figures
	for partition in {t,t1}/{0,1}; do
		logbroker consume "$partition" >"records-${partition/\//-}"
	done
	stop_broker
	[ -z "$(find . -name 'records-*' -empty)" ]
	[ "$(cat records-* | wc -c)" -eq $((201 * $(sed -n 's/^answers //p' figures))) ]
}

# the_brokers_have_visibility VALUE [WRAPPER]
the_brokers_have_visibility() {
	# shellcheck disable=SC2016 # the inner shell expands it
	bash -c '. "$0"; topic_count=3 "$@" configure 2' "$here/broker.sh" "${@:2}"
	"$build/logsupervisor" -T -f broker.ini >settings
	[ "$(sed -n 's/^visibility = \([a-z]*\).*/\1/p' settings | sort -u)" = "$1" ]
	[ "$(grep -cE '^t[12]? = 2' settings)" -eq 3 ]
}

a_refused_post_fails_the_probe() {
	post_at_random 3 && return 1
	grep -q 'answered HTTP/1.1 404' probe.err
}

# About 100 requests are due in 2 ms, far more than two connections can carry. Each connection also sends a first one.
independent_writes_follow_their_schedule() {
	local answers
	address=127.0.0.1:0 topics='t = 2' start_broker
	"$build/tests/bench/probe" independent 2 "${LOGBROKER_ADDR##*:}" 2 2 50000 >figures 2>probe.err
	answers=$(sed -n 's/^answers //p' figures)
	[[ $answers -gt 70 && $answers -lt 130 ]]
	[ "$(logbroker consume t | wc -l)" -eq $((answers + 2)) ]
	stop_broker
}

# The last record has the earliest possible time.
one_late_record_raises_the_longest_wait_but_not_the_lag() {
	address=127.0.0.1:0 topics='t = 2' start_broker
	"$build/tests/bench/probe" stamp "${LOGBROKER_ADDR##*:}" 250 2 100000 100 >figures
	{ logbroker consume t && printf '%-200d\n' 0; } >records
	stop_broker
	"$build/tests/bench/probe" waits 250 <records >figures
	awk '{ ms[$1] = $2 } END { exit !(ms["max_ms"] > ms["lag_ms"] + 1000) }' figures
	"$build/tests/bench/probe" waits 251 <records >figures 2>probe.err && return 1
	grep -q 'ended early' probe.err
}

check a_line_has_median_range_ratio_and_verdict '>=5x' met
check a_line_has_median_range_ratio_and_verdict '>=6x' missed
check a_line_has_median_range_ratio_and_verdict '<=6x' met
check a_line_has_median_range_ratio_and_verdict '<=6' missed
every_round=1 check a_line_has_median_range_ratio_and_verdict '<=50' missed
check a_run_is_refused 'needs a disk' BENCH_ROWS=forced1 BENCH_DIR=/dev/shm
check a_run_is_refused 'needs a disk' BENCH_ROWS=local_forced BENCH_DIR=/dev/shm
check a_run_is_refused 'unknown row' BENCH_ROWS=none
check a_run_is_refused 'must be a number' BENCH_ROUNDS=0
check the_brokers_have_visibility written
check the_brokers_have_visibility durable durably
check the_rows_define_each_function_once
check the_http_rows_are_skipped_without_their_peer
check the_delivery_row_is_skipped_without_redis
check a_delivery_sends_each_record_that_is_due probe delivery 20 PORT 1000
check a_delivery_sends_each_record_that_is_due library 20 PORT 1000 0
check independent_writes_follow_their_schedule
check one_late_record_raises_the_longest_wait_but_not_the_lag
if [ -x "$build/loggateway" ]; then
	check random_posts_reach_each_partition_and_are_counted
	check events_reach_each_partition_of_each_topic
	check a_refused_post_fails_the_probe
fi
finish
