#!/bin/bash
# The move of logbroker-from-kafka(7) from a real node.
#
# shellcheck disable=SC2317 # check and move call the functions
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/kafka/from_kafka/kit.sh
. "$(dirname "$0")/../from_kafka/kit.sh"

# The page names the topic, so each check has its own node.
begin() {
	start_cluster 1 transaction.state.log.{replication.factor,min.isr,num.partitions}=1
	kafka_topic orders 3
	prepare 4
	javac -cp "$kafka_jars/*" -d classes "$kit/History.java" 2>javac.err
	: >ledger
}

# send_history KIND COUNT
send_history() {
	java -cp "$kafka_jars/*:classes" -Dorg.slf4j.simpleLogger.defaultLogLevel=error History "$kafka_servers" orders \
	    "$1" "$(wc -l <ledger)" "$2" 2>>history.err
}

write_to_kafka() {
	send_history mixed "$1"
}

double_partitions() {
	kafka_tool TopicCommand --bootstrap-server "$kafka_servers" --alter --topic orders --partitions 6
	await run_kcat -Q -t orders:5:-1 >/dev/null 2>&1
}

# two_groups_move FORM KILLS
two_groups_move() {
	begin
	send_history removed 3000
	write_to_kafka 10000 >>ledger
	double_partitions
	write_to_kafka 10000 >>ledger
	move "$1" "$2"
	echo "kafka: from_kafka: $1: $(wc -l <ledger) records, each once and in order, through $2 kills"
}

# The ranges end with markers, so the first message after them is a new record.
copy_while_kafka_gets_records() {
	cp from_kafka.py whole.py
	before_reading "$pause"
	start_copy
	await test -e paused
	write_to_kafka 500 >>ledger
	rm paused
	wait "$copier"
	mv whole.py from_kafka.py
}

an_open_transaction_prevents_a_position() {
	begin
	leave_out_empty_values
	write_to_kafka 500 >>ledger
	send_history open 100 >committed &
	await test -e open
	stops_with 'has an open transaction' copy --last
	stops_with 'has an open transaction' python3 from_kafka.py -F kafka.conf --group billing orders
	replay_has_the_ledger plain
	rm open
	wait $!
	cat committed >>ledger
	double_partitions
	write_to_kafka 1000 >>ledger
	copy_while_kafka_gets_records
	await copy --last >position 2>copy.err	# Kafka writes the last markers a moment after its answer
	replay_has_the_ledger plain
	send_history open 100 >/dev/null &
	await test -e open
	stops_with 'has an open transaction' copy
	rm open
	wait $!
	KAFKA_TOPIC=ordres stops_with "cannot read Kafka's topic ordres" copy
}

# The small buffer keeps most of the history in Kafka while the node is down.
the_copy_waits_for_a_killed_node() {
	begin
	leave_out_empty_values
	write_to_kafka 10000 >>ledger
	adapt 'STEP_BYTES = 3_000; BUFFER_BYTES = 300_000; TIMEOUT_SECONDS = 300'
	start_copy
	await has_records 1
	kill -STOP "$copier"
	kafka_kill 0
	kill -CONT "$copier"
	kafka_restart 0
	wait "$copier"
	replay_has_the_ledger plain
}

check two_groups_move envelope 30
check two_groups_move plain 30
check an_open_transaction_prevents_a_position
check the_copy_waits_for_a_killed_node
finish
