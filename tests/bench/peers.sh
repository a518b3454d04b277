#!/bin/bash
# make bench-peers: the same work on Apache Kafka, Redis Streams, Durable Streams and the broker. Runs in the build directory.
#
# shellcheck disable=SC2317 # run_rows and alternate call the functions
# shellcheck source=tests/bench/broker.sh
. "$(dirname "$0")/broker.sh"
# shellcheck source=tests/bench/durable.sh
. "$(dirname "$0")/durable.sh"
# shellcheck source=tests/bench/http.sh
. "$(dirname "$0")/http.sh"
# shellcheck source=tests/bench/placement.sh
. "$(dirname "$0")/placement.sh"

kafka_load=$(realpath "$(dirname "$0")/KafkaLoad.java")

start_java_client() {
	coproc java_client { exec "${kafka_java[@]}" "$kafka_load" "$kafka_servers"; }
}

# ask_java_client produce|read TOPIC MS
ask_java_client() {
	local line
	echo "$*" >&"${java_client[1]}"
	while read -r -u "${java_client[0]}" line || fail "the Java client ended"; [ "$line" ]; do
		echo "$line"
	done
}

# Keeps Kafka's write-back out of the next side. Retention may remove a segment meanwhile.
flush_kafka() {
	sync "$scratch"/kafka/0/data/*/*.log 2>/dev/null || :
}

# produce_to_kafka TOPIC MS
produce_to_kafka() {
	ask_java_client produce "$@"
	flush_kafka
}

# replay_to_kafka MS: the client builds no batches, so this is the limit of Kafka's server.
replay_to_kafka() {
	probe kafka-produce "$1" "${kafka_servers##*:}" 4 1
	flush_kafka
}

# send_singles forced|unforced PRODUCERS PARTITIONS
send_singles() {
	probe "kafka-$1" "$ms" "${kafka_servers##*:}" "${@:2}"
	flush_kafka
}

# show_figure KEY UNIT DIVISOR LABEL BASELINE_SIDE [GOAL]
show_figure() {
	figure "$1" "$2" "$3"
	show kafka "$4, Kafka"
	! grep -q '^prebuilt ' samples || show prebuilt '  prebuilt batches'
	! grep -q '^kafka_flush ' samples || show kafka_flush '  with flushes'
	show redis "$4, Redis"
	! grep -q '^redis_flush ' samples || show redis_flush '  with flushes'
	show broker "$4, broker" "$5" "${6:-}"
	! grep -q '^written ' samples || show written '  visibility = written' "$5" "${6:-}"
}

# show_peers BASELINE_SIDE [GOAL]
show_peers() {
	show_figure records_per_s krec/s 1e3 rate "$@"
	[ "$ms" -le 1000 ] || show_figure worst_second_records krec/s 1e3 'worst second' "$1"
	show_figure p99_ms ms 1 p99 "$1"
	show_figure max_ms ms 1 'longest wait' "$1"
}

# The broker and Kafka's client each have a window of 2 MiB: eight batches of 256 KiB.
row_produce() {
	local ms=$long_ms limits=("segment.bytes=$((512 << 20))" "retention.bytes=$((4 << 30))" file.delete.delay.ms=0)
	need_disk
	kafka_topic stream 1 "${limits[@]}"
	kafka_topic flushed 1 "${limits[@]}" flush.messages=1
	start_java_client
	produce_to_kafka stream $((warmup_s * 1000 + 1)) >/dev/null
	alternate "kafka: produce_to_kafka stream $ms" "prebuilt: replay_to_kafka $ms" "kafka_flush: produce_to_kafka flushed $ms" \
	    'redis: fresh_redis no raw redis-produce 4 1' 'redis_flush: fresh_redis always raw redis-produce 4 1' \
	    'broker: durably fresh 1 produce written 1 8 2500 100' 'written: fresh 1 produce written 1 8 2500 100'
	title "100 B, 2 MiB in flight, $long_seconds s; the broker is durable; ratios to Kafka without flushes"
	show_peers kafka '>=2x'
}

row_read() {
	local records=0
	kafka_topic read 1
	start_java_client
	while [ $records -lt "${BENCH_RECORDS:-10000000}" ]; do
		produce_to_kafka read 500 >filled
		records=$((records + $(sed -n 's/^records //p' filled)))
	done
	durably configure 1
	start_broker
	fill "$records"
	start_redis no
	ms=100 raw redis-produce 4 1 >/dev/null
	sync redis/*/*
	ask_java_client read read $((warmup_s * 1000 + 1)) >/dev/null
	alternate "kafka: ask_java_client read read $ms" 'redis: raw redis-read 2 1' 'broker: subscribe'
	title "$records cached records of 100 B; ratios to Kafka"
	show_peers kafka '>=4x'
}

# compare_singles PRODUCERS PARTITIONS [GOAL]
compare_singles() {
	alternate "kafka: send_singles unforced $1 $2" "kafka_flush: send_singles forced $1 $2" \
	    "redis: fresh_redis no raw redis-singles $1 $2" "redis_flush: fresh_redis always raw redis-singles $1 $2" \
	    "broker: durably fresh $2 journaled raw singles $1 $2" "written: fresh $2 raw singles $1 $2"
	title "100 B x 1; producers: $1, partitions: $2; the broker is durable; ratios to Redis with flushes"
	show_peers redis_flush "${3:-}"
}

row_singles() {
	local topic
	need_disk
	kafka_topic unforced 64
	kafka_topic forced 64 flush.messages=1
	for topic in unforced forced; do
		# This tool waits until each partition has its leader.
		kafka_tool GetOffsetShell --bootstrap-server "$kafka_servers" --topic $topic >/dev/null
		ms=$((warmup_s * 1000 + 1)) send_singles $topic 64 64 >/dev/null
	done
	compare_singles 1 1
	compare_singles 64 1
	compare_singles 64 64 '>=1.2x'
}

# Unlike schedstat, this includes the threads that have ended. A tick is 10 ms.
streams_cpu_ns() {
	awk '{ printf "%.0f\n", ($14 + $15) * 1e7 }' "/proc/$load/stat"
}

# compare_posts ACK DURABILITY CONNECTIONS:PARTITIONS:RATE_GOAL:CPU_GOAL...
compare_posts() {
	local client=${BENCH_CLIENT:-probe} shape connections count rate cpu post
	if ! type -P durable-streams-server >/dev/null; then
		title 'skipped; run "cargo install --locked durable-streams --version 0.1.5", and add its program to PATH'
		return
	fi
	need curl "$client"
	need_disk
	for shape in "${@:3}"; do
		IFS=: read -r connections count rate cpu <<<"$shape"
		post="post_with_$client $connections $count $1"
		alternate_builds "peer: fresh_streams $2 $count count_cpu streams_cpu_ns $post" \
		    "broker: with_gateway $count count_cpu broker_cpu_ns $post"
		title "256 B x 1, $1, $connections connections of $client, to a random partition of $count; the peer has $2"
		figure records_per_s krec/s 1e3
		show peer 'rate, Durable Streams'
		show_builds broker 'rate, gateway' peer "${rate:+>=${rate}x}"
		figure request_ns us 1e3
		show peer 'CPU, Durable Streams'
		show_builds broker 'CPU, gateway and broker' peer "${cpu:+<=${cpu}x}"
	done
}

row_http_written() {
	compare_posts written memory 64:1:1.1:1.0 64:8:0.95:1.3 64:64:0.9:1.3 1000:64:0.9:1.2 8:8 1:8
}

row_http_forced() {
	compare_posts forced wal 64:1:1.2:0.85 64:8:1.0:1.1 64:64:0.9:1.3
}

start_kafka() {
	need redis-server
	kafka_fetch || fail "Kafka needs JDK 25, and at first mvn and access to Maven Central"
	# Kafka flushes on its I/O threads, so more of them overlap more flushes.
	kafka_start "$scratch/kafka" 1 num.io.threads=32 socket.send.buffer.bytes=-1 socket.receive.buffer.bytes=-1 \
	    log.retention.check.interval.ms=1000 log.initial.task.delay.ms=0 || exit 1
	echo "Kafka $kafka_version, Redis $(redis-server --version | sed 's/.* v=\([^ ]*\).*/\1/')"
}

http_rows='http_written http_forced'
[ -x "$build/loggateway" ] || http_rows=
read -ra rows <<<"${BENCH_ROWS:-produce read singles $http_rows}"
check_settings "${rows[@]}"
make_scratch
[[ ! " ${rows[*]} " =~ \ (produce|read|singles)\  ]] || start_kafka
run_rows "${rows[@]}"
