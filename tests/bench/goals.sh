#!/bin/bash
# make bench: the broker beside its baselines and goals. Runs in the build directory.
#
# shellcheck disable=SC2317 # run_rows and alternate call the functions
# shellcheck source=tests/bench/broker.sh
. "$(dirname "$0")/broker.sh"
# shellcheck source=tests/bench/calls.sh
. "$(dirname "$0")/calls.sh"
# shellcheck source=tests/bench/clients_python.sh
. "$(dirname "$0")/clients_python.sh"
# shellcheck source=tests/bench/clients_go.sh
. "$(dirname "$0")/clients_go.sh"
# shellcheck source=tests/bench/clients_node.sh
. "$(dirname "$0")/clients_node.sh"
# shellcheck source=tests/bench/day.sh
. "$(dirname "$0")/day.sh"
# shellcheck source=tests/bench/delivery.sh
. "$(dirname "$0")/delivery.sh"
# shellcheck source=tests/bench/durable.sh
. "$(dirname "$0")/durable.sh"
# shellcheck source=tests/bench/http.sh
. "$(dirname "$0")/http.sh"
# shellcheck source=tests/bench/libraries.sh
. "$(dirname "$0")/libraries.sh"
# shellcheck source=tests/bench/linger.sh
. "$(dirname "$0")/linger.sh"
# shellcheck source=tests/bench/loader.sh
. "$(dirname "$0")/loader.sh"
# shellcheck source=tests/bench/modes.sh
. "$(dirname "$0")/modes.sh"
# shellcheck source=tests/bench/pipelines.sh
. "$(dirname "$0")/pipelines.sh"
# shellcheck source=tests/bench/producers.sh
. "$(dirname "$0")/producers.sh"
# shellcheck source=tests/bench/scrape.sh
. "$(dirname "$0")/scrape.sh"
# shellcheck source=tests/bench/placement.sh
. "$(dirname "$0")/placement.sh"
# shellcheck source=tests/bench/sizing.sh
. "$(dirname "$0")/sizing.sh"
# shellcheck source=tests/bench/stored.sh
. "$(dirname "$0")/stored.sh"
# shellcheck source=tests/bench/sustained.sh
. "$(dirname "$0")/sustained.sh"
# shellcheck source=tests/bench/tool.sh
. "$(dirname "$0")/tool.sh"
# shellcheck source=tests/blackbox/links/link.sh
. "$(dirname "$0")/../blackbox/links/link.sh"

row_P1() {
	alternate_builds "bare: probe bare-write $ms 100 100 0" 'broker: fresh 1 raw produce' \
	    'held: with_neighbours fresh 1 holding 1000 raw produce'
	title 'PRODUCE, 100 B x 100, written, 64 in flight'
	figure records_per_s Mrec/s 1e6
	show bare 'bare pwrite'
	show_builds broker broker bare '>=0.9x'
	show held 'with 1,000 held FETCHes' bare '>=0.9x'
}

# The client matches only the last entry of an access list of maximum length.
produce_with_rules() {
	configure 1 "allow_write=$(echo 10.0.0.{1..15}) 127.0.0.1"
	start_broker
	raw produce
	discard_broker
}

row_P1b() {
	alternate 'fresh 1 raw produce' produce_with_rules
	title 'P1 with access rules'
	figure records_per_s Mrec/s 1e6
	show 1 'no rules'
	show 2 '16 entries' 1 '>=0.97x'
}

row_small() {
	alternate_builds 'broker_produce: fresh 1 raw singles 16 1' 'broker_fetch: fresh 1 fetch_singles'
	title 'small requests on 16 connections, 1 in flight each'
	figure records_per_s k/s 1e3
	show_builds broker_produce 'PRODUCE of one record'
	show_builds broker_fetch 'FETCH of one record'
}

fetch_singles() {
	fill 1
	raw fetches 16 1
}

# start_filled PARTITIONS RECORDS [KEY=VALUE...]
start_filled() {
	configure "$1" "${@:3}"
	start_broker
	fill "$2"
}

row_P3() {
	start_filled 1 100000
	alternate "probe bare-sendfile $ms" 'raw fetch'
	title 'FETCH of a cached MiB, 2 in flight'
	figure log_bytes_per_s GB/s 1e9
	show 1 'bare sendfile'
	show 2 broker 1 '>=0.87x'
}

row_P4c() {
	need_disk
	alternate "probe bare-write $ms 1000 250 1" "probe bare-write $ms 1000 250 32" 'fresh 1 produce forced 32 1 250 1000'
	title '32 producers, 1,000 B x 250, forced, 1 in flight each'
	figure records_per_s MB/s 1e3
	show 1 'bare, flush per batch'
	show 3 broker 1
	show 2 'bare, flush per 32'
	show 3 broker 2 '>=1.1x'
}

# follow TOPIC
follow() {
	bench e2e "$1" --duration "${ms}ms" --rate 10000
}

# show_latencies BASELINE_LABEL LABEL P50_GOAL P99_GOAL
show_latencies() {
	figure p50_ms ms
	show 1 "p50, $1"
	show 2 "p50, $2" 1 "$3"
	figure p99_ms ms
	show 1 "p99, $1"
	show 2 "p99, $2" 1 "$4"
}

watch_idle() {
	local before
	before=$(broker_cpu_ns)
	sleep "$seconds"
	echo "cpu_us_per_s $((($(broker_cpu_ns) - before) / ms))"
	echo "broker_kib $(broker_kib)"
}

# watch_held FETCHES
watch_held() {
	local before
	before=$(broker_kib)
	holding "$1" watch_idle >held
	awk -v before="$before" -v count="$1" '{ print } $1 == "broker_kib" { print "each_kib", ($2 - before) / count }' held
}

row_P6() {
	with_neighbours alternate 'fresh 1 watch_idle' "fresh 1 watch_held $(largest_count)"
	title "$(largest_count) connections with a held FETCH"
	figure broker_kib MiB 1024
	show 1 'memory without them'
	show 2 'memory with them' 1
	figure each_kib KiB
	show 2 'memory for each' '' '<=4'
	figure cpu_us_per_s ms/s 1e3
	show 1 'CPU without them'
	show 2 'CPU with them' 1 '<=1'
}

# The replaying client has a low priority, because it would normally run on another machine.
follow_beside_replay() {
	start_load ready nice -n 19 probe replay "$port"
	follow "$1"
	stop_load
}

row_P7() {
	need_disk
	with_neighbours start_filled 1 5000000 segment_bytes=128MiB
	alternate 'follow_beside_replay far' 'follow_beside_replay near'
	title 'producer to follower, 10,000 records/s, beside a replay of 540 MB from the disk'
	show_latencies 'other worker' 'same worker' '' '<=2x'
}

# time_start DIRECTORY
time_start() {
	cd "$1" || return
	start_broker
	echo "elapsed_us $start_us"
	stop_cleanly
	cd ..
}

# make_segments DIRECTORY COUNT: copies a segment of 100 records. The first start builds the manifest.
make_segments() {
	mkdir -p "$1/data/t-0"
	cp broker.ini "$1"
	seq -f "$1/data/t-0/%020.0f.log" 0 100 $(($2 * 100 - 1)) |
	    xargs -n 500 sh -c 'head -c 10800 data/t-0/*.log | tee "$@"' sh >/dev/null
	sync -f "$1"
	time_start "$1" >/dev/null
}

row_P8() {
	need_disk
	start_filled 1 100
	stop_cleanly
	make_segments one 1
	make_segments many 10000
	rm -r data
	alternate 'time_start '{one,many}
	title 'start after a clean stop'
	figure elapsed_us ms 1e3
	show 1 'start, 1 segment'
	show 2 'start, 10,000 segments' 1 '<=50'
}

# wait_beside COMMAND...: runs the command during the load. `logbroker bench` prints a notice when its load starts.
wait_beside() {
	local client
	rm -f bench.log
	ms=$((ms > 1000 ? ms : 1000)) produce written 1000 128 1 100 --rate 10000 &
	client=$!
	await_line $client bench.log .
	sleep 0.2
	"$@" >command.log 2>&1 || fail "$*: $(cat command.log)"
	[ ! -s bench.json ] || fail "the load ended before '$*' did; raise BENCH_SECONDS"
	wait $client
}

row_P9() {
	alternate 'fresh 1 wait_beside '{true,'logbroker restart-worker 0'}
	title 'longest wait of 1,000 connections, 100 B x 1, written, 10,000/s'
	figure max_ms ms
	show 1 'without a restart'
	show 2 'with restart-worker' 1 '<=2x'
}

time_killed_worker() {
	local worker began
	logbroker produce t <<<before
	worker=$(pgrep -P "$broker")
	began=${EPOCHREALTIME/./}
	kill -KILL "$worker"
	logbroker produce --retry t <<<after
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
}

row_crash() {
	alternate 'fresh 1 time_killed_worker'
	title 'from SIGKILL of a worker to the next acknowledgement'
	figure elapsed_us ms 1e3
	show 1 'logbroker produce' '' '<=1000'
}

# repeating COMMAND CLIENT...: runs the client while the command is repeated.
repeating() {
	start_load ready sh -c "echo ready; while $1 >/dev/null; do sleep 0.1; done"
	"${@:2}"
	stop_load
}

request_beside() {
	repeating "$*" produce written 1 128 1 100 --rate 10000
}

# A new connection waits for the supervisor, too.
connect_beside() {
	repeating "$*" raw connect
}

row_clients() {
	with_neighbours configure 1
	start_broker
	start_load ready probe hold "$port" "$(largest_count)"
	[ "$(logbroker clients | wc -l)" -gt "$(largest_count)" ] || fail 'logbroker clients does not list all connections'
	alternate {request,connect}'_beside '{true,'logbroker clients'}
	title "longest wait while logbroker clients lists $(largest_count) connections, with pauses of 0.1 s"
	figure max_ms ms
	show 1 'request, no listing'
	show 2 'request, listing' 1 '<=5'
	show 3 'connect, no listing'
	show 4 'connect, listing' 3 '<=5'
}

weigh_sleepers() {
	local broker
	start_load ready sh -c 'sleep 60 & echo ready; wait'
	broker=$load
	echo "broker_kib $(broker_kib)"
	stop_load
}

row_P10() {
	alternate weigh_sleepers 'fresh 1 watch_idle'
	title 'memory of an idle broker'
	figure broker_kib MiB 1024
	show 1 '2 sleeping processes'
	show 2 'supervisor, 1 worker' 1 '<=2.5'
}

# The measurement lasts at least 1.5 s, so that it includes a periodic flush.
follow_beside_bulk() {
	start_load . logbroker bench produce t --duration 1h --in-flight 64
	ms=$((ms > 1500 ? ms : 1500)) follow "$1"
	stop_load
}

row_P11() {
	need_disk
	with_neighbours alternate 'fresh 1 follow_beside_bulk '{far,near}
	title 'producer to follower, 10,000 records/s, beside the load of P1 on another topic'
	show_latencies 'other worker' 'same worker' '<=3x' '<=3x'
}

# make_lines COUNT: JSON lines of 100 bytes.
make_lines() {
	seq 1000000 $((999999 + $1)) |
	    sed 's|^|{"level":"info","message":"the request was answered from the cache","path":"/orders/7","id":|; s/$/}/' >lines
	sync lines
}

row_P12() {
	make_lines "${BENCH_RECORDS:-3000000}"
	alternate 'reused '{1,1000}' timed logbroker produce t ../lines'
	title "logbroker produce, $(wc -l <lines) lines of 100 B, written"
	figure elapsed_us s 1e6
	show 1 '1 partition'
	show 2 '1,000 partitions' 1 '<=2x'
}

row_P13() {
	start_filled 150 3000000
	alternate 'timed logbroker consume '{t/0,t}
	title 'peak memory of logbroker consume, 2 MB of backlog per partition'
	figure client_kib MiB 1024
	show 1 '1 partition'
	show 2 '150 partitions' 1 '<=64'
}

row_P15() {
	configure 1
	start_broker
	make_lines 2000000
	timed logbroker produce -a forced t lines >/dev/null
	alternate 'timed logbroker consume t -o '{text,jsonl}
	title 'logbroker consume, 2 M JSON lines of 100 B, to /dev/null'
	figure elapsed_us ms 1e3
	show 1 'plain lines'
	show 2 '-o jsonl' 1 '<=2x'
}

# The broker's clock gains a second at each reading, so each request to "near" gets a time mark.
fill_quiet() {
	stop_cleanly
	LD_PRELOAD=$build/tests/faults/wallclock.so WALLCLOCK_RUSHES=1 start_broker
	bench produce near -n "$1" --batch-records 1 --in-flight 1 >/dev/null
	stop_cleanly
	start_broker
	[ "$(logbroker tail -n 100 --times near | cut -f 1 | uniq | wc -l)" = 100 ] || fail 'the quiet topic lacks time marks'
}

row_times() {
	with_neighbours start_filled 1 1000000
	fill_quiet 1000000
	alternate 'timed logbroker consume '{t,near}{,' --times'}
	title 'logbroker consume, 1 M records of 100 B, to /dev/null'
	figure elapsed_us ms 1e3
	show 1 'busy topic'
	show 2 '--times' 1 '<=2x'
	show 3 'a mark for each record'
	show 4 '--times' 3 '<=2x'
}

# time_copy COMMAND...: the command creates the directory "copy".
time_copy() {
	rm -rf copy
	sync -f .
	timed "$@"
}

copy_with_cp() {
	time_copy sh -c 'cp -r --reflink=never data copy && sync -f copy'
}

row_backup() {
	need_disk
	start_filled 4 5000000 segment_bytes=64MiB
	alternate copy_with_cp 'time_copy logbroker backup copy'
	title 'a first backup of 540 MB in 4 partitions'
	figure elapsed_us ms 1e3
	show 1 'cp and sync'
	show 2 'logbroker backup' 1 '<=1.5x'
}

# over_link copy|produce|consume: the client is of the same build as the broker.
over_link() {
	LOGBROKER_BUILD=$broker_build TMPDIR=$PWD "$links/rates.sh" "$1"
}

row_link() {
	can_make_links || fail 'link needs access to /dev/net/tun, and root or user namespaces'
	alternate_builds 'copy: over_link copy' 'broker_produce: over_link produce' 'broker_consume: over_link consume'
	title '100 MB in 1 partition, over 1 Gbit/s with a round trip of 150 ms'
	figure bytes_per_s MB/s 1e6
	show copy 'plain TCP copy'
	show_builds broker_produce 'logbroker produce' copy '>=0.7x'
	show_builds broker_consume 'logbroker consume' copy '>=0.7x'
}

link_row='link'
if [ -z "${BENCH_ROWS:-}" ] && ! can_make_links; then
	echo 'bench: the row link is left out; it needs access to /dev/net/tun, and root or user namespaces' >&2
	link_row=
fi
placement_rows='local_forced local_bulk local_roaming far_forced far_batches far_plain far_cold far_independent far_interval'
http_rows='post post1 post_cpu keyed key_delim get sse topic_get topic_sse limit until polls catch_up local_posts far_posts'
http_rows+=' linger_backlog linger_stream linger_wait'
durable_rows='durable_one durable_many durable_apart durable_file durable_quiet'
http_rows+=' durable_topics'
if can_make_disks; then
	placement_rows+=' cloud_forced' http_rows+=' cloud_posts day_broker day_readers'
	durable_rows+=' durable_one_cloud durable_many_cloud durable_apart_cloud durable_file_cloud'
	http_rows+=' durable_topics_cloud durable_wide_cloud durable_writes'
elif [ -z "${BENCH_ROWS:-}" ]; then
	echo 'bench: the rows on the cloud disk are left out; they need root, /dev/fuse and a loop device' >&2
fi
[[ -x $build/loggateway && -x ${before_build:-$build}/loggateway ]] || http_rows=
read -ra rows <<<"${BENCH_ROWS:-steady full forced1 forced8 forced64 subscription followers delivery replay sequence random start \
    backup clients crash times modes P1 P1b P3 P4c P6 P7 P8 P9 P10 P11 P12 P13 P15 $link_row $placement_rows \
    file pipe exec exec_batch exec_all $durable_rows $http_rows}"
check_settings "${rows[@]}"
make_scratch
run_rows "${rows[@]}"
