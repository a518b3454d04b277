#!/bin/bash
# A reader with a checkpoint reports its name and its saved position. test_roster.c has the times after which a report expires.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the commands
set -u
# No check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

# Each of the four partitions gets the records 1 to 10.
start_with_records() {
	start_broker
	for partition in 0 1 2 3; do
		seq 10 | logbroker produce t -p $partition
	done
}

# Prints each reader of the summary as "NAME LAG PARTITIONS GONE".
list_readers() {
	logbroker clients --summary -o jsonl |
	    sed -n 's/.*"reader":"\{0,1\}\([^",]*\).*"lag":\([0-9]*\),"partitions":\([0-9]*\).*"gone":\([a-z]*\).*/\1 \2 \3 \4/p'
}

# readers_are PATTERN: the summary has one line, which matches.
readers_are() {
	list_readers >readers.err
	[[ $(<readers.err) =~ ^$1$ ]]
}

# The reader has fetched all records, and its command hangs at the fourth one.
a_slow_reader_shows_its_lag_also_after_a_restart() {
	start_with_records
	mkdir job
	logbroker follow t --from earliest --checkpoint job/pos \
	    --exec '[ "$LOGBROKER_OFFSET" -lt 3 ] || tail -s 0.1 --pid=$PPID -f /dev/null' >job.err 2>&1 &
	await readers_are '[^ ]*\.job\.pos 37 4 false'
	stop_broker
	start_broker
	await readers_are '[^ ]*\.job\.pos 37 4 false'
	kill_broker
}

a_job_leaves_its_last_position_in_the_partitions_that_it_reads() {
	start_with_records
	logbroker consume t --checkpoint pos >/dev/null 2>job.err
	echo 11 | logbroker produce t -p 1
	logbroker consume t -p 1,3 --checkpoint other --exec-all 'cat >/dev/null' 2>job.err
	await readers_are $'[^ ]*\\.pos 1 4 false\n[^ ]*\\.other 0 2 false'
	kill_broker
}

each_path_has_a_name_of_its_own() {
	local long=0123456789/0123456789/0123456789
	topics='t = 1' start_broker
	for path in "a/$long/pos" "b/$long/pos" 'a b/pos' 'a"b/pos' $'a\nb/pos' 'ä/pos'; do
		mkdir -p "${path%/*}"
		logbroker consume t --checkpoint "$path" >/dev/null
	done
	await readers_are $'([0-9a-f]{6}-[A-Za-z0-9._-]{1,21}\\.pos 0 1 false\n?){6}'
	kill_broker
}

# The reporter's own limit for an answer is 20 seconds.
a_silent_broker_does_not_delay_the_exit() {
	start_with_records
	export broker
	timeout 15 logbroker consume t --checkpoint pos --exec-all 'cat >/dev/null; kill -STOP $(pgrep -P $broker)' 2>job.err
	[ "$(grep -c '^partition . 10$' pos)" -eq 4 ]
	kill_broker
}

check a_slow_reader_shows_its_lag_also_after_a_restart
check a_job_leaves_its_last_position_in_the_partitions_that_it_reads
check each_path_has_a_name_of_its_own
check a_silent_broker_does_not_delay_the_exit
finish
