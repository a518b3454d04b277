#!/bin/bash
# Two copies of relay_postgres.py send a backlog through serve, while relays and serve are killed.
#
# shellcheck disable=SC2317 # check and await call the functions
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/manual/postgres/server.sh
. "$(dirname "$0")/../../manual/postgres/server.sh"
top=$(realpath "$(dirname "$0")/../../..")

restart_serve() {
	start_serve serve -f broker.ini --no-old-data --listen 127.0.0.1:0 --gateway "$@"
}

start_relay() {
	PYTHONPATH=$top/client/python python3 -B "$top/client/examples/relay_postgres.py" \
	    "http://127.0.0.1:$port/topics/$topic" '' outbox 2>>relay.err &
	relay=$!
}

# insert FIRST LAST
insert() {
	sql "INSERT INTO outbox (key, data) SELECT n % 50, to_jsonb(n) FROM generate_series($1, $2) AS n"
}

# has_at_most ROWS
has_at_most() {
	[ "$(sql "SELECT count(*) <= $1 FROM outbox" 2>/dev/null)" = t ]
}

each_row_reaches_kafka_once_and_in_order() {
	local round other
	new_topic 4
	kafka_topic "$topic" 4 flush.messages=1 retention.ms=-1
	port=$(free_ports 1)
	printf '[gateway]\nlisten = 127.0.0.1:%s\n[topics]\n%s = 4\n[log]\nvisibility = durable\n' "$port" "$topic" >broker.ini
	restart_serve
	start_postgres
	start_relay
	other=$relay
	await_while $other has_at_most 0
	for round in {0..5}; do
		start_relay
		insert $((round * 30000 + 1)) $((round * 30000 + 30000))
		await_while $other has_at_most 25000
		kill_process $relay
		[ $((round % 2)) -eq 0 ] || { kill_process "$serve" && restart_serve; }
	done
	await_while $other has_at_most 0
	stop_process $other
	read_kafka -o beginning -f '%s\n' | sed 's/.*"key":"\([0-9]*\)","data":\([0-9]*\)}$/\1 \2/' >events
	awk '$2 <= last[$1] { exit 1 } { last[$1] = $2 }' events
	cut -d' ' -f2 events | sort -n | cmp - <(seq 180000)
	echo "kafka: outbox: $(wc -l <events) events, each once; $(grep -c 'the rows stay' relay.err) retries"
	stop_process "$serve"
	restart_serve --shared
	insert 1 1
	start_relay
	fails wait $relay
	grep -q ' 501 ' relay.err
	stop_process "$serve"
	stop_postgres
}

make_postgres "$scratch/postgres" || exit
kafka_prefer_fast_start
start_shared_node
check each_row_reaches_kafka_once_and_in_order
finish
