#!/bin/bash
# The manual's recipe for the move to Kafka, with consumers that keep their checkpoints.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

mirror_under_load_until_the_producer_stops() {
	local producer
	write_numbers 1 | tee sent | logbroker produce "$topic" &
	producer=$!
	await has_lines followed 10000
	logbroker consume --checkpoint paused.checkpoint -n 5000 "$topic" >paused
	start_mirror
	when=$(date -u +%FT%TZ)
	await_while "$mirror" kafka_reaches 0 20000
	touch stop
	wait $producer
	await_while "$mirror" run_verb status >status.err
}

# Times are approximate: serve may return more records than the broker, but it may omit none.
read_by_time() {
	local bound
	for bound in since until; do
		logbroker consume --$bound "$when" "$topic" | sed "s/^/$bound /"
	done | sort
}

# One consumer runs all the time. The other pauses in the middle of the old log.
consumers_get_every_record_once() {
	local follower before when
	new_topic 4 "record_format = $1"
	start_broker
	sed -i "s/^listen = .*/listen = $address/" broker.ini
	logbroker follow --from earliest --checkpoint checkpoint --exec-batch 'cat >>followed' "$topic" 2>follow.err &
	follower=$!
	mirror_under_load_until_the_producer_stops
	run_verb verify >verify.err
	read_by_time >broker.times
	stop_broker
	stop_process "$mirror"
	start_serve serve -f broker.ini
	read_by_time | comm -13 - broker.times | cmp - /dev/null

	before=$(wc -l <sent)
	seq $((before + 1)) $((before + 100000)) | tee -a sent | logbroker produce "$topic"
	await_while $follower has_lines followed $((before + 100000))
	stop_process $follower
	logbroker consume --checkpoint checkpoint "$topic" >>followed
	logbroker consume --checkpoint paused.checkpoint "$topic" >>paused
	sort -n followed | cmp - sent
	sort -n paused | cmp - sent
	compare_with_kcat
	stop_process "$serve"
	echo "kafka: move ($1): $before records before it and 100000 after it, each read once"
}

kafka_prefer_fast_start
start_shared_node
check consumers_get_every_record_once crc32c
check consumers_get_every_record_once plain
finish
