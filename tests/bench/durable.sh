# shellcheck shell=bash
# The rows for the default, `visibility = durable`, beside Redis with `appendfsync always`. Other scripts source this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

host_preload=$PWD/tests/faults/host.so

# Ends the row if Redis is missing.
skip_without_redis() {
	! type -P redis-server >/dev/null || return 0
	title 'skipped, because Redis is the baseline; install redis-server'
	exit 0
}

# journaled LOAD...: measures the load after it has made the journals.
journaled() {
	make_journals "$@"
	throttled "$@"
}

# alternate_durably REDIS_LOAD SIDE...
alternate_durably() {
	skip_without_redis
	need_disk
	durably alternate_builds "redis: fresh_redis always throttled $1" "${@:2}"
}

# show_rates TITLE GOAL
show_rates() {
	title "$1"
	figure p99_ms ms
	show redis 'p99, Redis'
	show_builds broker 'p99, broker' redis
	figure records_per_s krec/s 1e3
	show redis 'rate, Redis'
	show_builds broker 'rate, broker' redis "$2"
}

# compare_clients CLIENTS PARTITIONS GOAL
compare_clients() {
	alternate_durably "raw redis-singles $1 $2" "broker: fresh $2 journaled raw singles $1 $2"
	show_rates "100 B x 1, 1 in flight each; clients: $1, partitions: $2" "$3"
}

row_durable_one() {
	compare_clients 1 1 '>=1.2x'
}

row_durable_one_cloud() {
	on_cloud_disk compare_clients 1 1 '>=2x'
}

row_durable_many() {
	compare_clients 64 8 '>=1.3x'
}

row_durable_many_cloud() {
	on_cloud_disk compare_clients 64 8 '>=2x'
}

row_durable_apart() {
	compare_clients 64 64 '>=1.2x'
}

row_durable_apart_cloud() {
	on_cloud_disk compare_clients 64 64 '>=1.7x'
}

# as_rate COMMAND...: turns the time for each record into a rate.
as_rate() {
	"$@" | awk '$1 == "record_ns" || $1 == "append_ns" { print "records_per_s", 1e9 / $2 }'
}

row_durable_python() {
	install_python_peer
	alternate_durably 'as_rate run_python xadd' 'broker: with_gateway 1 warmed as_rate run_python append'
	title 'Python: one append of 100 B at a time'
	figure records_per_s krec/s 1e3
	show redis 'redis-py, XADD'
	show_builds broker append redis '>=1.0x'
}

row_durable_libraries() {
	need go node
	env -C "$go_source" go build -buildvcs=false -o "$PWD/append" .
	alternate_durably 'raw redis-singles 1 1' 'broker_c: fresh 1 warmed produce written 1 1 1 100' \
	    'broker_go: with_gateway 1 warmed as_rate go_append logbroker' \
	    'broker_node: with_gateway 1 warmed as_rate run_node logbroker'
	title 'one append of 100 B at a time'
	figure records_per_s krec/s 1e3
	show redis 'Redis, a plain socket'
	show_builds broker_c 'C, logbroker bench' redis
	show_builds broker_go Go redis
	show_builds broker_node Node.js redis
}

# with_topics TOPICS PARTITIONS COMMAND...: like with_gateway. Each topic has that many partitions.
with_topics() {
	local topic_count=$1 all_partitions=$(($1 * $2))
	with_gateway "${@:2}"
}

# post_events CONNECTIONS RATE: each event goes to a random partition of with_topics. With a rate of 0, there is no pause.
post_events() {
	raw http-topics "$1" "$all_partitions" "$2" "$topic_count"
}

on_eight_processors() {
	[ -e "$host_preload" ] || fail "$host_preload is missing; make bench builds it"
	LD_PRELOAD=$host_preload HOST_PROCESSORS=8 "$@"
}

# compare_topics GOAL [GOAL_ON_EIGHT_PROCESSORS]
compare_topics() {
	local posts='with_topics 20 6 journaled post_events 64 0'
	alternate_durably 'raw redis-events 64 120 0' "broker: $posts" ${2:+"broker8: on_eight_processors $posts"}
	show_rates 'POST of 200 B x 1, 64 clients, to a random partition of 20 topics with 6 each' "$1"
	[ -z "${2:-}" ] || show_builds broker8 'as on 8 processors' redis "$2"
}

row_durable_topics() {
	compare_topics '>=0.85x'
}

row_durable_topics_cloud() {
	on_cloud_disk compare_topics '>=1.5x' '>=1.5x'
}

# The broker empties its journals only now and then. Redis has no such work, so a short round is enough for it.
post_for_long() {
	ms=$((long_ms * 2 / 5)) post_events 64 0 >/dev/null
	ms=$long_ms post_events 64 0
}

post_widely() {
	make_journals post_events 64 0
	throttled post_for_long
}

# With more connections, a descriptor limit below that of the shipped unit would spread the topic.
compare_wide() {
	local max_connections=1000
	alternate_durably 'raw redis-events 64 1000 0' 'broker: with_topics 1 1000 post_widely'
	show_rates "POST of 200 B x 1, 64 clients, to a random partition of 1,000, $long_seconds s" '>=1.2x'
}

row_durable_wide_cloud() {
	on_cloud_disk compare_wide
}

# Redis is much slower, so it gets a tenth of the lines.
make_files() {
	make_lines "${BENCH_RECORDS:-2000000}"
	head -n $(($(wc -l <lines) / 10 + 1)) lines |
	    awk '{ printf "*5\r\n$4\r\nXADD\r\n$1\r\nt\r\n$1\r\n*\r\n$1\r\nv\r\n$%d\r\n%s\r\n", length, $0 }' >commands
	sync commands
}

# rate_records COUNT COMMAND...
rate_records() {
	timed "${@:2}" | awk -v count="$1" '$1 == "elapsed_us" { print "records_per_s", count * 1e6 / $2 }'
}

pipe_commands() {
	need redis-cli
	rate_records $((line_count / 10 + 1)) redis-cli -h 127.0.0.1 -p "$port" --pipe <"$scratch/$row/commands"
}

produce_lines() {
	rate_records "$line_count" "$broker_build/logbroker" produce t "$scratch/$row/lines"
}

# compare_files GOAL
compare_files() {
	local line_count
	line_count=$(wc -l <"$scratch/$row/lines")
	alternate_durably pipe_commands 'broker1: fresh 1 throttled produce_lines' 'broker8: fresh 8 throttled produce_lines'
	title "a file with $line_count lines of 100 B"
	figure records_per_s krec/s 1e3
	show redis 'redis-cli --pipe'
	show_builds broker1 'produce, 1 partition' redis "$1"
	show_builds broker8 'produce, 8 partitions' redis "$1"
}

row_durable_file() {
	make_files
	compare_files '>=11x'
}

row_durable_file_cloud() {
	make_files
	on_cloud_disk compare_files '>=16x'
}

row_durable_quiet() {
	need_disk
	durably with_neighbours alternate_builds 'broker_far: fresh 1 follow_beside_bulk far' \
	    'broker_near: fresh 1 follow_beside_bulk near'
	title 'producer to follower, 10,000 records/s, beside a bulk producer on another topic'
	figure p50_ms ms
	show_builds broker_far 'p50, other worker'
	show_builds broker_near 'p50, same worker' broker_far
	figure p99_ms ms
	show_builds broker_far 'p99, other worker'
	show_builds broker_near 'p99, same worker' broker_far '<=2x'
}

# trickle RATE: the count begins after the records that made the journals are wiped from them.
trickle() {
	local before
	make_journals post_events 1 2000
	slow_down
	ms=3600000 post_events 64 "$1" >load.log 2>&1 &
	load=$!
	sleep 33
	before=$(read_metrics)
	count_disk sleep "$day_seconds" >../counts
	awk -v events=$(($(read_metrics | cut -d ' ' -f 1) - ${before%% *})) -v nominal=$(($1 * day_seconds)) \
	    '{ print $1, $2 * nominal / events }' ../counts
	stop_load
	speed_up
}

# count_writes RATE TOPICS PARTITIONS
count_writes() {
	http=127.0.0.1:0 with_topics "$2" "$3" trickle "$1"
}

# show_writes SHAPE KEY UNIT DIVISOR GOAL
show_writes() {
	figure "$2" "$3" "$4"
	show "written$1" "$2, written"
	show_builds "broker$1" "$2, durable" "written$1" "<=$5"
}

row_durable_writes() {
	local shapes=('1 1 1 3 14' '100 1 8 220 600' '100 20 6 260 870' '100 1 120 260 870')
	local sides=() shape rate count partitions writes kb side
	for shape in "${!shapes[@]}"; do
		side="count_writes ${shapes[shape]% * *}"
		sides+=("written$shape: $side" "broker$shape: durably $side")
		[ -z "$before_build" ] || sides+=("before_broker$shape: with_before_build durably $side")
	done
	together "${sides[@]}"
	for shape in "${!shapes[@]}"; do
		read -r rate count partitions writes kb <<<"${shapes[shape]}"
		title "events of 200 B on the cloud disk; each second: $rate, topics: $count, partitions of each: $partitions"
		show_writes "$shape" writes /s 1 "$writes"
		show_writes "$shape" bytes kB/s 1e3 "$kb"
	done
}
