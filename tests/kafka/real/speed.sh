#!/bin/bash
# Throughput and memory of mirror and serve, in turns with kcat on the same Kafka: one partition, acks=all with idempotence,
# no compression. The append times of the first and last record time each writer, so that no start-up counts.
# Readers are timed as whole commands.
#
#   BENCH_RECORDS    records in a run (2000000)
#   BENCH_SIZE       bytes in a record, a multiple of 4 up to 8 MiB (100); serve can miss the goal of 80 % with 8 MB
#   BENCH_ROUNDS     measured runs of each side (31); with fewer, chance alone can move a ratio by a fifth
#   BENCH_WARMUP     seconds of the same load before them (30)
#   BENCH_SIDES      some of "kcat_write mirror_write serve_write kcat_read serve_read"; a reader needs kcat_write
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

records=${BENCH_RECORDS:-2000000}
size=${BENCH_SIZE:-100}
message_limit=$((size + 1000000))
sides=${BENCH_SIDES:-kcat_write mirror_write serve_write kcat_read serve_read}
poll_seconds=0.5
# kcat writes about twice as fast with full batches (linger.ms) and a heap that does not shrink.
kcat_heap=glibc.malloc.trim_threshold=2000000000:glibc.malloc.top_pad=67108864

# Prints the records per second of the last run. Fails unless each run so far has added all its records.
print_append_rate() {
	local first last
	[ "$(kafka_end 0)" -eq $((run * records)) ]
	first=$(read_kafka -p 0 -o $(((run - 1) * records)) -c 1 -f %T)
	last=$(read_kafka -p 0 -o $((run * records - 1)) -c 1 -f %T)
	echo $((records * 1000 / (last - first)))
}

# print_read_rate COMMAND...
print_read_rate() {
	local began=${EPOCHREALTIME/./}
	"$@" >output
	echo $((records * 1000000 / (${EPOCHREALTIME/./} - began)))
	cmp input output >&2
	rm output
}

kcat_write() {
	local topic=$topic-kcat
	GLIBC_TUNABLES=$kcat_heap run_kcat -P -t "$topic" -p 0 -X enable.idempotence=true -X acks=all -X linger.ms=50 \
	    -X message.max.bytes=$message_limit -l input
	print_append_rate
}

mirror_write() {
	logbroker produce -a forced "$topic" input
	start_mirror
	await_mirror
	peak_mib "$mirror" >>"$scratch/mirror_write.mib"
	stop_process "$mirror"
	print_append_rate
}

serve_write() {
	local topic=$topic-serve
	start_serve_unflushed serve
	logbroker produce -b "$serve_address" "$topic" input
	peak_mib "$serve" >>"$scratch/serve_write.mib"
	stop_process "$serve"
	print_append_rate
}

kcat_read() {
	local topic=$topic-kcat
	GLIBC_TUNABLES=$kcat_heap print_read_rate read_kafka -p 0 -o $(((run - 1) * records)) -c "$records"
}

serve_read() {
	local topic=$topic-kcat
	start_serve serve --listen 127.0.0.1:0 --read-only "$topic"
	print_read_rate logbroker consume -b "$serve_address" --from $(((run - 1) * records)) "$topic/0"
	peak_mib "$serve" >>"$scratch/serve_read.mib"
	stop_process "$serve"
}

# run_sides SUFFIX: runs each side after a sync, so that earlier write-back does not slow it.
run_sides() {
	local side
	run=$((run + 1))
	for side in $sides; do
		sync -f .
		"$side" >>"$scratch/$side.$1"
	done
}

all_sides_move_their_records() {
	local name run=0 round warm
	new_topic 1
	for name in "$topic" "$topic-kcat" "$topic-serve"; do
		(kafka_prefer_fast_start && kafka_topic "$name" 1 message.timestamp.type=LogAppendTime retention.ms=-1 \
		    max.message.bytes=$((size + 1048576)))
	done
	head -c $((records * size * 3 / 4)) /dev/urandom | base64 -w "$size" >input
	start_broker
	warm=$((SECONDS + ${BENCH_WARMUP:-30}))
	while [ $SECONDS -lt $warm ]; do
		run_sides warmup
	done
	for ((round = 0; round < ${BENCH_ROUNDS:-31}; round++)); do
		run_sides rates
	done
	stop_broker
	echo "kafka: $round runs of $records records, $(nproc) cores, $(df --output=fstype . | tail -n 1);" \
	    "records/s, median (range)"
}

# summarize SIDE: prints "MEDIAN (LOWEST-HIGHEST)".
summarize() {
	sort -n "$scratch/$1.rates" | awk '{ rate[NR] = $1 } END { print rate[int((NR + 1) / 2)], "(" rate[1] "-" rate[NR] ")" }'
}

reaches_80_percent_of_kcat_within_256_mib() {
	local ours theirs percent peak
	ours=$(summarize "$1")
	theirs=$(summarize "kcat_${1#*_}")
	percent=$((100 * ${ours% *} / ${theirs% *}))
	peak=$(sort -n "$scratch/$1.mib" | tail -n 1)
	echo "kafka: ${1/_/ } $ours, kcat $theirs: $percent %; peak $peak MiB"
	[ $percent -ge 80 ]
	[ "$peak" -le 256 ]
}

start_shared_node
check all_sides_move_their_records
for side in $sides; do
	[[ $side == kcat_* ]] || check reaches_80_percent_of_kcat_within_256_mib "$side"
done
finish
