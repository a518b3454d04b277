#!/bin/bash
# Quiet partitions, short-lived processes, and jobs that read only some partitions.
# shellcheck disable=SC2317,SC2016 # check and await call the functions; "$" in single quotes is for --exec
set -u
# shellcheck source=tests/kit/shell.sh
. "${srcdir:-.}/tests/kit/shell.sh"
manual=$(realpath "${srcdir:-.}/man/logbroker-consumers.7")

# status_is STATUS COMMAND...
status_is() {
	local status=0
	"${@:2}" >out 2>job.err || status=$?
	[ $status -eq "$1" ]
}

positions_are() {
	[ "$(sed -n 's/^partition //p' pos | tr ' ' : | xargs)" = "$1" ]
}

# lags_are 'PARTITION:LAG ...' [FILE]: checks the lags in each form of the report.
lags_are() {
	local report=(logbroker topics --checkpoint "${2:-pos}")
	[ "$("${report[@]}" -o prometheus 2>report.err | sed -n 's/.*_lag_records{.*partition="\(.*\)"} /\1:/p' | xargs)" = "$1" ]
	[ "$("${report[@]}" -o jsonl 2>report.err |
	    sed -n 's/.*"partition":\([0-9]*\).*"lag":\([0-9]*\).*/\1:\2/p' | xargs)" = "$1" ]
	[ "$("${report[@]}" 2>report.err | awk 'NR > 1 && $8 != "-" { print $2 ":" $8 }' | xargs)" = "$1" ]
}

# Writes N + 1 records to each partition N of the topic.
fill() {
	for partition in 0 1 2 3; do
		seq -f "$partition.%g" 0 $partition | logbroker produce "${1:-t}/$partition"
	done
}

# The job has read one record of t/0 and lost four; t/1 has three new ones.
lose_unread_records() {
	topics='t = 2' start_broker
	echo read | logbroker produce t/0
	logbroker consume --checkpoint pos t >out
	seq 4 | logbroker produce -a forced t/0
	logbroker trim --all --apply t/0 >out
	seq 3 | logbroker produce t/1
}

a_skip_to_the_end_is_reported_and_saved() {
	lose_unread_records
	status_is 8 logbroker consume --checkpoint pos t/0
	status_is 0 logbroker consume --checkpoint pos "$@" t
	[ "$(xargs <out)" = '1 2 3' ]
	grep -q 't/0: skipped 4 records; going on at offset 5' job.err
	positions_are '0:5 1:3'
	status_is 0 logbroker consume --checkpoint pos t
	[ ! -s out ]
	[ ! -s job.err ]
	stop_broker
}

a_skip_ends_at_the_stop() {
	lose_unread_records
	status_is 0 logbroker consume --checkpoint pos --on-gap earliest --to 3 t
	grep -q 't/0: skipped 2 records' job.err
	positions_are '0:3 1:3'
	stop_broker
}

a_follower_saves_a_skip_without_a_record() {
	lose_unread_records
	logbroker follow --checkpoint pos --on-gap latest t >out 2>job.err &
	await positions_are '0:5 1:3'
	grep -q 't/0: skipped 4 records' job.err
	kill $!
	wait $!
	stop_broker
}

the_wait_for_an_offset_is_reported_without_a_record() {
	start_broker
	logbroker consume --to 1 t/0 >out 2>job.err &
	await grep -q 'waiting for more records' job.err
	echo x | logbroker produce t/0
	wait $!
	stop_broker
}

# By chance, a partition stays empty once in 10^9 runs.
short_producers_spread() {
	topics='t = 2' start_broker
	for _ in $(seq 31); do
		echo x | logbroker produce t
	done
	[ "$(logbroker topics t | awk 'NR > 1 && $5 > 0' | wc -l)" -eq 2 ]
	stop_broker
}

an_added_partition_counts_as_the_job_reads_it() {
	topics='t = 1' start_broker
	logbroker consume --checkpoint pos t >/dev/null
	stop_broker
	topics='t = 2' start_broker
	seq 500 | logbroker produce t/1
	lags_are '0:0 1:500'
	grep -q 'pos has no position for t/1' report.err
	[ "$(logbroker consume --allow-pipe --checkpoint pos t | wc -l)" -eq 500 ]
	lags_are '0:0 1:0'
	[ ! -s report.err ]
	stop_broker
}

a_list_selects_partitions() {
	start_broker
	fill
	for verb in consume replay tail 'follow --from earliest -n 4'; do
		# shellcheck disable=SC2086 # the verb has options
		[ "$(logbroker $verb -p 2,0 t | sort | xargs)" = '0.0 2.0 2.1 2.2' ]
	done
	for list in '' ',' '0,' ',0' 0,,1 0,0 1,01 0-2 '0, 1' 0,-1 0,99999 0,99999999999999999999; do
		status_is 2 logbroker consume -p "$list" t
	done
	status_is 2 logbroker consume -p 0,1 t/0
	status_is 2 logbroker consume t/0,1
	status_is 2 logbroker produce -p 0,1 t </dev/null
	logbroker consume -p 0,2 --checkpoint pos t >out
	status_is 3 logbroker consume -p 0,4 --checkpoint pos t
	[ "$(cat pos.partitions)" = 0,2 ]
	lags_are '0:0 2:0'
	echo 0,4 >pos.partitions
	status_is 3 logbroker topics -o prometheus --checkpoint pos
	grep -q 'selects t/4' job.err
	stop_broker
}

the_lag_counts_only_the_selection() {
	start_broker
	logbroker consume --checkpoint pos t/1 >/dev/null
	fill
	lags_are 1:2
	logbroker consume --checkpoint pos -p 0,2 t >out
	fill
	lags_are '0:1 1:4 2:3'
	sed -i '/^partition 1 /d' pos
	lags_are '0:1 2:3'
	[ "$(cat report.err)" = 'logbroker: t/1 has records, but none of the given checkpoints selects it' ]
	logbroker consume --checkpoint pos --from 2 t/0 >out
	lags_are '0:0 2:3'
	echo 0,x >pos.partitions
	status_is 2 logbroker topics --checkpoint pos
	logbroker consume --checkpoint pos t >out
	lags_are '0:0 1:0 2:0 3:0'
	stop_broker
}

every_position_is_reported() {
	start_broker
	for partition in 0 1 2 3; do
		logbroker consume --checkpoint pos t/$partition >/dev/null
	done
	fill
	lags_are '0:1 1:2 2:3 3:4'
	[ ! -s report.err ]
	sed -i 's/^partition 0 0/partition 0 9/' pos
	status_is 3 logbroker topics -o prometheus --checkpoint pos
	stop_broker
}

the_recipe_shares_a_topic() {
	topics='events = 4' start_broker
	printf '#!/bin/sh\ncat >>"out.$LOGBROKER_PARTITION"\n' >job
	chmod +x job
	sed -n '/^\.Ss Share a topic/,/^\.Ed/{ /^[$ ] /p }' "$manual" | sed 's/^\$ //; s/\\e$/\\/; s,/srv/job/,,' >recipe
	fill events
	# shellcheck source=/dev/null
	. ./recipe >report 2>recipe.err
	await lags_are_zero
	[ ! -s report.err ]
	lags_are '0:0 2:0' even
	lags_are '1:0 3:0' odd
	[ "$(cat out.?)" = "$(logbroker consume events | sort)" ]
	jobs -p | grep -vx "$broker" | xargs kill
	stop_broker
	wait
}

lags_are_zero() {
	[ "$(logbroker topics -o jsonl --checkpoint even --checkpoint odd 2>report.err | grep -c '"lag":0')" -eq 4 ]
}

# offers CANDIDATES WORD...
offers() {
	[ "$(logbroker --complete "${@:2}" | cut -f1 | xargs)" = "$1" ]
}

completion_continues_a_list() {
	topics=$'t = 4\nu = 2' start_broker
	await offers '0 1' consume u -p ''
	await offers '0,2,1 0,2,3' follow -p 0,2,
	await offers --partition=0,1 tail u --partition=0,1
	stop_broker
}

echo "Running suite(s): quiet"
check a_skip_to_the_end_is_reported_and_saved --on-gap earliest
check a_skip_to_the_end_is_reported_and_saved --on-gap latest --exec 'grep .'
check a_skip_ends_at_the_stop
check a_follower_saves_a_skip_without_a_record
check the_wait_for_an_offset_is_reported_without_a_record
check short_producers_spread
check an_added_partition_counts_as_the_job_reads_it
check a_list_selects_partitions
check the_lag_counts_only_the_selection
check every_position_is_reported
check the_recipe_shares_a_topic
check completion_continues_a_list
finish
