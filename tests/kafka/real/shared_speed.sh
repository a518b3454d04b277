#!/bin/bash
# The write rate of serve with --shared, in turns with a plain serve on the same Kafka. Records have 100 bytes.
# The load "produce" sends a file in large batches. The load "bench" keeps 8 batches of 100 records in flight on 4 connections.
#
#   BENCH_RECORDS      records in a run (500000)
#   BENCH_ROUNDS       measured runs of each side (31); with fewer, chance alone can move a ratio by a fifth
#   BENCH_WARMUP       runs of each side before them (3)
#   BENCH_LOADS        some of "produce bench"
#   BENCH_PARTITIONS   the partition counts (1 64)
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

records=${BENCH_RECORDS:-500000}
warmup=${BENCH_WARMUP:-3}
declare -A address_of serve_of

run_produce() {
	logbroker produce --timeout 120s "$@" input
}

run_bench() {
	logbroker bench produce --timeout 120s --connections 4 -n "$records" "$@" >/dev/null 2>bench.err
}

# print_rate LOAD SIDE
print_rate() {
	local began=${EPOCHREALTIME/./}
	"run_$1" -b "${address_of[$2]}" "$topic-$2"
	echo $((records * 1000000 / (${EPOCHREALTIME/./} - began)))
}

# start_side SIDE [OPTION...]
start_side() {
	kafka_topic "$topic-$1" "$partitions" max.message.bytes=9437184
	topic=$topic-$1 start_serve_unflushed "$1" --timeout 120s "${@:2}"
	address_of[$1]=$serve_address
	serve_of[$1]=$serve
}

print_median() {
	sort -n | awk '{ value[NR] = $1 } END { print value[int((NR + 1) / 2)] }'
}

# The sides of a round meet the same noise, so the result is the median of the rounds' ratios.
shared_keeps_80_percent_of_the_rate() {
	local sides=(plain shared) round side percent
	new_topic "$2"
	head -c $((records * 75)) /dev/urandom | base64 -w 100 >input
	start_side plain
	start_side shared --shared
	for ((round = -warmup; round < ${BENCH_ROUNDS:-31}; round++)); do
		[ $round -ne 0 ] || rm -f ./*.rates
		for side in "${sides[@]}"; do
			print_rate "$1" "$side" >>"$side.rates"
		done
		sides=("${sides[1]}" "${sides[0]}")
	done
	paste shared.rates plain.rates | awk '{ print int(100 * $1 / $2) }' | sort -n >percents
	percent=$(print_median <percents)
	echo "kafka: $1 on $2 partitions, median records/s: shared $(print_median <shared.rates)," \
	    "plain $(print_median <plain.rates): $percent % ($(head -n 1 percents)-$(tail -n 1 percents));" \
	    "peak $(peak_mib "${serve_of[shared]}") MiB"
	for side in "${sides[@]}"; do
		[ "$(logbroker topics -b "${address_of[$side]}" -o jsonl | jq -s 'map(.watermark) | add')" -eq \
		    $(((warmup + round) * records)) ]
		stop_process "${serve_of[$side]}"
	done
	[ "$percent" -ge 80 ]
}

start_shared_node
kafka_prefer_fast_start
for load in ${BENCH_LOADS:-produce bench}; do
	for count in ${BENCH_PARTITIONS:-1 64}; do
		check shared_keeps_80_percent_of_the_rate "$load" "$count"
	done
done
finish
