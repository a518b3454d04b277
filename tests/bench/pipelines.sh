# shellcheck shell=bash
# A keyed pipeline from topic to topic in each library, beside Kafka's clients. goals.sh sources this file after libraries.sh.
#
# The programs of libraries.sh copy from TOPIC to TOPIC1. A shape is PARTITIONSxRECORD_BYTES.
#
# shellcheck disable=SC2154,SC2317 # method.sh, broker.sh and libraries.sh set the variables, and run_rows calls the functions

read -ra pipeline_shapes <<<"${BENCH_SHAPES:-8x100 64x100 8x10000 64x10000}"
read -ra pipeline_languages <<<"${BENCH_LANGUAGES:-python go node}"
pipeline_records=${BENCH_RECORDS:-200000}

# Prints the number of records for $shape.
count_shape() {
	echo $((${shape#*x} > 100 ? (pipeline_records + 19) / 20 : pipeline_records))
}

# copy_in_kafka t|flushed
copy_in_kafka() {
	run_side kafka_pipeline "$(count_shape)" "$kafka_servers" "$shape-$1"
	sync kafka/0/data/"$shape-$1"1-*/*.log
}

# fill_kafka RECORDS TOPIC [KEY=VALUE...]: also creates TOPIC1, with those settings. Both have the partitions of $shape.
fill_kafka() {
	language=python RECORD_BYTES=${shape#*x} run_side kafka_fill "$1" "$kafka_servers" "$2" "${shape%x*}" "${@:3}" >/dev/null
	sync kafka/0/data/"$2"-*/*.log
}

force_copies() {
	bench produce t1 --duration "${ms}ms" -a forced --connections 64 --in-flight 1 --batch-records 1 --record-size 128
}

# prepare_backlog RECORDS
prepare_backlog() {
	make_journals force_copies
	language=python run_side append_many "$1" "127.0.0.1:$port" t >/dev/null
}

# Needs a broker with the partitions of $shape.
compare_shape() {
	local language records
	records=$(count_shape)
	RECORD_BYTES=${shape#*x} prepare_backlog "$records"
	figure records_per_s krec/s 1e3
	for language in "${pipeline_languages[@]}"; do
		alternate 'kafka: copy_in_kafka t' 'flushed: copy_in_kafka flushed' "append: run_library batches_append $records" \
		    "send: run_library batches_send $records" ${trees[0]:+"before: run_in_tree 0 batches_append $records"}
		title "${language_name[$language]} copies $records records of ${shape#*x} B on ${shape%x*} partitions;" \
		    "Kafka $kafka_version"
		show kafka "${kafka_client[$language]} ${kafka_client_version[$language]}"
		show flushed '  flush.messages=1' kafka
		show append 'batches, append_many' kafka
		show append '  over flush.messages=1' flushed '>=2x'
		[ -z "${trees[0]:-}" ] || show append "  over ${trees[0]##*/}" before
		show send 'batches, send' kafka
	done
}

# warm_pipelines PRODUCER_LANGUAGE...: the load has each shape, and each client's requests.
warm_pipelines() {
	local shape language deadline=$((SECONDS + warmup_s))
	while [ $SECONDS -lt $deadline ]; do
		for language; do
			run_side kafka_producer "${library_records[$language]}" "$kafka_servers" warm
		done
		for shape in "${pipeline_shapes[@]}"; do
			for language in "${pipeline_languages[@]}"; do
				run_side kafka_pipeline "$(count_shape)" "$kafka_servers" "$shape-warm"
				run_side kafka_pipeline "$(count_shape)" "$kafka_servers" "$shape-warm-flushed"
			done
		done
	done
}

row_pipelines() {
	local shape language producers trees
	read -ra trees <<<"${BENCH_TREES:-}"
	read -ra producers <<<"${BENCH_PRODUCERS:-}"
	need_disk
	prepare_peers python "${pipeline_languages[@]}"
	build_trees
	start_tuned_kafka
	[ ${#producers[@]} -eq 0 ] || kafka_topic written 8
	kafka_topic warm 8 "${warm_limits[@]}"
	for shape in "${pipeline_shapes[@]}"; do
		fill_kafka "$(count_shape)" "$shape-t"
		fill_kafka "$(count_shape)" "$shape-flushed" flush.messages=1
		fill_kafka "$(count_shape)" "$shape-warm" "${warm_limits[@]}"
		fill_kafka "$(count_shape)" "$shape-warm-flushed" flush.messages=1 "${warm_limits[@]}"
	done
	warm_pipelines "${producers[@]}" >/dev/null
	sync -f .
	for shape in "${pipeline_shapes[@]}"; do
		topic_count=2 durably with_gateway "${shape%x*}" compare_shape
	done
	for language in "${producers[@]}"; do
		with_gateway 8 compare_producer
	done
	kafka_stop
}

compare_singles() {
	local language records=$(((pipeline_records + 199) / 200))
	prepare_backlog "$records"
	figure records_per_s rec/s
	for language in "${pipeline_languages[@]}"; do
		alternate "append: run_library run_append $records" "send: run_library run_send $records"
		title "${language_name[$language]} copies $records records of 100 B on 8 partitions, one at a time"
		show append 'run, append'
		show send 'run, send' append '>=1x'
	done
}

row_pipeline_singles() {
	need_disk
	prepare_clients python "${pipeline_languages[@]}"
	topic_count=2 durably with_gateway 8 compare_singles
}
