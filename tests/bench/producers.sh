# shellcheck shell=bash
# The libraries' producers on a disk with slow flushes, beside `logbroker produce`. goals.sh sources this file.
#
# The programs have the arguments RECORDS BYTES KEYS ADDRESS. They send to the topic t with the default options, and print their
# rate. KEYS is the number of keys, or 0.
#
# shellcheck disable=SC2154,SC2317 # method.sh and broker.sh set the variables, and run_rows calls the functions

producers_source=$(realpath "$(dirname "$0")/producers")
producers_bytes=$((${BENCH_MEGABYTES:-100} * 1000000))

# time_tool RECORDS BYTES KEYS: the file "lines" has the records.
time_tool() {
	local began=${EPOCHREALTIME/./} options=()
	[ "$3" -eq 0 ] || options=(--key-delim ' ')
	logbroker produce "${options[@]}" t lines 2>produce.log || fail "logbroker produce: $(<produce.log)"
	echo "bytes_per_s $(($1 * $2 * 1000000 / (${EPOCHREALTIME/./} - began)))"
}

# run_producer NAME BYTES KEYS: Python and Node.js are slow with small records, so they send fewer.
run_producer() {
	local records=$((producers_bytes / $2)) stored
	[[ $2 -gt 1000 || ! $1 =~ python|node ]] || records=$((records / 4))
	case $1 in
	tool) time_tool $records "$2" "$3" ;;
	C) producer $records "$2" "$3" "$LOGBROKER_ADDR" ;;
	go) ./go-producer $records "$2" "$3" "127.0.0.1:$port" ;;
	python) python3 "$producers_source/producer.py" $records "$2" "$3" "127.0.0.1:$port" ;;
	node) node "$producers_source/producer.mjs" $records "$2" "$3" "127.0.0.1:$port" ;;
	esac
	stored=$(logbroker topics t -o jsonl | sed 's/.*"watermark":\([0-9]*\).*/\1/' | awk '{ sum += $1 } END { print sum }')
	[ "$stored" -eq $records ] || fail "$1 stored $stored records instead of $records"
}

# compare_flushes PARTITIONS BYTES KEYS: the baseline is the tool, or the same producer with fast flushes if that is slower.
compare_flushes() {
	local name baseline sides=("tool: on_far_disk with_gateway $1 run_producer tool $2 $3")
	awk -v count=$((producers_bytes / $2)) -v bytes="$2" -v keys="$3" 'BEGIN {
		for (record = "x"; length(record) < bytes;) record = record record
		record = substr(record, 1, bytes)
		for (n = 0; n < count; n++) print (keys ? "user" n % keys " " : "") record
	}' >lines
	sync lines
	for name in C go node python; do
		sides+=("$name: on_far_disk with_gateway $1 run_producer $name $2 $3")
		sides+=("fast_$name: with_gateway $1 run_producer $name $2 $3")
	done
	FAR_FLUSH_US=10000 durably alternate "${sides[@]}"
	title "$2 B, $3 keys, partitions: $1; 10 ms more for each flush"
	figure bytes_per_s MB/s 1e6
	show tool 'logbroker produce'
	for name in C go node python; do
		baseline=tool
		[ "$(find_highest tool "fast_$name")" != tool ] || baseline=fast_$name
		show "fast_$name" "${language_name[$name]:-C}, fast flushes"
		show $name "${language_name[$name]:-C}" $baseline '>=0.5x'
	done
}

row_far_producers() {
	local partitions bytes keys
	need go node python3 producer
	need_disk
	env -C "$producers_source" go build -buildvcs=false -o "$PWD/go-producer"
	for partitions in 1 8; do
		for bytes in 100 100000; do
			for keys in 0 1000; do
				compare_flushes $partitions $bytes $keys
			done
		done
	done
}
