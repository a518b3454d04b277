#!/bin/bash
# repair --drop-damaged. With the argument "all", it interrupts every row at each write, which takes minutes.
#
# The log has the offsets 0 to 549, in segments of 200. Each record has 100 bytes and begins with its offset. The index marks every
# 41st record of a segment.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"
topics=$'t = 1\n[log]\nsegment_bytes = 20000'
drop=(logbroker repair --drop-damaged --apply data)

append() {
	seq -f %092g "$1" "$2" | logbroker produce -a forced --batch-records 50 --linger 20s t
}

# Each payload ends in a stored record, whose own payload is 123456789.
append_nested() {
	# shellcheck disable=SC2046 # one argument for each record
	printf '%075d\0\0\0\x09\xe3\x06\x92\x83123456789\n' $(seq "$1" "$2") | logbroker produce -a forced --framing lines t
}

has_journal() {
	seq 100 | logbroker produce -a forced --batch-records 1 u
	compgen -G 'data/*.journal' >/dev/null
}

# Fails if the worker has emptied its journal before the kill.
crash_with_journal() {
	local topics=$'u = 1\n'$topics LOGBROKER_TEST_WORKERS=1
	rm -r data
	cp -a stopped data
	start_broker
	await has_journal
	append 520 549
	kill_broker
	cp -a ./*400.index data/t-0
	rm -rf cut data/{,known/}u-0 data/*.stopped
	cp -a data cut
	truncate -s 12000 cut/t-0/*400.log
	[[ $(logbroker verify cut) == *'520 to 549 must be restored'* ]]
}

# copy_log file|mapped|nested|killed: the killed log has its recovery point at 500, and the offsets from 520 in a journal.
copy_log() {
	if [ -d "$scratch/$1" ]; then
		cp -a "$scratch/$1" data
		return
	fi
	local topics=$topics
	[ "$1" != mapped ] || topics+=$'\nwrite_mode = mapped'
	start_broker
	case $1 in
	nested)
		for first in 0 200; do append_nested $first $((first + 199)); done
		append_nested 400 549
		stop_broker ;;
	killed)
		append 0 499
		stop_broker
		cp -a data/t-0/*400.index .
		start_broker
		append 500 519
		stop_broker
		cp -a data stopped
		await crash_with_journal ;;
	*)
		append 0 549
		stop_broker ;;
	esac
	cp -a data "$scratch/$1"
}

# overwrite OFFSET BYTE: with the standard input.
overwrite() {
	dd of="$(printf data/t-0/%020d.log $(($1 - $1 % 200)))" oflag=seek_bytes seek=$(($1 % 200 * 100 + $2)) \
	    conv=notrunc status=none
}

spoil() {
	local offset
	for offset; do printf x | overwrite "$offset" 50; done
}

set_length() {
	printf %b "\\x$(printf %x "$2")" | overwrite "$1" 3
}

# zero OFFSET...: 512 bytes, which destroy six records.
zero() {
	local offset
	for offset; do head -c 512 /dev/zero | overwrite "$offset" 0; done
}

# The record loses its header, and its payload ends in three stored records.
plant_inner_records() {
	set_length "$1" 0
	printf '\0\0\0\x09\xe3\x06\x92\x83%s' 123456789{,,} | overwrite "$1" 49
}

unindex() {
	rm data/t-0/*.index
}

# Prints the ranges of offsets in the JSON lines of the standard input, and any record that has a wrong offset.
list_ranges() {
	sed -n 's/.*"offset":\([0-9]*\),.*"\(payload\|value\)[_a-z0-9]*":"\([0-9]*\).*/\1 \3/p' | awk '
	    NF == 2 && $1 != $2 + 0 { printf "(%d is at %d)", $2, $1 }
	    NR == 1 { printf "%d", $1 }
	    NR > 1 && $1 != last + 1 { printf "-%d %d", last, $1 }
	    { last = $1 }
	    END { print "-" last }'
}

log_holds() {
	logbroker verify data >verify.err
	# A plain repair leaves notes of its own.
	[ -e plain.err ] || has_status 1 grep -qE 'does not fit|manifest|interrupted \(' verify.err
	logbroker dump --payload -o jsonl data/t-0 2>dump.err | list_ranges | diff - <(echo "$1")
}

broker_serves() {
	local range
	for range in $1; do
		logbroker consume --from "${range%-*}" -n $((${range#*-} - ${range%-*} + 1)) t/0 |
		    cmp - <(seq -f %092g "${range%-*}" "${range#*-}")
	done
}

list_drops() {
	sed -En 's/.*"kind":"(would_drop|dropped)".*("file".*)"text".*("to_do".*)/\2\3/p' "$1"
}

# good_records_keep_their_offsets LOG DAMAGE RANGES [TEXT_OF_THE_PREVIEW]
good_records_keep_their_offsets() {
	copy_log "$1"
	eval "$2"
	cp -a data before
	has_status 6 logbroker repair --drop-damaged -o jsonl data >preview.err
	diff -r before data
	grep -q -- "would drop.*${4:-}" preview.err
	has_status 6 "${drop[@]}" -o jsonl >apply.err 2>said.err
	diff <(list_drops preview.err) <(list_drops apply.err)
	grep -q '"result":"repaired"' apply.err
	log_holds "$3"
	[[ ${4:-} == *reused* ]] || grep -q 'to before 550' verify.err
	"${drop[@]}" >again.err
}

run_nothing() {
	:
}

run_repair() {
	logbroker repair --apply data >plain.err 2>&1 || [ $? -eq 6 ]
}

# Reading makes the broker load segments and rebuild their indexes. It may fail at damage, or in a closed partition.
run_broker() {
	local range
	start_broker
	for range in $1; do
		timeout 0.3 logbroker consume --from "${range%-*}" -n 1 t/0 >got 2>between.err || break
		[ "$(tr -c 0-9 '\n' <got | awk 'NR == 1 { print $1 + 0 }')" = "${range%-*}" ]
	done
	stop_broker
}

# A start cuts at damage after the recovery point, until the drop has moved that point.
is_unprotected() {
	local index=t-0/00000000000000000400.index
	[[ ! -e data/$index && ! -e damaged/$index ]] || { [ "$1" = killed ] && cmp -s {data,damaged}/$index; }
}

# an_interrupted_drop_is_finished FAULT BETWEEN CALLS LOG DAMAGE RANGES: at each of these system calls.
an_interrupted_drop_is_finished() {
	local call when faults=0
	copy_log "$4"
	eval "$5"
	mv data damaged
	for call in $3; do
		for ((when = 1; ; when++, faults++)); do
			echo "$call $when" >place.err
			rm -rf data
			cp -a damaged data
			{ ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o trace -e "trace=$call" \
			    -e "inject=$call:$1:when=$when" "${drop[@]}" || :; } >first.err 2>&1
			grep -qE 'INJECTED|killed by' trace || break
			is_unprotected "$4" || "$2" "$6"
			"${drop[@]}" >second.err 2>&1 || [ $? -eq 6 ]
			log_holds "$6"
		done
	done
	[ $faults -gt 0 ]
}

# So a power cut leaves one of the states that a kill leaves.
each_change_is_flushed_before_the_next() {
	copy_log file
	spoil 200 413 500
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 has_status 6 strace -o trace -y "${drop[@]}" >apply.err 2>&1
	awk '/^(rename|ftruncate|unlink.*\.log".* = 0)/ { changes++; if (file || directory) print }
	    /^(pwrite|ftruncate)/ && /\/t-0\// { file = 1 }
	    /^(rename|unlink.*\.log".* = 0)/ { directory = 1 }
	    /^f(data)?sync/ { if (/t-0>/) directory = 0; else file = 0 }
	    END { if (file || directory || !changes) print "the end" }' trace | diff - /dev/null
}

a_full_disk_leaves_no_copies() {
	copy_log file
	spoil 213 300
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 has_status 6 strace -o trace -e inject=pwrite64:error=ENOSPC \
	    -P "$(pwd -P)/data/t-0/00000000000000000214.log.tmp" "${drop[@]}" >apply.err 2>&1
	grep -q 'make room' apply.err
	grep -q 't-0: corrupt' apply.err
	diff <(ls "$scratch/file/t-0") <(ls -I '*.cut' data/t-0)
}

the_result_is_served_and_backed_up() {
	copy_log file
	start_broker
	logbroker backup old >backup.err
	stop_broker
	spoil 0 213 399 400 549
	has_status 6 "${drop[@]}" >apply.err 2>&1
	grep -q 'A single backup needs a new directory. A continuous backup begins a new folder' apply.err
	(cd data/t-0 && logbroker verify .) >verify.err
	start_broker
	logbroker follow --from 399 t/0 2>follow.err &
	for output in apply verify broker; do
		await grep -q ' 399.*logbroker seek --checkpoint PATH t/0 --to 401$' $output.err
	done
	kill $! 2>/dev/null || :
	has_status 8 logbroker backup old >backup.err 2>&1
	logbroker backup new >backup.err
	stop_broker
	rm -r data
	logbroker restore new data >restore.err 2>&1
	start_broker
	append 550 551
	broker_serves '1-212 214-398 401-548 550-551'
	stop_broker
}

# the_advice_tells_a_new_log_start_from_a_gap DAMAGE START ADVICE: ADVICE has the word start or gap for each lost range.
the_advice_tells_a_new_log_start_from_a_gap() {
	copy_log file
	eval "$1"
	has_status 6 "${drop[@]}" >apply.err 2>&1
	sed -n 's/.*the log then starts .* the seek that skips it.*/start/p; s/.*when a reader waits.*/gap/p' apply.err |
	    xargs | diff - <(echo "$3")
	start_broker
	logbroker topics -o jsonl t | grep -q "\"start\":$2,"
	stop_broker
}

parts_keep_their_times_owner_and_mode() {
	copy_log file
	start_broker
	append 550 559 # a restart begins a new time mark
	logbroker consume --times --from 414 t/0 >dated
	stop_broker
	spoil 413
	chown -R 1:1 data 2>/dev/null || :
	chmod 660 data/t-0/*
	cp -a data/t-0/*400.log old
	has_status 6 "${drop[@]}" >apply.err 2>&1
	grep -q 'dropped offset 413: .* appended between 2' apply.err
	cmp -i 1300:0 -n 100 old data/t-0/*413.cut
	[ "$(stat -c %u:%g old data/t-0/* | uniq | wc -l)" -eq 1 ]
	[ "$(stat -c %a data/t-0/*.{log,index} | uniq)" = 660 ]
	[ "$(stat -c %y data/t-0/*4??.log | uniq | wc -l)" -eq 1 ]
	chown -R --reference=. data
	start_broker
	logbroker consume --times --from 414 t/0 | cmp - dated
	stop_broker
}

starts_at() {
	[ "$(logbroker consume --since "@$1" t/0 | awk 'NR == 1 { print $1 + 0 }')" = "$2" ]
}

is_after_all_records() {
	since=$(date +%s)
	starts_at "$since" ''
}

a_read_by_time_starts_after_an_earlier_gap() {
	copy_log file
	start_broker
	await is_after_all_records
	append 550 559
	stop_broker
	spoil 413
	has_status 6 "${drop[@]}" >apply.err 2>&1
	start_broker
	starts_at "$since" 550
	stop_broker
}

# is_refused STATUS TEXT
is_refused() {
	cp -a data before
	has_status "$1" "${drop[@]}" >apply.err 2>&1
	grep -q "$2" apply.err
	diff -r before/t-0 data/t-0
}

a_log_without_checksums_is_refused() {
	topics+=$'\nrecord_format = plain'
	start_broker
	append 0 49
	stop_broker
	zero 0
	is_refused 2 'needs checksums'
}

a_stray_file_is_not_overwritten() {
	copy_log file
	spoil 213
	echo mine >"$(printf data/t-0/%020d.log 214)"
	is_refused 6 'move that file elsewhere'
}

a_read_error_drops_nothing() {
	copy_log file
	drop=(strace -o trace -P "$(realpath data/t-0/*200.log)" -e inject=pread64:error=EIO:when=1+ "${drop[@]}")
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 is_refused 6 'cannot drop the damage: I'
}

a_good_copy_undoes_the_drop() {
	copy_log file
	spoil 213
	has_status 6 "${drop[@]}" >apply.err 2>&1
	cp -a "$scratch"/file/t-0/*200.log data/t-0
	rm data/t-0/{manifest,*214.log}
	logbroker repair --apply data >repair.err
	log_holds 0-549
}

writes='pwrite64 /^rename ftruncate unlinkat'
campaign=${1:-}

row() {
	check good_records_keep_their_offsets "$@"
	[ "$campaign" = all ] || return 0
	check an_interrupted_drop_is_finished signal=KILL run_nothing "$writes" "$@"
	check an_interrupted_drop_is_finished error=ENOSPC run_nothing 'pwrite64 /^rename' "$@"
	check an_interrupted_drop_is_finished signal=KILL run_repair '/^rename ftruncate' "$@"
	check an_interrupted_drop_is_finished signal=KILL run_broker '/^rename ftruncate' "$@"
}

row file 'spoil 0 199 200 549' '1-198 201-548' 'offset 199.*--to 201'
row file 'spoil 213 214 220 400' '0-212 215-219 221-399 401-549'
row file 'set_length 213 192; set_length 549 1' '0-212 214-548'
row file 'set_length 213 192; spoil 213; zero 230' '0-212 236-549' 'include 16 good records'
row file 'set_length 205 192; spoil 205 206; zero 220' '0-204 226-549' 'include 13 good records'
row file 'set_length 213 192; spoil 213 214' '0-212 215-549'
row file 'plant_inner_records 213' '0-212 241-549'
row file 'rm data/t-0/*200.index; zero 200' '0-199 206-549'
row file 'zero 410' '0-409 416-549'
row file 'zero 210 300' '0-209 216-299 306-549'
row file 'zero 205 220' '0-204 226-549' 'include 9 good records'
row file 'spoil 413; zero 544' '0-412 414-543'
row file 'head -c 20000 /dev/zero | overwrite 200 0' '0-199 400-549'
row file 'head -c 500 /dev/zero | overwrite 395 0' '0-394 400-549'
row file 'spoil 213; truncate -s 15000 data/t-0/*200.log' '0-212 214-349 400-549'
row file 'rm data/t-0/*200.index; set_length 213 20; spoil 300' '0-212 214-299 301-549'
row file 'rm data/t-0/*200.index; zero 210 300' '0-209 306-549' 'include 84 good records'
row file 'unindex; zero 410' '0-409 416-549'
row file 'unindex; rm data/t-0/{manifest,*200.log}; zero 10' '0-9 400-549' 'include 184 good records'
row file 'truncate -s 40 data/t-0/*200.index; spoil 213' '0-212 214-549' 'lose their times'
row mapped 'zero 210 410' '0-209 216-409 416-549'
row nested 'spoil 13; set_length 213 75; set_length 413 0' '0-12 14-212 214-412 414-549'
row nested 'zero 210' '0-209 241-549' 'good records'
row killed 'spoil 413 510' '0-412 414-509 511-549'
row killed 'rm -f data/*journal*; zero 510' '0-509' 'include 34 good records.*from 510 are reused'
row killed 'rm data/*journal; set_length 510 192; spoil 510 511' '0-509' 'include 38 good records.*reused'
row killed 'zero 505' '0-504 511-549'
row killed 'spoil 413; truncate -s 12050 data/t-0/*400.log' '0-412 414-549'
check good_records_keep_their_offsets file 'spoil {200..338..2}' "0-199 $(seq 201 2 337 | sed 's/.*/&-&/' | xargs) 339-549"
check the_result_is_served_and_backed_up
check the_advice_tells_a_new_log_start_from_a_gap 'rm data/t-0/*{000,200}.log' 400 'start start'
check the_advice_tells_a_new_log_start_from_a_gap 'truncate -s 100 data/t-0/*000.log' 0 gap
check the_advice_tells_a_new_log_start_from_a_gap 'spoil 0 2 200' 1 'start gap gap'
check the_advice_tells_a_new_log_start_from_a_gap 'head -c 20000 /dev/zero | overwrite 0 0; spoil 200' 201 'start start'
check the_advice_tells_a_new_log_start_from_a_gap 'rm data/t-0/*000.log; spoil 200' 201 'start start'
check parts_keep_their_times_owner_and_mode
check a_read_by_time_starts_after_an_earlier_gap
check a_log_without_checksums_is_refused
check a_good_copy_undoes_the_drop
check a_stray_file_is_not_overwritten
if strace -o /dev/null true 2>/dev/null; then
	check each_change_is_flushed_before_the_next
	check a_read_error_drops_nothing
	check a_full_disk_leaves_no_copies
	check an_interrupted_drop_is_finished signal=KILL run_nothing "$writes" file 'unindex; zero 410' '0-409 416-549'
	check an_interrupted_drop_is_finished signal=KILL run_repair '/^rename' file 'spoil 200 213' '0-199 201-212 214-549'
	check an_interrupted_drop_is_finished signal=KILL run_broker '/^rename' file 'spoil 413' '0-412 414-549'
else
	skip 'strace cannot run' each_change_is_flushed_before_the_next a_read_error_drops_nothing a_full_disk_leaves_no_copies \
	    an_interrupted_drop_is_finished
fi
finish
