#!/bin/bash
# Kafka stores a batch, and its answer is lost. The records are three days old, so Kafka has forgotten their producer and
# cannot recognise a repetition.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

interruptions=20
restart_every=4

# Kafka looks for expired producers all the time, instead of every ten minutes.
start_node_with_relay() {
	local port
	port=$(free_ports 1)
	start_cluster 1 "advertised.listeners=PLAINTEXT://127.0.0.1:$port" producer.id.expiration.check.interval.ms=20
	"$build/tests/kafka/real/relay" "$port" "${kafka_servers##*:}" 2>relay.err &
	kafka_servers=127.0.0.1:$port
}

# With a log that starts after offset 0, the first interruptions happen during the fill.
start_log_after_retention() {
	new_topic 2 'segment_bytes = 64KiB' 'retention_bytes = 1MiB' 'retention_check_interval = 10ms'
	start_broker_three_days_ago
	seq 300000 | logbroker produce -a forced -p 0 "$topic"
	await source_starts_after 200000
	stop_broker
	topics="$topic = $partitions"
	start_broker_three_days_ago
}

# interrupt_copy ROUND
interrupt_copy() {
	touch withhold
	seq -f "round $1 record %g" 20000 | logbroker produce -a forced "$topic"
	await_while "$mirror" test -e withheld
	if (($1 % restart_every == 0)); then
		kafka_kill 0
		rm withheld
		kafka_restart 0
	else
		sleep 0.2
		rm withheld
	fi
}

old_records_are_stored_once() {
	local round
	start_node_with_relay
	start_log_after_retention
	touch withhold
	start_mirror
	for ((round = 1; round <= interruptions; round++)); do
		interrupt_copy $round
	done
	await_mirror
	# Kafka forgets the deletion of the fillers if it is killed just after it. status then advises to restart the mirror.
	if ! run_verb status >status.err 2>&1 && grep -q 'Kafka has fillers' status.err; then
		stop_process "$mirror"
		start_mirror
	fi
	await_while "$mirror" run_verb status >status.err 2>&1
	stop_process "$mirror"
	compare_with_kcat
	run_verb verify >verify.err
	[ "$(read_kafka -p 1 -o -1 -f %T)" -lt $(((EPOCHSECONDS - 2 * 86400) * 1000)) ]
	echo "kafka: $interruptions lost answers, $((interruptions / restart_every)) of them with a restart;" \
	    "$(logbroker topics -o jsonl | jq -s 'map(.records) | add') equal records, three days old"
	stop_broker
	kafka_stop
}

check old_records_are_stored_once
finish
