#!/bin/bash
# Two periods that meet at a whole second have each record once, for the tool, the gateway and a library.
# A period that has lost its start fails.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"

library=$(realpath "$(dirname "$0")/../../client/python")
badsync=$(realpath "$PWD/tests/faults/badsync.so")
readers=(consume follow)
if command -v curl >/dev/null; then
	readers+=(curl)
else
	skip 'curl is not installed' periods_over_http
fi
if lack=$("$(dirname "$0")/../kit/runtimes.sh" python3); then
	readers+=(python)
else
	skip "$lack" periods_in_a_library
fi

supervisor_with_badsync() {
	BADSYNC_FILE=$PWD/flushes LD_PRELOAD=$badsync ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 \
	    exec logsupervisor "$@"
}

start_with_gateway() {
	topics=$'t = 3\n[log]\nvisibility = durable\n[gateway]\nlisten = 127.0.0.1:0' start_broker
	await grep -q '^gateway: ' broker.err
	url=http://$(sed -n 's/^gateway: address=//p' broker.err)/topics/t
}

# read_period READER SINCE UNTIL: the times are seconds since 1970.
read_period() {
	case $1 in
	curl) curl -sS --fail --noproxy '*' "$url/records?framing=lines&since=@$2&until=@$3" ;;
	python) PYTHONPATH=$library python3 -B -c 'import sys, logbroker
for record in logbroker.Topic(sys.argv[1]).read(since=sys.argv[2], until=sys.argv[3]):
    print(record.data.decode())' "$url" "@$2" "@$3" ;;
	*) logbroker "$1" --since "@$2" --until "@$3" t ;;
	esac
}

has_passed() {
	[ "$(date +%s%3N)" -ge "$1" ]
}

trickle() {
	local count=0
	until [ -e enough ]; do
		echo $((count += 1))
		sleep 0.02
	done
}

# The follower runs through the end of its period. The others start right at it, like a job of cron.
reports_that_meet_have_each_record_once() {
	local reader producer meeting reports=()
	start_with_gateway
	trickle | logbroker produce --linger 0 t &
	producer=$!
	meeting=$(($(date +%s) + 2))
	read_period follow 0 $meeting >follow.first &
	reports+=($!)
	await has_passed $((meeting * 1000))
	for reader in "${readers[@]}"; do
		[ "$reader" != follow ] || continue
		read_period "$reader" 0 $meeting >"$reader.first" &
		reports+=($!)
	done
	for reader in "${reports[@]}"; do
		wait "$reader"
	done
	touch enough
	wait $producer
	logbroker consume t | sort -n >all
	for reader in "${readers[@]}"; do
		read_period "${reader/follow/consume}" $meeting 4000000000 | sort -n - "$reader.first" | cmp - all
	done
	stop_broker
}

offsets_name_the_time_of_their_since() {
	start_with_gateway
	curl -fsS --noproxy '*' -D head "$url/offsets?since=2026-01-31T15:05:00.05%2B01:00" >body
	grep -qx $'Logbroker-Since: @1769868300.050\r' head
	curl -fsS --noproxy '*' -D head "$url/offsets?until=now" >body
	has_status 1 grep -q Logbroker-Since head
	stop_broker
}

# set_flushes hold | work
set_flushes() {
	printf %s "$1" >flushes.next
	mv flushes.next flushes
}

# A worker's first flush runs on a thread, so the worker still answers.
a_report_waits_for_the_flush_of_its_last_record() {
	local reader meeting reports=()
	supervisor=supervisor_with_badsync start_with_gateway
	set_flushes hold
	echo unflushed | logbroker produce t/1 &
	await test -d flushes.held
	meeting=$(($(date +%s) + 1))
	await has_passed $((meeting * 1000 + 500))
	for reader in "${readers[@]}"; do
		read_period "$reader" 0 $meeting >"$reader.first" &
		reports+=($!)
	done
	read_period follow $meeting $((meeting + 2)) >second &
	reports+=($!)
	sleep 0.7	# A reader that does not wait ends meanwhile.
	set_flushes work
	for reader in "${reports[@]}"; do
		wait "$reader"
	done
	for reader in "${readers[@]}"; do
		[ "$(<"$reader.first")" = unflushed ]
	done
	[ ! -s second ]
	stop_broker
}

# The gateway keeps its connections to the broker. The restart makes the held flush the worker's first.
a_second_report_on_one_connection_waits_too() {
	local meeting report
	start_with_gateway
	echo early | logbroker produce t/1
	stop_broker
	: >broker.err
	supervisor=supervisor_with_badsync start_with_gateway
	meeting=$(($(date +%s) + 1))
	await has_passed $((meeting * 1000))
	[ "$(read_period curl 0 $meeting)" = early ]
	set_flushes hold
	echo unflushed | logbroker produce t/1 &
	await test -d flushes.held
	meeting=$(($(date +%s) + 1))
	await has_passed $((meeting * 1000))
	read_period curl 0 $meeting >out &
	report=$!
	sleep 0.7	# A reader that does not wait ends meanwhile.
	set_flushes work
	wait $report
	[ "$(xargs <out)" = 'early unflushed' ]
	stop_broker
}

periods_stay_exact_after_a_restart() {
	local meeting
	start_with_gateway
	seq 300 | logbroker produce --batch-records 1 t
	meeting=$(($(date +%s) + 1))
	await has_passed $((meeting * 1000))
	seq 301 600 | logbroker produce --batch-records 1 t
	stop_broker
	start_with_gateway
	read_period consume 0 $meeting | sort -n | cmp - <(seq 300)
	read_period consume $meeting 4000000000 | sort -n | cmp - <(seq 301 600)
	[ -z "$(read_period "${readers[-1]}" 0 0)" ]
	stop_broker
}

the_gateway_waits_for_a_second_that_is_about_to_begin() {
	local meeting
	start_with_gateway
	meeting=$(($(date +%s) + 1))
	await has_passed $((meeting * 1000 - 450))
	read_period curl 0 $meeting
	has_passed $((meeting * 1000))
	stop_broker
}

# Partition 0 keeps "old". Partitions 1 and 2 lose a record each, in different seconds. Sets $covered to a later second.
lose_starts() {
	local partition
	echo old | logbroker produce t/0
	for partition in 1 2; do
		echo gone | logbroker produce t/$partition
		covered=$(logbroker consume --times t/$partition | cut -f 1)
		covered=$(date -u -d "$covered + 1 second" +%FT%TZ)
		logbroker trim --all --apply t/$partition >trimmed
		await has_passed "$(date -d "$covered" +%s000)"
	done
	echo new | logbroker produce t/1
}

# start_is_lost VERB ARGUMENT...
start_is_lost() {
	has_status 8 timeout 20 logbroker "$@" --since 30d t >out 2>job.err
	[ ! -s out ]
	grep -q "the earliest complete period starts at $covered$" job.err
	grep -q -e '--on-gap earliest' job.err
	has_status 1 grep -q seek job.err
}

# prints 'RECORD ...' ARGUMENT...
prints() {
	logbroker consume "${@:2}" t >out 2>job.err
	[ "$(sort out | xargs)" = "$1" ]
}

# answers STATUS PATTERN TARGET
answers() {
	[ "$(curl -sS --noproxy '*' -o out -w '%{http_code}' "$url/$3")" = "$1" ]
	grep -q "$2" out
}

a_lost_start_fails_over_http() {
	local target
	for target in 'records?' 'records?until=now&' 'records?live=sse&' 'records?limit=1&' 'records?limit=0&on_gap=skippable&' \
	    '2?' 'offsets?on_gap=fail&'; do
		answers 410 "starts at $covered; add on_gap=earliest" "${target}since=30d"
	done
	for target in "since=$covered" 'since=30d&on_gap=earliest' 'since=@0' 'since=30d&offset=1:1' 'until=now'; do
		answers 200 new "records?$target"
	done
	answers 200 old 'records?since=30d&partitions=0'
	answers 200 '^0:0,1:1,2:1$' 'offsets?since=30d'
}

a_period_that_has_lost_its_start_fails() {
	local covered
	start_with_gateway
	lose_starts
	start_is_lost consume
	start_is_lost follow --until 1ms
	start_is_lost consume --checkpoint pos
	start_is_lost follow --checkpoint pos
	prints new --checkpoint pos --since "$covered"
	prints '' --checkpoint pos --since 30d
	prints 'new old' --since 30d --on-gap earliest
	prints 'new old' --since @0
	prints old --since 30d -p 0
	! command -v curl >/dev/null || a_lost_start_fails_over_http
	logbroker backup copy >backup.out 2>&1
	stop_broker
	logbroker verify data >verify.out
	logbroker repair data >repair.out
	start_broker
	start_is_lost consume
	stop_broker
	rm -r data
	logbroker restore copy data >restore.out 2>&1
	start_broker
	start_is_lost consume
	stop_broker
}

check a_period_that_has_lost_its_start_fails
check reports_that_meet_have_each_record_once
check a_report_waits_for_the_flush_of_its_last_record
check periods_stay_exact_after_a_restart
! command -v curl >/dev/null || check a_second_report_on_one_connection_waits_too
! command -v curl >/dev/null || check the_gateway_waits_for_a_second_that_is_about_to_begin
! command -v curl >/dev/null || check offsets_name_the_time_of_their_since
finish
