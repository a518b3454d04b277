#!/bin/bash
# make bench-peers: the same work on Apache Kafka, Redis Streams and the broker. Runs in the build directory.
#
# shellcheck disable=SC2317 # run_rows and alternate call the functions
# shellcheck source=tests/bench/broker.sh
. "$(dirname "$0")/broker.sh"
# shellcheck source=tests/kit/kafka.sh
. "$(dirname "$0")/../kit/kafka.sh"

warmup_s=${BENCH_WARMUP:-30}
read_records=${BENCH_RECORDS:-20000000}
payload=$(printf '%100s' '' | tr ' ' x)

# start_redis APPENDFSYNC: with an append-only file that is never rewritten, and no snapshots.
start_redis() {
	redis_port=$(free_ports 1)
	mkdir redis
	redis-server --bind 127.0.0.1 --port "$redis_port" --dir redis --save '' --appendonly yes --appendfsync "$1" \
	    --auto-aof-rewrite-percentage 0 >redis/log &
	redis=$!
	await_line $redis redis/log 'Ready to accept'
}

# redis_rate REQUESTS ARGUMENT...: prints the requests per second.
redis_rate() {
	redis-benchmark -h 127.0.0.1 -p "$redis_port" --csv -n "$@" | awk -F '"' 'NR == 2 { printf "%d\n", $4 }'
}

# redis_run RECORDS_PER_REQUEST TRIAL_REQUESTS ARGUMENT...: the tool has no time limit, so a trial sizes the run.
redis_run() {
	local rate
	rate=$(redis_rate "${@:2}")
	rate=$(redis_rate $(((rate * ms / 1000 / $2 + 1) * $2)) "${@:3}")
	echo "records_per_s $((rate * $1))"
}

# redis_write APPENDFSYNC TRIAL_REQUESTS ARGUMENT...
redis_write() {
	start_redis "$1"
	redis_run 1 "${@:2}"
	kill_tree "$redis"
	rm -r redis
	sync .
}

redis_produce() {
	redis_write no 40000 -c 4 -P 500 XADD t '*' v "$payload"
}

# redis_forced PRODUCERS STREAMS
redis_forced() {
	redis_write always $((100 * $1)) -c "$1" -r "$2" XADD t:__rand_int__ '*' v "$payload${payload:0:28}"
}

# kafka_producer TOPIC RECORDS: replaces the shell. A payload file saves the tool from making random bytes.
kafka_producer() {
	echo "$payload" >payload
	exec "${kafka_java[@]}" org.apache.kafka.tools.ProducerPerformance --bootstrap-server "$kafka_servers" --topic "$1" \
	    --num-records "$2" --throughput -1 --payload-file payload --reporting-interval "$ms" --command-property acks=1 \
	    enable.idempotence=false batch.size=262144 linger.ms=5 send.buffer.bytes=-1 request.timeout.ms=3600000 \
	    delivery.timeout.ms=7200000
}

# Keeps Kafka's write-back out of the next side. Retention may remove a segment meanwhile.
kafka_flush() {
	sync "$scratch"/kafka/0/data/*/*.log 2>/dev/null || :
}

# One warm producer serves all rounds, and is stopped between them. Its first report includes the pause and is ignored.
kafka_produce() {
	kill -CONT "$load"
	for _ in ignored measured; do
		: >load.log
		await_line "$load" load.log records/sec
	done
	kill -STOP "$load"
	awk '/records sent/ { print "records_per_s", $4; exit }' load.log
	kafka_flush
}

# Each pass needs a new JVM, so only the second half of the log counts.
kafka_read() {
	kafka_tool ConsumerPerformance --bootstrap-server "$kafka_servers" --topic read --num-records "$read_records" \
	    --group "pass-$EPOCHREALTIME" --timeout 60000 --show-detailed-stats --hide-header --reporting-interval 50 \
	    --date-format D:H:m:s.SSS --command-property max.poll.records=10000 |
	    awk -F '[:,]' -v half=$((read_records / 2)) '/^[0-9]+:/ && $8 >= half {
		time = (($1 * 24 + $2) * 60 + $3) * 60 + $4
		records = $8
		if (!first_time) { first_time = time; first_records = records }
	    } END { if (time > first_time) print "records_per_s", (records - first_records) / (time - first_time) }'
}

# kafka_forced PRODUCERS PARTITIONS
kafka_forced() {
	probe kafka-forced "$ms" "${kafka_servers##*:}" "$@"
}

# warm_up COMMAND...
warm_up() {
	local deadline=$((SECONDS + warmup_s))
	while [ $SECONDS -lt $deadline ]; do
		"$@" >/dev/null
	done
}

# show_peers GOAL: the ratio is to the faster peer.
show_peers() {
	local best
	figure records_per_s krec/s 1e3
	show 1 "Kafka $kafka_version"
	show 2 "Redis $(redis-server --version | sed 's/.* v=\([^ ]*\).*/\1/')"
	best=$({ summarize 1; summarize 2; } | awk '$1 > most { most = $1; side = NR } END { print side }')
	show 3 logbroker "$best" "$1"
}

row_produce() {
	kafka_topic produce 1 segment.bytes=$((512 << 20)) retention.bytes=$((4 << 30)) file.delete.delay.ms=0
	start_load records/sec kafka_producer produce 100000000000
	sleep "$warmup_s"
	alternate kafka_produce redis_produce 'fresh 1,flush_interval=off produce written 1 8 1000 100'
	stop_load
	title '100 B, large batches, written but not flushed'
	show_peers '>=5x'
}

row_read() {
	kafka_topic read 1
	(kafka_producer read "$read_records" >/dev/null)
	kafka_flush
	start_redis no
	redis_rate 1000 -c 1 XADD t '*' v "$payload" >/dev/null
	configure 1
	start_broker
	fill "$read_records"
	warm_up kafka_read
	alternate kafka_read 'redis_run 1000 100 -c 2 XRANGE t - + COUNT 1000' subscribe
	title '100 B, from memory'
	show_peers '>=5x'
}

kafka_forced_loads() {
	kafka_forced 1 1
	kafka_forced 64 1
	kafka_forced 64 64
}

# compare_forced PRODUCERS PARTITIONS GOAL TITLE
compare_forced() {
	alternate "kafka_forced $1 $2" "redis_forced $1 $2" "fresh $2 forced $1"
	title "128 B x 1, $4"
	show_peers "$3"
}

row_forced() {
	need_disk
	kafka_topic forced 64 flush.messages=1
	# This tool waits until each partition has its leader.
	kafka_tool GetOffsetShell --bootstrap-server "$kafka_servers" --topic forced >/dev/null
	warm_up kafka_forced_loads
	compare_forced 1 1 '>=2x' '1 producer'
	compare_forced 64 1 '>=2.5x' '64 producers, 1 partition'
	compare_forced 64 64 '>=1.5x' '64 producers, 64 partitions'
}

read -ra rows <<<"${BENCH_ROWS:-produce read forced}"
check_settings "${rows[@]}"
need java redis-server redis-benchmark
kafka_fetch || fail "cannot download Kafka; this needs mvn and access to Maven Central"
make_scratch
# Kafka flushes on its I/O threads, so more of them overlap more flushes.
kafka_start "$scratch/kafka" 1 num.io.threads=32 socket.send.buffer.bytes=-1 socket.receive.buffer.bytes=-1 \
    log.retention.check.interval.ms=1000 log.initial.task.delay.ms=0 || exit 1
run_rows "${rows[@]}"
