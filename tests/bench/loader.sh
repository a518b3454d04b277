# shellcheck shell=bash
# client/examples/load_postgres.py beside COPY from memory. goals.sh sources this file.
# shellcheck disable=SC2154,SC2317 # method.sh and broker.sh set the variables, and run_rows calls the functions
# shellcheck source=tests/postgres/server.sh
. "$(dirname "$0")/../postgres/server.sh"

loader_top=$(realpath "$(dirname "$0")/../..")

# print_orders COUNT EVERY: JSON of 100 bytes. Each EVERY-th record is cut short; 0 means none.
print_orders() {
	awk -v count="$1" -v every="$2" 'BEGIN { for (n = 1; n <= count; n++)
		printf "{\"order\":%d,\"customer\":%d,\"note\":\"%056d\"%s\n", 1e7 + n, 1000 + n % 1000, n,
		    every && n % every == 0 ? "" : "}" }'
}

# time_loading SIDE FILE
time_loading() {
	sql 'DROP TABLE IF EXISTS t, t_refused, t_position; CHECKPOINT' 2>/dev/null
	PYTHONPATH=$loader_top/client/python:$loader_top/client/examples /usr/bin/python3 -B "$loader_top/tests/bench/loader.py" \
	    "$1" "$2" "${port:-0}"
}

time_loader() {
	logbroker produce -a forced t "$1"
	time_loading loader "$1"
}

row_loader() {
	local count=${BENCH_RECORDS:-1000000}
	make_postgres "$PWD/postgres"
	start_postgres
	print_orders "$count" 0 >good
	print_orders "$count" 1000 >mixed
	print_orders $((count / 10)) 0 >tenth
	alternate 'copy: time_loading copy good' 'good: with_gateway 8 time_loader good' \
	    'mixed: with_gateway 8 time_loader mixed' 'tenth: with_gateway 8 time_loader tenth'
	stop_postgres
	title "$count records of 100 B from 8 partitions into PostgreSQL"
	figure records_per_s krec/s 1e3
	show copy 'COPY from memory'
	show good load_postgres.py copy '>=0.5x'
	show mixed '1 in 1,000 refused' copy
	figure peak_kib MiB 1024
	show tenth 'a tenth of the backlog'
	show good 'the whole backlog' tenth '<=1.1x'
}
