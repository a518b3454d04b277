#!/bin/bash
# Three nodes: serve loses the partition's leader, and the mirror loses a replica.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

leader_kills=3

# describe_partition JQ_FILTER
describe_partition() {
	run_kcat -L -J -t "$topic" 2>/dev/null | jq -e ".topics[0].partitions[0] | $1"
}

all_replicas_are_in_sync() {
	describe_partition '.isrs | length == 3' >/dev/null
}

# Starts a new producer after each failure. Appends "OFFSET RECORD" to "acknowledged" for each acknowledgement.
produce_until_stopped() {
	local first=0
	until [ -e stop ]; do
		first=$((first + 100000000))
		write_numbers $first | logbroker produce -a forced --offsets "$topic" 2>>produce.err |
		    awk -v first=$first '{ printf "%d %.0f\n", $2, first + NR - 1 }' >>acknowledged || echo >>interruptions
	done
}

await_progress() {
	await_while "$serve" has_lines acknowledged $(($(wc -l <acknowledged) + 30000))
	await_while "$follower" has_lines followed "$(wc -l <acknowledged)"
}

acknowledged_records_keep_their_offsets_when_the_leader_dies() {
	local producer follower round leader peak
	start_cluster 3
	new_topic 1
	kafka_topic "$topic" 1 min.insync.replicas=2
	start_serve serve --no-old-data --listen 127.0.0.1:0 "$topic"
	export LOGBROKER_ADDR=$serve_address
	touch acknowledged interruptions
	logbroker follow --from earliest --checkpoint checkpoint "$topic" >followed 2>follow.err &
	follower=$!
	produce_until_stopped &
	producer=$!
	for ((round = 1; round <= leader_kills; round++)); do
		await_while "$serve" all_replicas_are_in_sync
		await_progress
		leader=$(describe_partition .leader)
		kafka_kill "$leader"
		await_progress
		[ $round -eq $leader_kills ] || kafka_restart "$leader"
	done
	touch stop
	wait $producer

	read_kafka -p 0 -o beginning -f '%o %s\n' >stored 2>kcat.err
	comm -23 <(sort acknowledged) <(sort stored) >lost.err
	[ ! -s lost.err ]
	cut -d ' ' -f 2 stored | sort -cnu
	await_while $follower has_lines followed "$(wc -l <stored)"
	stop_process $follower
	cut -d ' ' -f 2 stored | cmp - followed
	peak=$(peak_mib "$serve")
	echo "kafka: $leader_kills leaders killed: $(wc -l <acknowledged) records acknowledged, $(wc -l <stored) stored," \
	    "$(wc -l <interruptions) producer failures; peak $peak MiB"
	[ "$peak" -le 256 ]
	stop_process "$serve"
	kafka_stop
}

# Until Kafka gives up on the dead replica, the leader holds records beyond the end that it reports.
a_restarted_mirror_does_not_repeat_unreplicated_records() {
	local leader
	start_cluster 3 broker.session.timeout.ms=12000
	new_topic 1
	start_broker
	seq 1000 | logbroker produce "$topic"
	start_mirror
	await_mirror
	leader=$(describe_partition .leader)
	kafka_kill $(((leader + 1) % 3))
	seq -f unreplicated-%g 1000 | logbroker produce -a forced "$topic"
	await_while "$mirror" grep -q unreplicated "kafka/$leader/data/$topic-0"/*.log
	kill_process "$mirror"
	start_mirror
	[ "$(kafka_end 0)" -eq 1000 ]
	seq 1000 | logbroker produce "$topic"
	await_mirror
	stop_process "$mirror"
	compare_with_kcat 2>kcat.err
	stop_broker
	kafka_stop
}

check a_restarted_mirror_does_not_repeat_unreplicated_records
check acknowledged_records_keep_their_offsets_when_the_leader_dies
finish
