#!/bin/bash
# The tool in long jobs: endless input, a broker that is away, a container's first process, and a power cut.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the commands
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

# ---- bad records ----

# skips_a_line_of BYTES
skips_a_line_of() {
	start
	{ echo a; head -c "$1" /dev/zero; printf '\nb\n'; } | has_status 7 logbroker produce --framing lines --on-bad-record skip t
	logbroker consume t
	printed a b
}

a_line_that_is_too_long_is_skipped_and_counted() {
	skips_a_line_of 20000000
	said '1 bad record skipped'
}

# produce_and_skip ARGUMENT...: prints the last message.
produce_and_skip() {
	{ logbroker produce --on-bad-record skip "$@" || :; } 2>&1 | tail -n 1
}

malformed_records_are_skipped_with_every_framing_that_shows_their_end() {
	start
	printf 'k:a\nno key\nk:b\n' | produce_and_skip --key-delim : t
	printed 'logbroker: t: 1 bad record skipped'
	printf '{"payload":\n\n{"payload":"c"}\r\n\0\0\n{"payload":"d"}' | produce_and_skip --framing jsonl t
	printed 'logbroker: t: 2 bad records skipped'
	truncate -s 9M large
	printf e >small
	produce_and_skip --framing none t large /dev/null small
	printed 'logbroker: t: 2 bad records skipped'
	printf '\0\0\0\0' | produce_and_skip --framing len32 t
	printed 'logbroker: 0 records acknowledged, 0 refused, 0 sent without an answer, 0 read and not sent'
	logbroker consume t
	printed a b c d e
}

a_record_that_the_broker_finds_too_large_is_skipped() {
	skips_a_line_of 8388584
	said 'record 2 with 8388584 bytes is too large'
}

# ---- waiting ----

without_a_timeout_both_ends_wait_for_the_broker() {
	local sender reader
	start
	stop
	logbroker produce --timeout off t <<<a 2>sender.err &
	sender=$!
	logbroker follow --timeout off --from 0 -n 1 t 2>reader.err &
	reader=$!
	await grep -qs 'waiting for the broker' sender.err
	await grep -qs 'waiting for the broker' reader.err
	start
	wait $sender
	wait $reader
	printed a
}

a_signal_ends_a_producer_that_has_no_timeout() {
	start
	mkfifo in
	logbroker produce --retry --timeout off --offsets --on-bad-record skip --key-delim : t in >out 2>sender.err &
	exec 3>in
	echo k:a >&3
	await test -s out
	stop
	printf 'k:b\nbad\n' >&3
	await grep -q skipped sender.err
	kill $!
	has_status 7 wait $!
	has_lines 1 '1 records acknowledged' sender.err
}

# limit_files BYTES: the worker's writes fail beyond that size of a file, as on a full disk.
limit_files() {
	prlimit --pid "${worker_pids%% *}" --fsize="$1:"
}

a_producer_waits_for_space_and_then_stores_each_line_once_and_in_order() {
	start
	limit_files 300000
	seq 200000 >in
	logbroker produce --retry --wait-for-space --batch-records 100000 t2 in 2>sender.err &
	await grep -qs 'waiting for space' sender.err
	kill -STOP $!
	limit_files unlimited
	kill -CONT $!
	wait $!
	cut -d ' ' -f 3-5 sender.err
	printed 'waiting for space:' 'the broker takes'
	has_lines 1 'resent; they can be duplicates only if a flush failed' sender.err
	logbroker consume t2/0 | sort -nc
	logbroker consume t2/1 | sort -nc
	logbroker consume t2 | sort -n | cmp - in
}

a_full_disk_names_wait_for_space_and_a_signal_ends_that_wait_in_plain_words() {
	start
	limit_files 300000
	{ head -c 400000 /dev/zero | tr '\0' x; echo; } >in
	has_status 3 logbroker produce t in
	said '--retry --wait-for-space'
	logbroker produce --retry --wait-for-space t in 2>sender.err &
	await grep -qs 'waiting for space' sender.err
	kill $!
	has_status 7 wait $!
	limit_files unlimited
	sed -n 2,3p sender.err
	printed 'logbroker: t: stopped while waiting for space' \
	    'logbroker: 0 records acknowledged, 0 refused, 1 sent without an answer, 0 read and not sent'
}

waiting_for_space_needs_retry_and_acknowledgements() {
	start
	has_status 2 logbroker produce --wait-for-space t
	has_status 2 logbroker produce --wait-for-space --retry -a none t
	said '--wait-for-space needs --retry'
}

# run_without_name_service ARGUMENT...: the library replaces getaddrinfo, so no query leaves the process.
run_without_name_service() {
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 timeout -s KILL 20 \
	    env LD_PRELOAD="$build/tests/faults/resolver.so" logbroker -b broker.invalid:1 --timeout 100ms "$@"
}

the_timeout_covers_a_name_service_that_does_not_answer() {
	local pid pids=()
	has_status 5 run_without_name_service ping &
	pids+=($!)
	has_status 5 run_without_name_service produce t &
	pids+=($!)
	has_status 5 run_without_name_service follow t &
	pids+=($!)
	for pid in "${pids[@]}"; do
		wait "$pid"
	done
	said 'check the name service'
}

the_timeout_holds_when_the_broker_falls_silent() {
	start
	echo a | logbroker produce t
	start_pacing
	paced timeout -s KILL 25 logbroker follow --from 0 --timeout 2 t >out 2>reader.err &
	await test -s out
	signal_broker STOP
	has_status 5 wait $!
	signal_broker CONT
	has_lines 0 'waiting up to' reader.err
}

# ---- notices ----

# print_notices ARGUMENT...: of logbroker consume.
print_notices() {
	{ logbroker consume "$@" >/dev/null; } 2>&1
}

each_saved_position_that_from_moves_is_reported() {
	local advice='to resume, leave out --from after the first run'
	start
	print_notices --checkpoint cp t2/1
	seq 5 | logbroker produce t2/1
	print_notices --checkpoint cp t2/1 --from 4
	printed "logbroker: t2/1: --from moves the position in cp from 0 to 4 and skips 4 records; $advice"
	print_notices --checkpoint cp t2/1
	print_notices --checkpoint cp t2/1 --from earliest
	printed "logbroker: t2/1: --from moves the position in cp from 5 to 0 and repeats 5 records; $advice"
}

an_offset_for_several_partitions_gets_a_notice() {
	start
	seq 6 | logbroker produce t2
	print_notices --from 2 t2
	printed 'logbroker: --from 2 applies to each partition; for only one, write t2/N'
	print_notices --from 2 t2/0
	print_notices --from 0 t2
	printed
}

# print_partitions ARGUMENT...: produces to g, and prints the partition of each record.
print_partitions() {
	logbroker produce --offsets g "$@" | cut -f 1
}

a_byte_order_mark_is_not_part_of_a_key() {
	local mark=$'\xef\xbb\xbf' plain
	topics='g = 7' start
	printf '%sk:a\n' "$mark" >marked
	printf '%sk:a\0' "$mark" >nul
	plain=$(echo k:a | print_partitions --key-delim :)
	print_partitions --key-delim : marked marked
	printed "$plain" "$plain"
	cat marked marked | print_partitions --key-delim :
	printed "$plain" "$plain"
	print_partitions --key-delim : --framing nul nul
	print_partitions --key-delim : --framing none marked
	printed "$plain" "$plain"
	printf '\0\0\0\6%sk:a' "$mark" | print_partitions --key-delim : --framing len32 >exact
	echo a | print_partitions -k "${mark}k" | cmp - exact
}

feed_three_producers() {
	echo k:v >&3
	echo k:v >&4
	echo k:v >&5
}

producers_with_keys_report_new_partitions_once() {
	local job pids=()
	topics='g = 2' start
	mkfifo a b c
	logbroker produce --offsets --key-delim : g a >a.out 2>a.err &
	pids+=($!)
	logbroker produce --offsets -k k g b >b.out 2>b.err &
	pids+=($!)
	logbroker produce --offsets -p 0 g c >c.out 2>c.err &
	pids+=($!)
	exec 3>a 4>b 5>c
	feed_three_producers
	for job in a b c; do
		await test -s $job.out
	done
	topics='g = 7' restart 4>&- 5>&-
	feed_three_producers
	await grep -q 'now has' a.err
	feed_three_producers
	exec 3>&- 4>&- 5>&-
	for job in "${pids[@]}"; do
		wait "$job"
	done
	grep -c 'g now has 7 partitions, but this run still divides keys among 2' a.err b.err c.err
	printed a.err:1 b.err:1 c.err:0
}

a_follower_reports_the_partitions_that_get_no_connection() {
	local advice="each needs its own, so check the broker's max_connections"
	topics='g = 12' broker_keys='max_connections = 10' start
	logbroker follow --timeout off g 2>reader.err &
	await test -s reader.err
	kill $!
	wait $! || :
	sed 's/([0-9]*,[0-9]*)/(N,N)/; s/; last error.*//' reader.err
	printed "logbroker: g: waiting for a connection for 2 partitions (N,N); $advice"
}

# ---- the first process of a container ----

# start_first COMMAND...: starts it as process 1, and sets $first to its pid outside. Without namespaces, it starts an ordinary
# process. The tool works in process 2, and LeakSanitizer looks for that number in the outer /proc. A container may not have it.
start_first() {
	[ -d /proc/2 ] || export LSAN_OPTIONS=detect_leaks=0
	if unshare -rpf true; then
		unshare -rpf "$@" &
		await grep -q . /proc/$!/task/$!/children
		read -r first </proc/$!/task/$!/children || :
	else
		"$@" &
		first=$!
	fi
}

the_first_process_reaps_orphans() {
	start
	echo a | logbroker produce t
	start_first logbroker follow --from 0 --exec '(read -r id rest </proc/self/stat; echo $id >orphan) & exit' t
	await test -s orphan
	[ "$first" = $! ] || await test ! -e "/proc/$(<orphan)"
	kill "$first"
	wait $!
}

a_signal_without_a_handler_ends_the_first_process() {
	start
	echo a | logbroker produce t
	start_first logbroker follow --from 0 t >out
	await test -s out
	kill -USR1 "$first"
	await test ! -e "/proc/$first/exe" || kill -KILL "$first"
	has_status $((128 + $(kill -l USR1))) wait $!
}

# ---- after a power cut ----

store_300_records_and_stop() {
	start
	seq -f %0100g 300 | logbroker produce t
	stop
}

# overwrite_block CHARACTER: the 4 KiB from byte 8192 of the log.
overwrite_block() {
	head -c 4096 /dev/zero | tr '\0' "$1" | dd of=data/t-0/00000000000000000000.log bs=8192 seek=1 conv=notrunc status=none
}

remove_evidence_of_flush() {
	rm data/*.stopped data/t-0/*.index
}

verify_says_that_a_start_repairs_a_hole_in_the_unflushed_end() {
	store_300_records_and_stop
	remove_evidence_of_flush
	overwrite_block '\0'
	logbroker verify data/t-0 | grep -o -e 'start the broker, which repairs' -e '[0-9]* records'
	printed 'start the broker, which repairs' '75 records'
	start
	logbroker consume t | wc -l
	printed 75
}

a_hole_in_flushed_records_and_other_damage_are_corruption() {
	store_300_records_and_stop
	overwrite_block '\0'
	has_status 6 logbroker verify data >out
	remove_evidence_of_flush
	overwrite_block x
	has_status 6 logbroker verify data >out
	start
}

check a_line_that_is_too_long_is_skipped_and_counted
check malformed_records_are_skipped_with_every_framing_that_shows_their_end
check a_record_that_the_broker_finds_too_large_is_skipped
check without_a_timeout_both_ends_wait_for_the_broker
check a_signal_ends_a_producer_that_has_no_timeout
check a_producer_waits_for_space_and_then_stores_each_line_once_and_in_order
check a_full_disk_names_wait_for_space_and_a_signal_ends_that_wait_in_plain_words
check waiting_for_space_needs_retry_and_acknowledgements
check the_timeout_covers_a_name_service_that_does_not_answer
check the_timeout_holds_when_the_broker_falls_silent
check each_saved_position_that_from_moves_is_reported
check an_offset_for_several_partitions_gets_a_notice
check a_byte_order_mark_is_not_part_of_a_key
check producers_with_keys_report_new_partitions_once
check a_follower_reports_the_partitions_that_get_no_connection
check the_first_process_reaps_orphans
check a_signal_without_a_handler_ends_the_first_process
check verify_says_that_a_start_repairs_a_hole_in_the_unflushed_end
check a_hole_in_flushed_records_and_other_damage_are_corruption
finish
