#!/bin/bash
# Sixteen writers raise a counter with conditional appends, through serve and loggateway, while serve and Kafka are restarted.
#
#   LOGBROKER_TEST_KILLS    interruptions in all (20)
#
# shellcheck disable=SC2317 # check and await call the functions
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

kills=${LOGBROKER_TEST_KILLS:-20}
interruptions=(kill_serve kill_kafka kill_serve stop_serve kill_serve kill_both kill_serve)

start_servers() {
	mapfile -t ports < <(free_ports 2)
	printf '[broker]\nlisten = 127.0.0.1:%s\n[gateway]\nlisten = 127.0.0.1:%s\n[topics]\n%s = 1\n' \
	    "${ports[@]}" "$topic" >broker.ini
	restart_serve
	: >gateway.err
	loggateway -f broker.ini 2>>gateway.err &
	gateway=$!
	await_while $gateway grep -q '^ready:' gateway.err
}

restart_serve() {
	start_serve serve -f broker.ini --no-old-data
}

# interrupt HOW
interrupt() {
	case $1 in
	kill_serve) kill_process "$serve"; restart_serve ;;
	stop_serve) stop_process "$serve"; restart_serve ;;
	kill_kafka) kafka_kill 0; kafka_restart 0 ;;
	kill_both) kafka_kill 0; kill_process "$serve"; kafka_restart 0; restart_serve ;;
	esac
	echo "$1" >>interrupted
}

# Waits for two more lines, because the first may count batches from before the last interruption.
await_counting() {
	await_while "$counter" has_lines counter.err $(($(wc -l <counter.err) + 2))
}

the_counter_survives_restarts_of_serve_and_kafka() {
	local round
	start_cluster 1
	new_topic 1
	start_servers
	: >counter.err
	"$build/tests/kafka/real/counter" "$serve_address" "${ports[1]}" "$topic" >>counter.err &
	counter=$!
	await_while $counter grep -q '^counting' counter.err
	for ((round = 0; round < kills; round++)); do
		interrupt "${interruptions[round % ${#interruptions[@]}]}"
		await_counting
	done
	touch stop
	wait $counter
	read_kafka -o beginning -f '%o %s\n' | awk '$2 != NR || $1 != NR - 1 { exit 1 } END { if (NR == 0) exit 1 }'
	echo "kafka: counter: $(sort interrupted | uniq -c | xargs); $(grep '^counted to' counter.err)"
	stop_process "$gateway"
	stop_process "$serve"
	kafka_stop
}

check the_counter_survives_restarts_of_serve_and_kafka
finish
