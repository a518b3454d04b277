# shellcheck shell=bash
# The rows that measure how `logbroker consume --checkpoint` passes records to a program. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

# store_lines RECORDS BYTES: random text, into t and into the file "lines".
store_lines() {
	head -c $(($1 * $2 * 3 / 4)) /dev/urandom | base64 -w "$2" >lines
	logbroker produce t lines 2>produce.log || fail "logbroker produce: $(<produce.log)"
	sync lines data/t-*/*.log
}

# time_reader RECORDS COMMAND...: also checks that so many records count as read.
time_reader() {
	local began=${EPOCHREALTIME/./}
	"${@:2}" >/dev/null 2>reader.log || fail "${*:2}: $(tail -n 5 reader.log)"
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
	logbroker topics --checkpoint position -o jsonl | grep -q "\"position\":$1," || fail "${*:2} did not save offset $1"
	rm position
}

# consume_into pipe|batch PROGRAM RECORDS: with the tool of the side's build. 1.13.0 has --exec in place of --exec-batch.
consume_into() {
	local consume=("$broker_build/logbroker" consume --checkpoint position -n "$3" t) option=--exec-batch
	[[ $("${consume[@]::2}" -h) == *"$option"* ]] || option=--exec
	if [ "$1" = batch ]; then
		time_reader "$3" "${consume[@]}" $option "$2"
	else
		time_reader "$3" bash -o pipefail -c "\"\$@\" | $2" bash "${consume[@]}"
	fi
}

# compare_programs pipe|batch RECORDS BYTES: the slow reader gets a tenth of the records.
compare_programs() {
	store_lines "$2" "$3"
	alternate_builds "broker_fast: consume_into $1 cat $2" "broker_slow: consume_into $1 gzip $(($2 / 10))" \
	    "broker_short: consume_into $1 cat 10"
	title "consume --checkpoint, $2 records of $3 B"
	figure elapsed_us ms 1e3
	show_change broker_fast 'all into cat' '<=1.05x'
	show_change broker_slow 'a tenth into gzip' '<=1.05x'
	show_change broker_short 'ten into cat'
}

# compare_sizes pipe|batch
compare_sizes() {
	local records=${BENCH_RECORDS:-3000000}
	fresh 1 compare_programs "$1" "$records" 100
	fresh 1 compare_programs "$1" $((records / 1000)) 100000
}

row_pipe() {
	compare_sizes pipe
}

row_exec_batch() {
	compare_sizes batch
}

# run_alone RECORDS INDEX: one shell runs that line of $commands for each record, always with the same input.
run_alone() {
	local began=${EPOCHREALTIME/./}
	sh -ec "for record in \$(seq $1); do ${commands[$2]} <record; done" >/dev/null
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
}

# run_with_exec RECORDS INDEX
run_with_exec() {
	time_reader "$1" logbroker consume --checkpoint position --exec "${commands[$2]}" t
}

# compare_commands RECORDS: only the second command needs a shell. The loop has one already, so the third line starts its own.
compare_commands() {
	local commands=(cat 'cat >/dev/null' "sh -c 'cat >/dev/null'") i
	store_lines "$1" 100
	head -n 1 lines >record
	alternate {"alone0: run_alone","exec0: run_with_exec"}" $1 0" {"alone1: run_alone","exec1: run_with_exec"}" $1 1" \
	    "shell: run_alone $1 2"
	title "the time for each of $1 records of 100 B"
	figure elapsed_us us "$1"
	for i in 0 1; do
		show "alone$i" "${commands[i]}"
		show "exec$i" '  with --exec' "alone$i" '<=2x'
	done
	show shell '  with sh -c' alone1
}

row_exec() {
	fresh 1 compare_commands $((${BENCH_RECORDS:-3000000} / 1000))
}
