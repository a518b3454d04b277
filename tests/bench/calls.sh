# shellcheck shell=bash
# Each call of the libraries on several sizes and widths, beside Kafka's clients. goals.sh sources this file.
#
# The readers read TOPIC, and the writers write to TOPIC1. A shape is PARTITIONSxRECORD_BYTES, as in pipelines.sh.
#
# shellcheck disable=SC2154,SC2317 # method.sh, broker.sh and libraries.sh set the variables, and run_rows calls the functions

read -ra call_shapes <<<"${BENCH_SHAPES:-$(echo {1,8,64}x{100,1000,30000,100000,1000000})}"

# Prints the number of records for $shape.
count_calls() {
	local most=${BENCH_RECORDS:-500000} fitting=$((${BENCH_MEGABYTES:-150} * 1000000 / ${shape#*x}))
	echo $((fitting < most ? fitting : most))
}

read_in_kafka() {
	run_side kafka_read "$(count_calls)" "$kafka_servers" "$shape-t"
}

write_to_kafka() {
	run_side kafka_producer "$(count_calls)" "$kafka_servers" "$shape-t1"
	sync kafka/0/data/"$shape"-t1-*/*.log
}

# write_with WORK RECORDS
write_with() {
	run_side "$1" "$2" "127.0.0.1:$port" t1
	sync data/t1-*/*.log
}

# Needs a broker with the partitions of $shape.
compare_calls() {
	local language records few
	local -x RECORD_BYTES=${shape#*x}
	records=$(count_calls)
	few=$((records < 20000 ? records : 20000))
	prepare_backlog "$records"
	figure records_per_s krec/s 1e3
	for language in "${pipeline_languages[@]}"; do
		alternate 'kafka_read: read_in_kafka' "read: run_library read $records" "follow: run_library follow $records" \
		    "batches: run_library batches $records" "run: run_library consumer $few" 'kafka_write: write_to_kafka' \
		    "producer: write_with producer $records" "append_many: write_with append_many $records" \
		    "append: write_with append $(((few + 19) / 20))"
		title "${language_name[$language]}, $records records of ${shape#*x} B on ${shape%x*} partitions;" \
		    "Kafka $kafka_version"
		show kafka_read "${kafka_client[$language]} reads"
		show read read kafka_read
		show follow follow kafka_read
		show batches run_batches kafka_read
		show run run kafka_read
		show kafka_write "${kafka_client[$language]} writes"
		show producer producer kafka_write
		show append_many append_many kafka_write
		show append append kafka_write
	done
}

warm_calls() {
	local shape language deadline=$((SECONDS + warmup_s))
	while :; do
		for shape in "${call_shapes[@]}"; do
			for language in "${pipeline_languages[@]}"; do
				[ $SECONDS -lt $deadline ] || return 0
				RECORD_BYTES=${shape#*x} read_in_kafka
				RECORD_BYTES=${shape#*x} run_side kafka_producer "$(count_calls)" "$kafka_servers" warm
			done
		done
	done
}

row_calls() {
	local shape
	need_disk
	prepare_peers python "${pipeline_languages[@]}"
	start_tuned_kafka
	kafka_topic warm 8 "${warm_limits[@]}"
	for shape in "${call_shapes[@]}"; do
		fill_kafka "$(count_calls)" "$shape-t"
	done
	warm_calls >/dev/null
	sync -f .
	for shape in "${call_shapes[@]}"; do
		topic_count=2 durably with_gateway "${shape%x*}" compare_calls
	done
	kafka_stop
}
