#!/bin/bash
# A log file goes through `produce` into four partitions and out through `follow --checkpoint --exec`, while the broker is
# restarted and its workers are replaced.
#
#   LOGBROKER_TEST_LOG        the file; default: the logs of this machine and of the build. It is repeated to reach the size
#   LOGBROKER_TEST_FILE_MB    the size (12)
#   LOGBROKER_TEST_RESTARTS   restarts of the broker in each check (4)
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

restarts=${LOGBROKER_TEST_RESTARTS:-4}
input=$scratch/input

# Numbered lines are unique and sorted.
make_input() {
	local sources=(/var/log/*.log /var/log/apt/*.log "$build/config.log")
	[ -z "${LOGBROKER_TEST_LOG:-}" ] || sources=("$LOGBROKER_TEST_LOG")
	while cat "${sources[@]}" 2>/dev/null; echo; do :; done 2>/dev/null | nl -ba -d '' -nrz -w10 |
	    head -c "${LOGBROKER_TEST_FILE_MB:-12}M" | head -n -1 >"$input"
}

# Also succeeds when one of the two commands has died, so that the caller fails at once.
output_exceeds() {
	[ "$(stat -c %s out)" -gt "$1" ] || ! kill -0 "$producer" || ! kill -0 "$follower"
}

caught_up() {
	[ "$(logbroker topics --checkpoint cp -o jsonl | grep -c '"lag":0[,}]')" -eq 4 ] || ! kill -0 "$follower"
}

# run_pipeline stop_broker|kill_broker PRODUCE_OPTION...: each restart comes while a part of the input is under way.
run_pipeline() {
	local end_broker=$1 part feeder before
	shift
	start_broker
	mkfifo feed
	: >out
	logbroker follow --from earliest --checkpoint cp --exec-batch 'cat >>out' t 2>follow.err &
	follower=$!
	logbroker produce "$@" t <feed 2>produce.err &
	producer=$!
	exec 3>feed
	for ((part = 1; part <= restarts; part++)); do
		before=$(stat -c %s out)
		split -n "l/$part/$restarts" "$input" >&3 &
		feeder=$!
		await output_exceeds "$before"
		((part % 2)) || logbroker restart-worker $((part / 2 % 2)) >/dev/null
		"$end_broker"
		start_broker
		wait $feeder
	done
	exec 3>&-
	wait "$producer"
	await caught_up
	kill "$follower"
	wait "$follower"
}

clean_restarts_deliver_each_line_once_and_in_order() {
	run_pipeline stop_broker -a "$1"
	sort -S 25% out | cmp - "$input"
	for partition in 0 1 2 3; do
		logbroker consume t/$partition | sort -c
	done
	stop_broker
	echo "ack $1: $(wc -l <out) lines, $restarts restarts"
}

kills_with_retry_deliver_each_line_at_least_once() {
	local doubled reported
	run_pipeline kill_broker --retry -a "$1"
	stop_broker
	sort -S 25% -u out | cmp - "$input"
	doubled=$(sort -S 25% out | uniq -d | wc -l)
	reported=$(sed -n 's/.* \([0-9]*\) records* may be doubled.*/\1/p' produce.err | tail -n 1)
	echo "ack $1: $restarts kills, $doubled lines doubled, at most ${reported:-0} reported"
	[ "$doubled" -le "${reported:-0}" ]
	# A line is reported once, but each kill can store it again.
	[ $(($(wc -l <out) - $(wc -l <"$input"))) -le $((restarts * ${reported:-0})) ]
}

make_input
check clean_restarts_deliver_each_line_once_and_in_order written
check clean_restarts_deliver_each_line_once_and_in_order forced
check clean_restarts_deliver_each_line_once_and_in_order none
check kills_with_retry_deliver_each_line_at_least_once written
finish
