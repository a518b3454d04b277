# shellcheck shell=bash
# The rows that compare each follower with a linger of 1 s and without one. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh and day.sh; run_rows and alternate call the functions

# start_follower tool|exec|LANGUAGE LINGER_SECONDS: it writes lines to the pipe "records". Its position is in memory, so that
# the disk's delays stay out of the comparison.
start_follower() {
	local command=(logbroker follow --checkpoint position --linger "$2s" t)
	case $1 in
	tool) command+=(--allow-pipe) ;;
	exec) command+=(--allow-pipe --exec-batch cat) ;;
	*) command=("$PWD/reader-$1" "http://127.0.0.1:$port/topics/t" follow "$2") ;;
	esac
	mkfifo records
	mkdir -p "$memory_scratch/$row"
	env -C "$memory_scratch/$row" "${command[@]}" >records 2>follower.log &
	follower=$!
	exec {from_follower}<records
}

stop_follower() {
	kill_tree "$follower"
	exec {from_follower}<&-
	rm -r records "${memory_scratch:?}/$row"
}

# stamp RECORDS PARTITIONS RATE BATCH_RECORDS
stamp() {
	probe stamp "${LOGBROKER_ADDR##*:}" "$@"
}

# alternate_lingers COMMAND: the command gets the arguments of start_follower.
alternate_lingers() {
	local name sides=()
	for name in tool exec "${languages[@]}"; do
		sides+=("${name}0: $1 $name 0" "${name}1: $1 $name 1")
	done
	alternate "${sides[@]}"
}

# show_lingers GOAL: only a goal for the ratio brings a ratio.
show_lingers() {
	local name baseline=
	local -A tool_name=([tool]=follow [exec]='follow --exec-batch cat')
	for name in tool exec "${languages[@]}"; do
		[[ $1 != *x ]] || baseline=${name}0
		show "${name}0" "${tool_name[$name]:-${language_name[$name]}}"
		show "${name}1" '  linger of 1 s' "$baseline" "$1"
	done
}

# read_backlog RECORDS FOLLOWER LINGER_SECONDS: the time includes the follower's start.
read_backlog() {
	local began=${EPOCHREALTIME/./} lines
	start_follower "$2" "$3"
	lines=$(timeout --foreground 300 head -c $(($1 * 201)) <&"$from_follower" | wc -l)
	echo "records_per_s $(($1 * 1000000 / (${EPOCHREALTIME/./} - began)))"
	[ "$lines" -eq "$1" ] || fail "$2 read $lines records instead of $1: $(tail -n 5 follower.log)"
	stop_follower
}

# compare_backlogs RECORDS
compare_backlogs() {
	stamp "$1" 8 10000000 100 >/dev/null
	sync data/t-*/*.log
	alternate_lingers "read_backlog $1"
	title "a backlog of $1 records of 200 B on 8 partitions, in $(find data -name '*.log' | wc -l) segments"
	figure records_per_s krec/s 1e3
	show_lingers '>=0.95x'
}

row_linger_backlog() {
	local size
	prepare_readers
	for size in 512MiB 128KiB; do
		log_keys=segment_bytes=$size with_gateway 8 compare_backlogs "${BENCH_RECORDS:-500000}"
	done
}

# measure_waits PARTITIONS RATE MS FOLLOWER LINGER_SECONDS: the records come in 100 batches a second.
measure_waits() {
	local records=$(($2 * $3 / 1000)) meter
	start_follower "$4" "$5"
	: >figures
	timeout --foreground $(($3 / 1000 + 300)) probe waits $records <&"$from_follower" >>figures &
	meter=$!
	stamp 1 1 1 1 >/dev/null
	(await_line $meter figures ready) || fail "$4: $(tail -n 5 follower.log)"
	stamp $records "$1" "$2" $(($2 / 100))
	wait $meter || fail "$4: $(tail -n 5 follower.log)"
	stop_follower
	tail -n +2 figures
}

# A third of the stream lasts at least two lingers, so that a follower can catch up in it.
row_linger_stream() {
	prepare_readers
	alternate_lingers "with_gateway 8 measure_waits 8 100000 $((ms > 3000 ? 2 * ms : 6000))"
	title 'the longest wait at 100,000 records of 200 B a second on 8 partitions'
	figure max_ms ms
	show_lingers '<=1250'
	title 'the lag that remains: the shortest wait in the last third of the stream'
	figure lag_ms ms
	show_lingers '<=100'
	title 'the rate that the producer has reached'
	figure records_per_s krec/s 1e3
	show_lingers '>=95'
}

row_linger_wait() {
	local count
	prepare_readers
	for count in 8 64; do
		alternate_lingers "with_gateway $count measure_waits $count 100 $ms"
		title "the longest wait at 100 records of 200 B a second on $count partitions"
		figure max_ms ms
		show_lingers '<=1250'
	done
}
