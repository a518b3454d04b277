#!/bin/bash
# serve with Kafka's time index, topic settings and other clients.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

# serve_new_topic [KEY=VALUE...]
serve_new_topic() {
	new_topic 1
	kafka_topic "$topic" 1 "$@"
	start_serve_unflushed serve
	export LOGBROKER_ADDR=$serve_address
}

clock_reaches() {
	[ "$EPOCHSECONDS" -ge "$1" ]
}

a_time_finds_its_offset() {
	local second when
	serve_new_topic
	seq 100 | logbroker produce "$topic"
	second=$((EPOCHSECONDS + 2))
	when=$(date -u -d @$second +%FT%TZ)
	await clock_reaches $((second + 2))
	logbroker consume --since "$when" "$topic" | cmp - /dev/null
	seq 101 200 | logbroker produce "$topic"
	logbroker consume --since "$when" "$topic" | cmp - <(seq 101 200)
	logbroker consume --until "$when" "$topic" | cmp - <(seq 100)
	logbroker consume --since 1h "$topic" | cmp - <(seq 200)
	stop_process "$serve"
}

forced_is_accepted_when_kafka_flushes_each_record() {
	serve_new_topic flush.messages=1
	seq 100 | logbroker produce -a forced "$topic"
	read_kafka -o beginning | cmp - <(seq 100)
	stop_process "$serve"
}

forced_is_refused_with_one_unflushed_replica() {
	serve_new_topic "$@"
	fails logbroker produce -a forced "$topic" <<<refused
	grep -qF flush.messages failure.err serve.err
	logbroker produce -a written "$topic" <<<accepted
	[ "$(read_kafka -o beginning)" = accepted ]
	stop_process "$serve"
}

a_second_serve_follows_the_first_and_refuses_writes() {
	local writer follower
	serve_new_topic
	writer=$serve
	start_serve reader --listen 127.0.0.1:0 --read-only "$topic"
	logbroker follow -b "$serve_address" --from earliest "$topic" >followed 2>follow.err &
	follower=$!
	seq 1000 | logbroker produce "$topic"
	await_while $follower has_lines followed 1000
	fails logbroker produce -b "$serve_address" "$topic" <<<refused
	seq 1001 2000 | logbroker produce "$topic"
	logbroker consume -b "$serve_address" "$topic" | cmp - <(seq 2000)
	await_while $follower has_lines followed 2000
	stop_process $follower
	seq 2000 | cmp - followed
	stop_process "$serve"
	stop_process "$writer"
}

an_oversize_record_is_refused_and_small_ones_pass() {
	serve_new_topic max.message.bytes=20000
	printf '%030000d\n' 0 | fails logbroker produce "$topic"
	seq 100000 | logbroker produce "$topic"
	read_kafka -o beginning | cmp - <(seq 100000)
	stop_process "$serve"
}

a_transaction_marker_is_a_gap_and_shifts_no_offset() {
	serve_new_topic
	seq 0 2 | run_kcat -P -t "$topic" -p 0 -m 60 -X "transactional.id=$topic" 2>kcat.err
	await kafka_reaches 0 4
	seq 4 6 | run_kcat -P -t "$topic" -p 0
	fails logbroker consume "$topic"
	grep -x '[0-9]*' failure.err | cmp - <(seq 0 2)
	logbroker consume --on-gap earliest "$topic" 2>gap.err | cmp - <(seq 0 2; seq 4 6)
	logbroker consume --from 4 "$topic/0" | cmp - <(seq 4 6)
	stop_process "$serve"
}

kafka_prefer_fast_start
start_shared_node transaction.state.log.{replication.factor,min.isr,num.partitions}=1
check a_time_finds_its_offset
check forced_is_accepted_when_kafka_flushes_each_record
check forced_is_refused_with_one_unflushed_replica
# Kafka lowers this minimum to the number of replicas.
check forced_is_refused_with_one_unflushed_replica min.insync.replicas=2
check a_second_serve_follows_the_first_and_refuses_writes
check an_oversize_record_is_refused_and_small_ones_pass
check a_transaction_marker_is_a_gap_and_shifts_no_offset
finish
