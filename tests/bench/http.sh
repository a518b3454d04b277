# shellcheck shell=bash
# The rows for loggateway, each beside the native protocol. goals.sh, peers.sh and cloud.sh source this file.
#
# HTTP has one request in flight on a connection, so it gets as many connections as the native side has requests in flight.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

wrk_script=$(realpath "$(dirname "$0")/posts.lua")

# with_gateway PARTITIONS COMMAND...: like `fresh`, but the clients of the probe connect to the gateway.
# $log_keys goes into [log].
with_gateway() {
	need "$broker_build/loggateway"
	configure "$1" ${log_keys:+"$log_keys"}
	printf '%s\n' '[gateway]' listen=127.0.0.1:0 >>broker.ini
	: >broker.log
	start_broker
	await_line "$broker" broker.log '^gateway: address='
	port=$(sed -n 's/^gateway: address=127.0.0.1://p' broker.log)
	# The gateway may start after the broker is ready.
	holder=http-hold holding 1 true
	"${@:2}"
	discard_broker
}

# fresh_streams memory|wal STREAMS COMMAND...: runs the command against a new Durable Streams server. Its streams have the
# paths of the gateway's partitions.
fresh_streams() {
	port=$(free_ports 1)
	start_load listening durable-streams-server --host 127.0.0.1 --port "$port" --data-dir streams --durability "$1"
	curl -fsS --fail-early --noproxy '*' -X PUT -H 'Content-Type: text/plain' "127.0.0.1:$port/topics/t/[0-$(($2 - 1))]"
	"${@:3}"
	stop_load
	rm -r streams
	sync .
}

# post_with_CLIENT CONNECTIONS PARTITIONS ACK
post_with_probe() {
	local forced=1
	[ "$3" = forced ] || forced=0
	raw http-random "$1" "$2" $forced
}

post_with_wrk() {
	wrk -t 1 -c "$1" -d $(((ms + 999) / 1000)) -s "$wrk_script" "http://127.0.0.1:$port" -- "$2" "$3" | tail -n 2
}

# show_http UNIT DIVISOR NATIVE_LABEL LABEL GOAL
show_http() {
	figure records_per_s "$1" "$2"
	show native "$3"
	show_builds broker "$4" native "$5"
}

row_post() {
	alternate_builds 'native: fresh 1 produce written 1 8 1000 100' 'broker: with_gateway 1 raw http-batches 8 1'
	title '100 B x 1,000, written, 8 in flight: on 1 native connection, on 8 with HTTP'
	show_http Mrec/s 1e6 'bench produce' POST '>=0.5x'
}

row_post1() {
	alternate_builds 'native: fresh 1 raw singles 64 1' 'broker: with_gateway 1 raw http-singles 64 1'
	title '100 B x 1, written, 64 connections with 1 in flight each'
	show_http krec/s 1e3 PRODUCE POST '>=0.4x'
}

# count_cpu METER COMMAND...: adds the servers' processor time for each answer to the command's figures.
count_cpu() {
	local before
	before=$($1)
	"${@:2}" >load.out
	awk -v ns=$(($($1) - before)) '{ print } $1 == "answers" { print "request_ns", ns / $2 }' load.out
}

redis_cpu_ns() {
	awk '{ sum += $1 } END { printf "%.0f\n", sum }' "/proc/$redis"/task/*/schedstat
}

count_bare_cpu() {
	with_bare bare-relay '' count_cpu broker_cpu_ns raw http-singles 1 1
}

row_post_cpu() {
	local sides=('bare: count_bare_cpu' 'broker: with_gateway 1 count_cpu broker_cpu_ns raw http-singles 1 1') baseline=
	if type -P redis-server >/dev/null; then
		baseline=redis
		sides+=('redis: fresh_redis no count_cpu redis_cpu_ns raw redis-singles 1 1')
	fi
	alternate_builds "${sides[@]}"
	title "100 B x 1, written, 1 in flight: the servers' processor time for each"
	figure request_ns us 1e3
	[ -z "$baseline" ] || show redis 'Redis, XADD'
	show bare 'bare relay' "$baseline"
	show_builds broker POST "$baseline" "${baseline:+<=1.8x}"
}

row_polls() {
	local partitions sides baseline=
	! type -P redis-server >/dev/null || baseline=redis
	for partitions in 1 16 128; do
		sides=("broker: with_gateway $partitions count_cpu broker_cpu_ns raw http-poll 100 $partitions")
		[ -z "$baseline" ] || sides+=("redis: fresh_redis no count_cpu redis_cpu_ns raw redis-poll 100 $partitions")
		alternate_builds "${sides[@]}"
		title "100 followers of $partitions partitions, 100 B x 1: the servers' processor time for each delivered record"
		figure request_ns us 1e3
		[ -z "$baseline" ] || show redis 'Redis, XREAD BLOCK'
		show_builds broker 'long polls' "$baseline" "${baseline:+<=1.0x}"
	done
}

row_post_follower() {
	alternate_builds 'broker: with_gateway 1 count_cpu broker_cpu_ns raw http-poll 1 1'
	title "100 B x 1, written, 100 records/s: the servers' processor time for a POST and one follower's long poll"
	figure request_ns us 1e3
	show_change broker 'POST and poll' '<=1.05x'
}

row_keyed() {
	alternate 'each: with_gateway 64 raw http-shares 64 0' 'pairs: with_gateway 64 raw http-pairs 0' \
	    'each_forced: with_gateway 64 raw http-shares 64 1' 'pairs_forced: with_gateway 64 raw http-pairs 1'
	title '100 B x 500 with keys, over 64 partitions, 1 connection'
	figure records_per_s krec/s 1e3
	show each 'written, 64 POSTs'
	show pairs '  framing=pairs' each '>=4x'
	show each_forced 'forced, 64 POSTs'
	show pairs_forced '  framing=pairs' each_forced '>=10x'
}

row_key_delim() {
	alternate 'plain: with_gateway 8 raw http-lines 8' 'keyed: with_gateway 8 raw http-keyed-lines 8'
	title '100 B x 1,000 lines, written, over 8 partitions, 8 connections'
	figure records_per_s Mrec/s 1e6
	show plain 'without keys'
	show keyed key_delim plain '>=0.5x'
}

# get_cached_log COMMAND [ARGUMENT...]: COMMAND is one of the probe's HTTP readers.
get_cached_log() {
	fill 2000000
	raw "$@"
}

row_get() {
	alternate_builds 'native: fresh 1 subscribe_to_cached_log' 'broker: with_gateway 1 get_cached_log http-read 1'
	title 'reads 2 M cached records of 100 B, 1 connection with 1 request for 1 MiB in flight'
	show_http Mrec/s 1e6 'bench fetch' GET '>=0.5x'
}

# watch_streams FOLLOWERS
watch_streams() {
	holder=http-hold watch_held "$1"
}

count_followers() {
	local count
	count=$(largest_count)
	echo $((count < 5000 ? count : 5000))
}

row_sse() {
	local count
	count=$(count_followers)
	alternate_builds "native: with_neighbours fresh 1 watch_held $count" "broker: with_gateway 1 watch_streams $count"
	title "memory for each of $count idle followers, 1 connection and 1 request each"
	figure each_kib KiB
	show native 'held FETCH'
	show_builds broker SSE native '<=8'
}

row_topic_get() {
	local partitions sides=()
	for partitions in 1 8; do
		sides+=("each$partitions: with_gateway $partitions get_cached_log http-read $partitions"
		    "broker$partitions: with_gateway $partitions get_cached_log http-read-topic")
	done
	alternate_builds "${sides[@]}"
	title 'time for each of 2 M cached records of 100 B, 1 connection with 1 request in flight'
	figure record_ns ns
	for partitions in 1 8; do
		show "each$partitions" "$partitions x /topics/T/P"
		show_builds "broker$partitions" '  /topics/T/records' "each$partitions" '<=1.2x'
	done
}

catch_up() {
	fill 1200000
	count_cpu broker_cpu_ns raw http-catch-up 63
}

catch_up_uncached() {
	FAR_READ_US=2000 on_far_disk with_gateway 64 catch_up
}

row_catch_up() {
	alternate_builds 'broker: with_gateway 64 catch_up' 'broker_far: catch_up_uncached'
	title '63 readers at once, each of its own partition, records of 100 B'
	figure records_per_s Mrec/s 1e6
	show_change broker cached '>=0.9x'
	show_change broker_far '2 ms for each read' '>=0.9x'
	figure request_ns ns
	show_change broker 'cached, processor time'
}

row_limit() {
	alternate 'one: with_gateway 1 get_cached_log http-read-singles' 'many: with_gateway 64 get_cached_log http-read-singles'
	title 'GET with limit=1 from a cached topic, 1 connection'
	figure records_per_s krec/s 1e3
	show one '1 partition'
	show many '64 partitions' one '>=0.5x'
}

# get_until_now: curl reads the topic in one answer.
get_until_now() {
	need curl
	timed curl -fsS --noproxy '*' "127.0.0.1:$port/topics/t/records?until=now"
}

compare_until() {
	fill 5000000
	alternate 'timed logbroker consume t' get_until_now
	awk '$2 == "elapsed_us" { print $1, "records_per_s", 5000000 * 1e6 / $3 }' samples >rates && mv rates samples
}

row_until() {
	local partitions
	for partitions in 1 8; do
		with_gateway $partitions compare_until
		title "reads 5 M cached records of 100 B from $partitions partitions, as lines to /dev/null"
		figure records_per_s Mrec/s 1e6
		show 1 'logbroker consume'
		show 2 'curl, until=now' 1 '>=0.5x'
	done
}

# watch_topic FOLLOWERS: the partitions have records, so that the positions have fingerprints.
watch_topic() {
	fill 16000
	holder=http-hold-topic watch_held "$1"
}

row_topic_sse() {
	local count
	count=$(count_followers)
	alternate_builds "one: with_gateway 8 watch_streams $count" "broker: with_gateway 8 watch_topic $count"
	title "memory for each of $count idle SSE followers"
	figure each_kib KiB
	show one 'of 1 partition'
	show_builds broker 'of 8 partitions' one '<=16'
}
