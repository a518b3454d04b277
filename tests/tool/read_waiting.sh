#!/bin/bash
# Readers that must wait: for their own output, for the broker, or for a closed partition.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

# start_with_closed_partition NUMBER: t2/0 has the record a, and t2/1 has b. The directory of the closed one is "away".
start_with_closed_partition() {
	start
	echo a | logbroker produce -p 0 t2
	echo b | logbroker produce -p 1 t2
	stop
	mv "data/t2-$1" away
	touch "data/t2-$1"
	start
}

count_lines_after_a_pause() {
	read -r _
	sleep 2.6
	{ echo; cat; } | wc -l
}

a_slow_pipe_or_command_causes_no_timeout() {
	local consume=(paced logbroker consume --max-bytes 7MiB --timeout 2 t2)
	start
	seq -f %0999g 100 | logbroker produce -p 0 t2
	seq -f %0999g 5900 | logbroker produce -p 1 t2
	start_pacing
	"${consume[@]}" --exec-batch '[ -e slept ] || sleep 2.6; touch slept; cat' | wc -l &
	"${consume[@]}" | count_lines_after_a_pause
	wait $!
	printed 6000 6000
}

a_connection_closed_while_the_output_was_blocked_is_made_again() {
	local reader
	start
	seq -f %0999g 900 >in
	logbroker produce t in
	mkfifo pipe
	logbroker consume --max-bytes 100KiB t >pipe &
	reader=$!
	exec 3<pipe
	dd bs=1 count=1 status=none <&3 >out
	restart
	cat <&3 >>out
	wait $reader
	cmp in out
}

an_absent_broker_is_reported_at_once_and_only_once() {
	local reader
	start
	echo a | logbroker produce t
	stop
	logbroker consume --timeout 60 t 2>reader.err &
	reader=$!
	await grep -qs 'waiting up to 60 s for the broker: unix:.*cannot connect' reader.err
	start
	wait $reader
	printed a
	[ "$(wc -l <reader.err)" -eq 1 ]
}

a_replay_reads_the_healthy_partition_and_fails() {
	start_with_closed_partition 0
	logbroker tail t2/1
	printed b
	start_pacing
	has_status 5 paced logbroker consume --timeout 2 --checkpoint cp t2
	printed b
	said 'last error: t2/0 is closed'
	grep partition cp
	printed 'partition 1 1'
}

after_an_outage_the_command_of_exec_all_does_not_start() {
	start
	seq 3 | logbroker produce t
	start_pacing
	paced logbroker consume --to 5 --timeout 2 --checkpoint cp --exec-all cat t &
	await said 'waiting for more records'
	stop
	has_status 4 wait $!
	said 'the command of --exec-all was not started'
	positions_are 0
}

a_follower_that_missed_a_partition_does_not_exit_with_0() {
	start_with_closed_partition 1
	logbroker follow --from 0 t2 >out &
	await grep -s a out
	printed a
	kill $!
	has_status 3 wait $!
	said 'not read to the end: t2/1 is closed'
}

a_follower_reads_a_partition_that_opens_later() {
	local follower
	start_with_closed_partition 1
	logbroker follow --from 0 t2 >out &
	follower=$!
	await grep -qs a out
	stop
	rm data/t2-1
	mv away data/t2-1
	start
	await grep -q b out
	kill $follower
	wait $follower
	said 'retrying: t2/1 is closed'
	cat out
	printed a b
}

check a_slow_pipe_or_command_causes_no_timeout
check a_connection_closed_while_the_output_was_blocked_is_made_again
check an_absent_broker_is_reported_at_once_and_only_once
check a_replay_reads_the_healthy_partition_and_fails
check after_an_outage_the_command_of_exec_all_does_not_start
check a_follower_that_missed_a_partition_does_not_exit_with_0
check a_follower_reads_a_partition_that_opens_later
finish
