#!/bin/bash
# The status names a follower that stands still. tests/unit/test_stuck.c has the limits, and tests/blackbox/page the banner.
#
# shellcheck disable=SC2317,SC2016 # check and await call the functions; "$" in single quotes is for the commands
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

topics=$'t = 8\nu = 1\n[gateway]\nlisten = 127.0.0.1:0'
broker_keys='show_readers = yes'
path='/topics/t/records?limit=100'

# Each partition of t gets 200 records.
start() {
	pass_time 0
	start_broker
	await grep -q '^gateway:' broker.err
	gateway=$(grep -oP '^gateway: address=\K\S+' broker.err)
	for partition in {0..7}; do
		seq 200 | logbroker produce t -p "$partition"
	done
}

# request NAME ENDS POSITION: one run of a reader. It names the partitions of its position, such as 0:5,1:0.
request() {
	local places=() partitions
	IFS=, read -ra places <<<"$3"
	partitions=${places[*]%:*}
	curl -fsSo /dev/null --noproxy '*' -H "Logbroker-Reader-Ends: $2" \
	    "http://$gateway$path&reader=$1&offset=$3&partitions=${partitions// /,}"
}

# step SECONDS: lets the supervisor see the readers, and then moves the clock.
step() {
	logbroker clients --summary >summary.err
	pass_time "$1"
}

# shows PATH PATTERN
shows() {
	curl -fsS --unix-socket control.sock "http://localhost/$1" >page.err && grep -qE "$2" page.err
}

# stuck_are [NAME...]: the summary marks only these. A checkpoint's name counts from its last dot.
stuck_are() {
	logbroker clients --summary >summary.err
	[ "$(sed -n 's/.*[ .]\([a-z]*\) (stuck).*/\1/p' summary.err | sort | paste -sd ' ')" = "$*" ]
}

# run_loop PERIOD RUNS: the reader "loop" fails at the same record in each run.
run_loop() {
	for ((run = 0; run < $2; run++)); do
		step "$1"
		request loop no 0:200,1:150
	done
}

a_restart_loop_reaches_each_page_and_the_check_stays_ok() {
	start
	run_loop 10 12
	stuck_are
	run_loop 10 19
	await shows status '^NOTICE +follower loop has not moved for [5-9]min, with 50 unread records in t$'
	grep -q '^NOTICE  *stuck followers: 1; .*read the log' page.err
	has_status 1 grep -q forget page.err
	await shows status.json \
	    '"stuck_followers":\[\{"topic":"t","reader":"loop","lag":50,"still_seconds":[0-9.]+,"partition":null,"partitions":1\}\]'
	grep -q '"reader":"loop",[^}]*"stuck":true' page.err
	await shows metrics '^logbroker_stuck_follower_lag_records\{topic="t",reader="loop"\} 50$'
	grep -qx 'logbroker_stuck_followers 1' page.err
	stuck_are loop
	[ "$(logbroker clients | awk '/ reader loop \(stuck\)$/ { print $2 }' | sort -u)" = 1 ]
	logbroker clients -o jsonl | grep '"partition":1,.*"stuck":true' >/dev/null
	await logbroker status --check >check.err	# the workers' heartbeats are old after a step of the clock
	request loop no 0:200,1:151
	stuck_are
	stop_broker
}

without_show_readers_a_slow_restart_loop_is_reported_between_its_runs() {
	broker_keys='' start
	run_loop 300 2
	step 200
	await shows status '^NOTICE +a follower has not moved for [0-9]+min, with 50 unread records in t$'
	await shows status.json '"stuck_followers":\[\{"topic":"t","reader":null,'
	await shows metrics '^logbroker_stuck_follower_lag_records\{topic="t",reader=""\} 50$'
	stop_broker
}

a_restart_loop_whose_other_partitions_move_is_reported_with_its_partition() {
	start
	for minute in {0..30}; do
		[ "$minute" -ne 20 ] || stuck_are
		request loop no "0:$minute,1:$minute,2:190,3:200"
		step 60
	done
	request loop no 0:31,1:31,2:190,3:200
	await shows status '^NOTICE +follower loop has not moved in partition 2 for 3.min, with 10 unread records in t$'
	await shows status.json '"partition":2,"partitions":1\}\]'
	stop_broker
}

# The hung share keeps its connection, and sends nothing more. The gateway closes another idle connection after five minutes.
one_hung_share_of_three_is_reported_and_is_not_gone() {
	local hung idle
	start
	exec {hung}<>"/dev/tcp/${gateway/://}" {idle}<>"/dev/tcp/${gateway/://}"
	printf 'GET %s HTTP/1.1\r\nHost: localhost\r\nLogbroker-Reader-Ends: no\r\n\r\n' \
	    "$path&reader=mailer&partitions=1,4,7&offset=1:0,4:0,7:0" >&"$hung"
	read -r -u "$hung"
	for minute in {0..9}; do
		request mailer no "0:$minute,3:0,6:0"
		request mailer no "2:0,5:$minute"
		step 60
	done
	await eval "request mailer no 0:10,3:0,6:0; request mailer no 2:0,5:10; read -t 0 -u $idle"
	step 61
	await shows status \
	    '^NOTICE +follower mailer has not moved in partition 1 and 2 more for 1.min, with 600 unread records in t$'
	stop_broker
}

# The slow reader takes 4 seconds for a record, and 100 records of each partition in turn. It reports once a minute.
ten_minutes_name_no_slow_reader_no_follower_without_a_lag_and_no_job() {
	start
	request nightly yes 0:0
	for ((records = 0; records <= 165; records += 15)); do
		first=$((records < 100 ? records : 100))
		request slow no "0:$first,1:$((records - first))$(printf ,%d:0 {2..7})"
		request quick no 0:200,1:200
		request failing yes 0:0
		stuck_are
		pass_time 55
	done
	await shows metrics '^logbroker_stuck_followers 0$'
	grep -qx 'logbroker_gone_followers 0' page.err
	stop_broker
}

# has_lag NAME LAG: the tool has reported this since the last step of the clock.
has_lag() {
	logbroker clients --summary | grep -E "^u +$2 +1 of 1 .*\.$1( \(stuck\))?$" >/dev/null
}

# The commands of "hung" and "slow" wait while their reader lives; that of "slow" ends when the test creates its file.
the_tool_is_stuck_if_its_command_hangs_or_fails_but_not_if_it_is_slow_or_has_an_end() {
	start
	seq 9 | logbroker produce u
	logbroker follow u --from earliest --checkpoint hung --exec-batch 'tail -s 0.2 --pid=$PPID -f /dev/null' 2>hung.err &
	readers=($!)
	logbroker follow u --from earliest --checkpoint slow \
	    --exec 'cat >/dev/null; while [ ! -e "go-$LOGBROKER_OFFSET" ] && kill -0 $PPID; do sleep 0.2; done' 2>slow.err &
	readers+=($!)
	for offset in 0 1 2 3; do
		await eval 'has_status 7 logbroker follow u --from earliest --checkpoint loop --exec false 2>loop.err
		    has_lag loop 9'
		await eval 'has_status 7 logbroker consume u --checkpoint job --exec false 2>job.err; has_lag job 9'
		await has_lag hung 9
		await has_lag slow $((9 - offset))
		[ $offset -lt 3 ] || break
		touch go-$offset
		step 210
	done
	stuck_are hung loop
	{ kill -KILL "${readers[@]}"; wait "${readers[@]}" || :; } 2>/dev/null
	stop_broker
}

echo "Running suite(s): stuck"
check a_restart_loop_reaches_each_page_and_the_check_stays_ok
check without_show_readers_a_slow_restart_loop_is_reported_between_its_runs
check a_restart_loop_whose_other_partitions_move_is_reported_with_its_partition
check one_hung_share_of_three_is_reported_and_is_not_gone
check ten_minutes_name_no_slow_reader_no_follower_without_a_lag_and_no_job
check the_tool_is_stuck_if_its_command_hangs_or_fails_but_not_if_it_is_slow_or_has_an_end
finish
