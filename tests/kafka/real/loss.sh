#!/bin/bash
# nftables drops all packets between Kafka and logbroker-kafka. The kernel must not deliver a write that the program has given up.
# The script runs in a network namespace of its own, with Kafka. The program runs in a second one, at the other end of a veth.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
if [ "${1:-}" != --in-namespace ]; then
	# shellcheck source=tests/kit/kafka.sh
	. "$(dirname "$0")/../../kit/kafka.sh"
	hash ip ss nft nsenter unshare && kafka_fetch && exec unshare -rn "$0" --in-namespace
	exit 1
fi
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

kafka_host=192.0.2.1
client_host=192.0.2.2
loss_seconds=35

# Sets holder, a process in a new namespace, and far, a prefix that runs a command there.
connect_namespace() {
	ip link delete near 2>/dev/null || :
	unshare -n sleep infinity &
	holder=$!
	await test ! /proc/$holder/ns/net -ef /proc/self/ns/net
	far=(nsenter -n -t "$holder")
	ip link add near type veth peer name far netns $holder
	ip link set near up
	ip route add $client_host dev near
	printf '%s\n' 'link set lo up' "address add $client_host/24 dev far" 'link set far up' | "${far[@]}" ip -batch -
	restore_network
}

drop_packets() {
	nft "table inet loss {
		chain input { type filter hook input priority 0; iif near drop; }
		chain output { type filter hook output priority 0; oif near drop; }
	}"
}

restore_network() {
	nft flush ruleset
}

# start_far_verb VERB ARGUMENT...: logs to VERB.err; sets verb.
start_far_verb() {
	: >"$1.err"
	"${far[@]}" logbroker-kafka "$1" -X "bootstrap.servers=$kafka_host:9094" "${@:2}" >>"$1.err" 2>&1 &
	verb=$!
}

# has_unsent STATE: does a socket of the program hold data that Kafka has not received?
has_unsent() {
	"${far[@]}" ss -Htn state "$1" dst $kafka_host | awk '$2 > 1 { found = 1 } END { exit !found }'
}

# A closed socket retransmits for minutes, with growing pauses.
closed_sockets_are_empty() {
	! has_unsent fin-wait-1
}

# The mirror gives up its producer after 50 s, shortly before TCP's next retransmission.
the_mirror_continues_after_the_loss() {
	connect_namespace
	new_topic 1
	address=unix:$PWD/broker.sock start_broker
	seq 1000 | logbroker produce -a forced "$topic"
	start_far_verb mirror "$topic"
	mirror=$verb
	await_mirror
	drop_packets
	seq 1001 2000 | logbroker produce -a forced "$topic"
	await has_unsent established
	sleep $loss_seconds
	restore_network
	await_mirror
	await closed_sockets_are_empty
	seq 2001 3000 | logbroker produce -a forced "$topic"
	await_mirror
	stop_process "$mirror"
	compare_with_kcat
	stop_broker
	kill_process "$holder"
	echo "kafka: the mirror copied 3000 records once, across $loss_seconds s of packet loss"
}

start_far_serve() {
	start_far_verb serve -f broker.ini --no-old-data
	await_while $verb grep -q '^ready:' serve.err
}

# one_of_two_conditional_appends_is_stored stop_process|kill_process
one_of_two_conditional_appends_is_stored() {
	local client
	connect_namespace
	new_topic 1
	export LOGBROKER_ADDR=unix:$PWD/serve.sock
	printf '[broker]\nlisten = %s\ndrain_timeout = 1s\n[topics]\n%s = 1\n' "$LOGBROKER_ADDR" "$topic" >broker.ini
	start_far_serve
	logbroker produce --expect 0 "$topic/0" <<<first
	drop_packets
	fails logbroker produce --expect 1 "$topic/0" <<<abandoned &
	client=$!
	await has_unsent established
	# After 15 s, TCP pauses for more than 10 s. That is time for the restart and the second append.
	sleep 15
	"$1" "$verb"
	wait $client
	grep -q 'the outcome is unknown' failure.err
	restore_network
	start_far_serve
	logbroker produce --expect 1 "$topic/0" <<<second
	await closed_sockets_are_empty
	stop_process "$verb"
	kill_process "$holder"
	read_kafka -o beginning -f '%o %s\n' | diff - <(printf '0 first\n1 second\n')
}

ip link set lo up && ip address add $kafka_host/32 dev lo || exit
kafka_prefer_fast_start
kafka_listener=FAR://$kafka_host:9094 kafka_start "$scratch/kafka" 1 \
    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,FAR:PLAINTEXT || exit
check the_mirror_continues_after_the_loss
check one_of_two_conditional_appends_is_stored stop_process
check one_of_two_conditional_appends_is_stored kill_process
finish
