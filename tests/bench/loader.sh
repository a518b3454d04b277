# shellcheck shell=bash
# load_postgres.py beside COPY from memory, and relay_postgres.py beside its SQL alone. goals.sh sources this file.
# shellcheck disable=SC2154,SC2034,SC2317 # method.sh and broker.sh share the variables, and run_rows calls the functions
# shellcheck source=tests/manual/postgres/server.sh
. "$(dirname "$0")/../manual/postgres/server.sh"

loader_top=$(realpath "$(dirname "$0")/../..")

# print_orders COUNT EVERY: JSON of 100 bytes. Each EVERY-th record is cut short; 0 means none.
print_orders() {
	awk -v count="$1" -v every="$2" 'BEGIN { for (n = 1; n <= count; n++)
		printf "{\"order\":%d,\"customer\":%d,\"note\":\"%056d\"%s\n", 1e7 + n, 1000 + n % 1000, n,
		    every && n % every == 0 ? "" : "}" }'
}

# run_postgres_side PROGRAM ARGUMENT...
run_postgres_side() {
	PYTHONPATH=$loader_top/client/python:$loader_top/client/examples python3 -B "$loader_top/tests/bench/$1" "${@:2}"
}

# time_loading SIDE FILE [indexed]
time_loading() {
	sql 'DROP TABLE IF EXISTS t, t_refused, t_position; CHECKPOINT' 2>/dev/null
	run_postgres_side loader.py "$1" "$2" "${port:-0}" "${3:-}" 2>side.log || fail "$(tail -n 5 side.log)"
}

time_loader() {
	logbroker produce -a forced t "$1"
	time_loading loader "$@"
}

row_loader() {
	local count=${BENCH_RECORDS:-1000000}
	make_postgres "$PWD/postgres"
	start_postgres
	print_orders "$count" 0 >good
	print_orders "$count" 1000 >mixed
	print_orders $((count / 10)) 0 >tenth
	awk '{ print NR % 1000 ? $0 : previous; previous = $0 }' good >repeated
	alternate 'copy: time_loading copy good' 'good: with_gateway 8 time_loader good' \
	    'mixed: with_gateway 8 time_loader mixed' 'tenth: with_gateway 8 time_loader tenth' \
	    'indexed: time_loading copy good indexed' 'repeated: with_gateway 8 time_loader repeated indexed'
	stop_postgres
	title "$count records of 100 B from 8 partitions into PostgreSQL"
	figure records_per_s krec/s 1e3
	show copy 'COPY from memory'
	show good load_postgres.py copy '>=0.5x'
	show mixed '1 in 1,000 refused' copy
	show indexed 'COPY, unique index' copy
	show repeated '1 in 1,000 repeated' indexed
	figure peak_kib MiB 1024
	show tenth 'a tenth of the backlog'
	show good 'the whole backlog' tenth '<=1.1x'
}

# time_relay SIDE ROWS
time_relay() {
	sql 'DROP TABLE IF EXISTS outbox, outbox_ends' 2>/dev/null
	run_postgres_side relay.py "$1" "$2" "${port:-0}"
}

row_relay() {
	local count=${BENCH_RECORDS:-500000} visibility=durable
	make_postgres "$PWD/postgres"
	start_postgres
	alternate "sql: time_relay sql $count" "relay: with_gateway 8 time_relay relay $count" \
	    "tenth: with_gateway 8 time_relay relay $((count / 10))" 'quiet: with_gateway 8 time_relay quiet 100'
	stop_postgres
	title "$count events of 100 B from PostgreSQL into 8 partitions"
	figure records_per_s krec/s 1e3
	show sql 'its SQL alone'
	show relay relay_postgres.py sql '>=0.5x'
	figure peak_kib MiB 1024
	show tenth 'a tenth of the backlog'
	show relay 'the whole backlog' tenth '<=1.1x'
	figure median_ms ms
	show quiet 'commit to record'
	figure longest_ms ms
	show quiet '  longest of 100'
}
