#!/bin/bash
# One of three Kafka nodes goes silent and closes no connection. Kafka has its default timeouts, and serve has the options and
# the kafka.conf of SEVERAL MACHINES in logbroker-kafka(8). The script runs in a network namespace of its own.
#
# shellcheck disable=SC2317 # check and await call the functions
if [ "${1:-}" != --in-namespace ]; then
	# shellcheck source=tests/kit/kafka.sh
	. "$(dirname "$0")/../../kit/kafka.sh"
	hash curl ip nft python3 unshare && kafka_fetch && exec unshare -rn "$0" --in-namespace
	exit 1
fi
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/kafka/real/recipe.sh
. "$(dirname "$0")/recipe.sh"

promised_seconds=25

find_controller() {
	jq -e '.leaderId | select(. >= 0)' "$kafka_directory/0/data/__cluster_metadata-0/quorum-state"
}

each_node_leads_a_partition() {
	run_kcat -L -J -t "$topic" 2>/dev/null |
	    jq -e '[.topics[0].partitions[] | select(.isrs | length == 3).leader] | sort == [0, 1, 2]' >/dev/null
}

all_nodes_are_registered() {
	run_kcat -L -J 2>/dev/null | jq -e '.brokers | length == 3' >/dev/null
}

# The kernel of a frozen node still accepts connections.
freeze() {
	kill -STOP "${kafka_pids[$1]}"
}

cut_power() {
	local ports
	ports=$(sed -n 's/^listeners=.*:\([0-9]*\),.*:\([0-9]*\)$/\1, \2/p' "$kafka_directory/$1/properties")
	freeze "$1"
	nft "table inet silence { chain input { type filter hook input priority 0; tcp dport { $ports } drop; }; }"
}

# pass_records RECORD: appends it to all partitions at once, and waits until the follower has each copy.
pass_records() {
	local partition writer writers=()
	for partition in 0 1 2; do
		await_while "$serve" curl -fs -m 120 -d "$1-$partition" "$url/$partition" &
		writers+=($!)
	done
	for writer in "${writers[@]}"; do
		wait "$writer"
	done
	for partition in 0 1 2; do
		await_while "$serve" grep -q "$1-$partition" followed
	done
}

# The arguments are freeze|cut_power controller|other. Kafka takes longer if it must first elect a controller.
a_silent_node_costs_at_most_25_s() {
	local node began took url=http://127.0.0.1:9094/topics
	await_while $$ all_nodes_are_registered
	new_topic 3
	url+=/$topic
	printf '[gateway]\nlisten = 127.0.0.1:9094\n[topics]\n%s = 3\n' "$topic" >broker.ini
	print_manual Display socket.timeout.ms >kafka.conf
	# shellcheck disable=SC2046 # several options
	start_serve serve -F kafka.conf -f broker.ini --listen 127.0.0.1:0 --gateway $(print_serve_args)
	await_while "$serve" each_node_leads_a_partition
	await_while "$serve" curl -fs -o /dev/null "$url"
	curl -sN "$url/records?live=sse" >followed &
	pass_records before

	node=$(find_controller)
	[ "$2" = controller ] || node=$(((node + 1) % 3))
	began=${EPOCHREALTIME/./}
	"$1" "$node"
	pass_records after
	curl -fsS -m 120 --retry 100 --retry-delay 1 -o page "$url/records" 2>curl.err
	took=$(((${EPOCHREALTIME/./} - began) / 1000))
	echo "kafka: silent node ($*): all partitions were written and read after $took ms"
	[ "$(grep ^after page | sort -u | xargs)" = 'after-0 after-1 after-2' ]
	[ $took -le $((promised_seconds * 1000)) ]
	stop_process "$serve"
}

ip link set lo up || exit
kafka_prefer_fast_start
kafka_start "$scratch/kafka" 3 min.insync.replicas=2 || exit
for fault in freeze cut_power; do
	for role in other controller; do
		check a_silent_node_costs_at_most_25_s $fault $role
		nft flush ruleset
		kill -CONT "${kafka_pids[@]}"
	done
done
finish
