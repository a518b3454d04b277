# shellcheck shell=bash
# The rows that measure how `logbroker consume` passes records to a file or a program. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

# store_lines RECORDS BYTES: random text, into t and into the file "lines".
store_lines() {
	head -c $(($1 * $2 * 3 / 4)) /dev/urandom | base64 -w "$2" >lines
	logbroker produce t lines 2>produce.log || fail "logbroker produce: $(<produce.log)"
	sync lines data/t-*/*.log
}

# time_command COMMAND...: its output goes to the file $into, or nowhere.
time_command() {
	local began=${EPOCHREALTIME/./}
	"$@" >"${into:-/dev/null}" 2>reader.log || fail "$*: $(tail -n 5 reader.log)"
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
}

# time_reader RECORDS COMMAND...: also checks that so many records count as read.
time_reader() {
	time_command "${@:2}"
	logbroker topics --checkpoint position -o jsonl | grep -q "\"position\":$1," || fail "${*:2} did not save offset $1"
	rm position
}

# consume_into pipe|batch PROGRAM RECORDS: with the tool of the side's build. A pipe has no checkpoint.
consume_into() {
	local consume=("$broker_build/logbroker" consume -n "$3" t)
	if [ "$1" = batch ]; then
		time_reader "$3" "${consume[@]}" --checkpoint position --exec-batch "$2"
	else
		time_command bash -o pipefail -c "\"\$@\" | $2" bash "${consume[@]}"
	fi
}

# compare_programs pipe|batch RECORDS BYTES: the slow reader gets a tenth of the records.
compare_programs() {
	store_lines "$2" "$3"
	alternate_builds "broker_fast: consume_into $1 cat $2" "broker_slow: consume_into $1 gzip $(($2 / 10))" \
	    "broker_short: consume_into $1 cat 10"
	title "consume, $2 records of $3 B"
	figure elapsed_us ms 1e3
	show_change broker_fast 'all into cat' '<=1.05x'
	show_change broker_slow 'a tenth into gzip' '<=1.05x'
	show_change broker_short 'ten into cat'
}

# compare_sizes COMMAND...: adds the arguments RECORDS and BYTES.
compare_sizes() {
	local records=${BENCH_RECORDS:-3000000}
	fresh 1 "$@" "$records" 100
	fresh 1 "$@" $((records / 1000)) 100000
}

row_pipe() {
	compare_sizes compare_programs pipe
}

row_exec_batch() {
	compare_sizes compare_programs batch
}

# consume_into_file RECORDS [OPTION...]
consume_into_file() {
	into=out time_reader "$1" "$broker_build/logbroker" consume --checkpoint position "${@:2}" t
	rm out
	sync .
}

# compare_file_outputs RECORDS BYTES
compare_file_outputs() {
	store_lines "$1" "$2"
	alternate_builds "broker: consume_into_file $1" "broker_cat: consume_into_file $1 --exec-batch cat"
	title "consume --checkpoint >file, $1 records of $2 B"
	figure elapsed_us ms 1e3
	show_change broker 'without a command' '<=1.05x'
	show_change broker_cat 'through a command'
}

row_file() {
	need_disk
	compare_sizes compare_file_outputs
}

count_in_two_steps() {
	logbroker consume t >out && wc -l <out && rm out
}

# compare_with_two_steps RECORDS BYTES: the command is quick, so the tool's share shows. Both sides remove their file.
compare_with_two_steps() {
	store_lines "$1" "$2"
	alternate 'time_command count_in_two_steps' "time_exec_all $1"
	title "$1 records of $2 B into wc -l"
	figure elapsed_us ms 1e3
	show 1 'consume >file, then wc'
	show 2 --exec-all 1 '<=2x'
}

# time_exec_all RECORDS
time_exec_all() {
	TMPDIR=$PWD time_reader "$1" logbroker consume --checkpoint position --exec-all 'wc -l' t
}

row_exec_all() {
	compare_sizes compare_with_two_steps
}

# measure_spool RECORDS: the command reads the tool's peak, and checks the size of its input.
measure_spool() {
	# shellcheck disable=SC2016 # for the command's shell
	TMPDIR=$PWD logbroker consume --checkpoint position -n "$1" t --framing none --exec-all \
	    "test \$(wc -c) = $(($1 * 1000));"' grep VmHWM /proc/$PPID/status' 2>reader.log || fail "$(tail -n 5 reader.log)"
	rm position
}

# compare_spools RECORDS
compare_spools() {
	bench produce t -n "$1" --record-size 1000 --batch-records 1000 >/dev/null
	alternate "measure_spool $(($1 / 100))" "measure_spool $1"
	title "the tool's peak memory with --exec-all, for records of 1,000 B"
	figure VmHWM: MiB 1024
	show 1 "$(($1 / 100)) records"
	show 2 "$1 records" 1 '<=1.1x'
}

row_exec_all_memory() {
	need_disk
	fresh 1,retention_bytes=1024GiB compare_spools "${BENCH_RECORDS:-10000000}"
}

# run_alone RECORDS INDEX: one shell runs that line of $commands for each record, always with the same input.
run_alone() {
	local began=${EPOCHREALTIME/./}
	sh -ec "for record in \$(seq $1); do ${commands[$2]} <record; done" >/dev/null
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
}

# run_with_exec RECORDS INDEX
run_with_exec() {
	time_reader "$1" "$broker_build/logbroker" consume --checkpoint position --exec "${commands[$2]}" t
}

# compare_commands RECORDS: only the second command needs a shell. The loop has one already, so the third line starts its own.
compare_commands() {
	local commands=(cat 'cat >/dev/null' "sh -c 'cat >/dev/null'") i
	store_lines "$1" 100
	head -n 1 lines >record
	alternate_builds {"alone0: run_alone","broker0: run_with_exec"}" $1 0" \
	    {"alone1: run_alone","broker1: run_with_exec"}" $1 1" "shell: run_alone $1 2"
	title "the time for each of $1 records of 100 B"
	figure elapsed_us us "$1"
	for i in 0 1; do
		show "alone$i" "${commands[i]}"
		show "broker$i" '  with --exec' "alone$i" '<=2x'
		[ -z "$before_build" ] || show_change "broker$i" '  the same' '<=1.05x'
	done
	show shell '  with sh -c' alone1
}

row_exec() {
	fresh 1 compare_commands $((${BENCH_RECORDS:-3000000} / 1000))
}
