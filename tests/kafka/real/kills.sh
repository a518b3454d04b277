#!/bin/bash
# SIGKILL for mirror, broker and Kafka while records move. Only the killed process is restarted.
#
#   LOGBROKER_TEST_KILLS    kills in all (100)
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

kills=${LOGBROKER_TEST_KILLS:-100}
victims=(mirror broker kafka mirror broker)

# Waits for two advances, because the first may come from a request sent before the last kill.
await_movement() {
	local partition=$((RANDOM % partitions))
	for _ in 1 2; do
		await_while "$mirror" kafka_end $partition >end
		await_while "$mirror" kafka_reaches $partition $(($(tail -n 1 end) + 1))
	done
}

kafka_bytes() {
	stat -c %s kafka/0/data/"$topic"-*/*.log | awk '{ sum += $1 } END { printf "%.0f\n", sum }'
}

kafka_exceeds() {
	[ "$(kafka_bytes)" -gt "$1" ]
}

# Adds 8 MB to the steady load, and returns when Kafka has the first of them. So requests are in flight at the kill.
start_burst() {
	local before
	seq 80000 | sed "s/^/$(printf 'burst %088d ' "$1")/" >burst
	before=$(kafka_bytes)
	logbroker produce --retry --timeout 2min "$topic" burst 2>>burst.err &
	burst=$!
	poll_seconds=0 await_while "$mirror" kafka_exceeds $((before + 300000 + RANDOM * 30))
}

kill_and_restart() {
	case $1 in
	mirror) kill_process "$mirror"; start_mirror ;;
	broker) kill_broker; start_broker ;;
	kafka) kafka_kill 0; kafka_restart 0 ;;
	esac
	echo "$1" >>killed
}

kills_leave_the_same_offsets_and_bytes() {
	local round producer
	start_cluster 1 log.segment.bytes=$((16 << 20))
	new_topic 4
	start_broker
	start_mirror
	write_numbers 1 | logbroker produce --retry "$topic" 2>produce.err &
	producer=$!
	for ((round = 0; round < kills; round++)); do
		await_movement
		start_burst $round
		kill_and_restart "${victims[round % ${#victims[@]}]}"
		wait "$burst"
	done
	await_movement
	touch stop
	wait $producer
	await_mirror
	stop_process "$mirror"
	compare_with_kcat
	run_verb verify >verify.err
	echo "kafka: kills: $(sort killed | uniq -c | xargs);" \
	    "$(logbroker topics -o jsonl | jq -s 'map(.records) | add') equal records"
	stop_broker
	kafka_stop
}

check kills_leave_the_same_offsets_and_bytes
finish
