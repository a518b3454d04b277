#!/bin/bash
# A start on the files of a crashed broker that were damaged, renamed, deleted or copied, and the commands that it prints.
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

segment=00000000000000000000.log

# configure "TOPIC...": one durable partition each, with small journals.
configure() {
	local name
	topics=
	for name in $1; do
		topics+="$name = 1"$'\n'
	done
	topics+=$'[log]\nvisibility = durable\nsegment_bytes = 1MiB\n'"write_mode = ${mode:-file}"
}

# numbers FIRST LAST: records of $width bytes, unless $format is set. There, _ stands for a zero byte.
numbers() {
	seq -f "${format:-%0${width:-92}g}" "$1" "$2" | tr _ '\0'
}

# flip FILE POSITION MASK
flip() {
	local byte
	byte=$(od -An -tu1 -j "$2" -N1 "$1")
	printf '%b' "\\0$(printf %o $((byte ^ $3)))" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

read_topic() {
	logbroker consume "$1" --from earliest "${@:2}"
}

# Stops the broker, and runs the first repair command in its log. Status 6 reports a loss.
run_printed_repair() {
	local command
	command=$(grep -Eo -m1 "(rm '[^']*' && )?logbroker repair --drop-[a-z]* --apply '[^']*'" broker.err)
	stop_broker
	has_status "$1" eval "$command" >repair.out 2>repair.err
}

# Leaves 200 acknowledged records, of which the last 100 follow the recovery point.
crash_after_recovery_point() {
	configure a
	start_broker
	numbers 0 99 | logbroker produce --framing lines a
	stop_broker
	cp data/a-0/*.index index
	start_broker
	numbers 100 199 | logbroker produce --framing lines a
	kill_broker
	cp index "data/a-0/${segment%log}index"
}

# MODE WIDTH BYTE MASK: the damage is in that byte of record 150.
damage_after_the_recovery_point_keeps_the_partition_closed() {
	mode=$1 width=$2
	crash_after_recovery_point
	flip data/a-0/$segment $((150 * (width + 8) + $3)) "$4"
	cp data/a-0/$segment damaged
	has_status 6 logbroker verify data >verify.out
	start_broker
	grep -q 'a-0: stays closed: .* is damaged at position [0-9]*, offset 150' broker.err
	grep -q 'keeps the partition closed' verify.out
	cmp damaged data/a-0/$segment
	run_printed_repair 6
	start_broker
	numbers 200 200 | logbroker produce --framing lines a
	logbroker consume a/0 --from 151 | cmp - <(numbers 151 200)
	logbroker consume a/0 --from 0 --to 150 | cmp - <(numbers 0 149)
	stop_broker
}

damage_in_a_record_with_zero_words_is_no_hole() {
	format=before-the-zeros________________%060g damage_after_the_recovery_point_keeps_the_partition_closed file 92 50 255
}

# MODE POSITION BYTES: those bytes never reached the disk. Record 150 begins at position 15000.
a_hole_needs_no_operator() {
	mode=$1
	crash_after_recovery_point
	dd if=/dev/zero of=data/a-0/$segment bs=1 seek="$2" count="$3" conv=notrunc status=none
	logbroker verify data -o json | grep -q 'unflushed_hole\|torn_tail'
	start_broker
	read_topic a | cmp - <(numbers 0 $(($2 / 100 - 1)))
	stop_broker
}

# append TOPIC FIRST LAST: a request and a flush for each record.
append() {
	local number
	for number in $(seq "$2" "$3"); do
		printf '%s %090d\n' "$1" "$number" | logbroker produce -a forced "$1"
	done
}

# has_records TOPIC WRITER LAST: the topic has exactly the records that were appended to the topic WRITER.
has_records() {
	read_topic "$1" | cmp - <(seq -f "$2 %090g" 0 "$3")
}

has_no_journal() {
	! compgen -G 'data/*.journal' >/dev/null
}

# In the directory "trial", undoes the last append to each topic. Succeeds if the journals would restore both.
is_journaled() {
	rm -rf trial
	cp -r data trial
	truncate -s -100 trial/[ab]-0/$segment
	[ "$(logbroker verify trial | grep -c 'must be restored')" -eq 2 ]
}

# Appends to a and b until the journals have their records $last. Leaves the broker frozen.
append_until_journaled() {
	local deadline=$((SECONDS + 120))
	while [ $SECONDS -lt $deadline ]; do
		append a $((last + 1)) $((last + 20)) &
		append b $((last + 1)) $((last + 20))
		wait $!
		last=$((last + 20))
		signal_broker STOP
		! is_journaled || return 0
		signal_broker CONT
	done
	return 1
}

# Leaves topics a and b with the records 0 to $last, of which at least the last is only in a journal.
cut_power() {
	last=-1
	configure 'a b'
	start_broker
	append_until_journaled
	kill_broker
	truncate -s -100 data/[ab]-0/$segment
}

# "TOPIC...": the topics of the next start.
a_renamed_topic_gets_its_journaled_records() {
	cut_power
	mv data/a-0 data/c-0
	rm data/known/a-0
	configure "$1"
	start_broker
	has_records c a $last
	has_records b b $last
	[[ $1 != a* ]] || [ -z "$(read_topic a)" ]
	has_no_journal
	stop_broker
}

# WORKERS: with two, each log is in the journal of the other worker.
swapped_topics_get_their_journaled_records() {
	LOGBROKER_TEST_WORKERS=$1
	cut_power
	mv data/a-0 aside
	mv data/b-0 data/a-0
	mv aside data/b-0
	start_broker
	has_records a b $last
	has_records b a $last
	has_no_journal || grep -q 'journal stays in data_dir' broker.err
	stop_broker
	has_no_journal
}

the_journal_waits_for_a_directory_that_is_away() {
	cut_power
	mv data/a-0 aside
	start_broker
	grep -q 'a-0: stays closed: its directory has no log' broker.err
	has_records b b $last
	stop_broker
	mv -T aside data/a-0
	start_broker
	has_records a a $last
	stop_broker
}

a_longer_log_in_the_place_of_another_is_reported() {
	configure a
	start_broker
	numbers 0 9999 | logbroker produce a
	stop_broker
	mv data/a-0 longer
	rm data/known/a-0
	cut_power
	rm -r data/a-0
	mv longer data/a-0
	start_broker
	grep -q "a-0: this log was replaced.* to $last;" broker.err
	stop_broker
}

# "TOPIC...": the topics of the next start.
one_command_releases_the_journal_of_a_deleted_topic() {
	LOGBROKER_TEST_WORKERS=1
	cut_power
	rm -r data/a-0
	configure "$1"
	start_broker
	grep -q 'journal stays in data_dir: .* partition a-0. Trim' broker.err
	has_status 9 logbroker repair --drop-journal --apply data 2>/dev/null
	run_printed_repair 6
	grep -q "a-0: giving up offsets .* to $last " repair.err
	has_no_journal
	start_broker
	has_records b b $last
	has_status 1 grep -q 'stays' broker.err
	stop_broker
}

dropping_the_journal_accepts_no_missing_log() {
	cut_power
	rm -r data/a-0
	has_status 6 logbroker verify data >verify.out
	grep -q "rm '.*/known/a-0' && logbroker repair --drop-journal --apply '.*'$" verify.out
	has_status 6 logbroker repair --apply data >repair.out
	grep -q "rm '.*/known/a-0' && logbroker repair --drop-journal --apply '.*'$" repair.out
	has_status 2 logbroker repair --drop-journal --apply data >repair.out 2>repair.err
	grep -q "a-0: the log is missing.* rm '.*/known/a-0' && logbroker repair --drop-journal --apply '.*'$" repair.err
	has_status 1 has_no_journal
}

accepting_one_missing_log_keeps_the_records_of_another() {
	cut_power
	rm -r data/a-0
	mv data/b-0 aside
	rm data/known/a-0
	has_status 2 logbroker repair --drop-journal --apply data >repair.out 2>repair.err
	mv aside data/b-0
	has_status 6 logbroker repair --drop-journal --apply data >repair.out 2>repair.err
	start_broker
	has_records b b $last
	stop_broker
}

dropping_the_journal_keeps_the_records_that_fit() {
	cut_power
	has_status 2 logbroker repair --drop-journal --apply data/a-0 2>/dev/null
	logbroker repair --drop-journal data >/dev/null 2>&1
	has_status 1 has_no_journal
	logbroker repair --drop-journal --apply data >/dev/null 2>&1
	has_no_journal
	start_broker
	has_records a a $last
	stop_broker
}

a_new_worker_waits_for_the_log_that_its_journal_continues() {
	local workers
	configure 'a b'
	start_broker
	append a 0 9
	cp -a data/a-0 copy
	seq -f 'a %090g' 10 999 | logbroker produce a
	last=999
	append_until_journaled
	mv data/a-0 original
	mv copy data/a-0
	read -ra workers <"/proc/$broker/task/$broker/children" || :
	kill -KILL "${workers[@]}"
	kill -CONT "$broker"
	await grep -q 'a-0: .*probably moved or replaced.* continues it' broker.err
	mv -T --backup=numbered original data/a-0
	await grep -q 'a-0: is open again: .* nothing is lost' broker.err
	has_records a a $last
	stop_broker
}

# The large append flushes each segment, so the later entries do not continue the copy.
one_command_opens_the_copy_of_a_running_broker() {
	local name
	last=9
	configure 'a b'
	start_broker
	mkdir copy
	for name in a b; do
		append $name 0 $last
		cp -r data/$name-0 copy
		seq -f "$name %090g" 10 999 | logbroker produce $name
	done
	last=999
	append_until_journaled
	cp data/*.journal copy
	kill_broker
	rm -r data
	mv copy data
	has_status 6 logbroker verify data >verify.out
	[ "$(grep -c 'logbroker repair' verify.out)" -eq 4 ]
	[ "$(grep -c '; if this is a copy of a running broker, run logbroker repair --drop-journal' verify.out)" -eq 4 ]
	start_broker
	[ "$(grep -c 'stays closed: .* copied data_dir from a running broker' broker.err)" -eq 2 ]
	run_printed_repair 6
	start_broker
	for name in a b; do
		append $name 10 10
		has_records $name $name 10
	done
	stop_broker
}

verify_fails_if_the_link_to_a_partition_leads_nowhere() {
	configure 'a b'
	start_broker
	stop_broker
	rm -r data/a-0
	ln -s ../unmounted/a-0 data
	has_status 1 logbroker verify data >verify.out 2>verify.err
	grep -q 'data/a-0: cannot be opened' verify.err
	grep -q 'data/b-0: ok' verify.out
}

a_trim_leaves_nothing_in_the_journal_of_an_earlier_broker() {
	cut_power
	configure 'A a b'
	start_broker
	logbroker trim a --all --apply >/dev/null
	has_status 1 grep -rq 'a 0000' data
	has_status 1 grep -q 'stays' broker.err
	stop_broker
}

a_trim_fails_while_the_journal_of_a_deleted_topic_has_copies() {
	LOGBROKER_TEST_WORKERS=1
	cut_power
	rm -r data/a-0
	configure b
	start_broker
	has_status 7 logbroker trim b --all --apply >trim.err 2>&1
	grep -q 'copies may stay in a journal' trim.err
	run_printed_repair 6
	start_broker
	logbroker trim b --all --apply >/dev/null
	has_status 1 grep -rq 'b 0000' data
	stop_broker
}

# peak_kib WORKER
peak_kib() {
	local pid
	pid=$(logbroker status | awk -v n="$1" '$1 == n && $2 == "serving" { print $3 }')
	awk '$1 == "VmHWM:" { print $2 }' "/proc/$pid/status"
}

has_filled_journal() {
	logbroker bench produce --in-flight 1 --batch-records 8 --record-size 990 -n 800 a >bench.err 2>&1
	[ "$(cat data/worker-0.*.journal 2>/dev/null | tr -d '\0' | wc -c)" -gt 3000000 ]
}

# Otherwise a start after a crash needs all journals in the memory of each worker. The copies stand for those of many workers.
a_worker_does_not_keep_the_journals_of_others() {
	local journal copy
	topics=$'a = 1\nb = 1\n[topic a]\ngroup = 0\n[topic b]\ngroup = 1'
	start_broker
	await has_filled_journal
	kill_broker
	journal=$(echo data/worker-0.*.journal)
	for copy in {10..29}; do
		ln "$journal" "${journal%.*.journal}.00000000000000$copy.journal"
	done
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:quarantine_size_mb=0 start_broker
	echo "$(peak_kib 0) and $(peak_kib 1) KiB" >peaks.err
	[ "$(peak_kib 1)" -lt $(($(peak_kib 0) * 2 / 3)) ]
	stop_broker
}

check damage_after_the_recovery_point_keeps_the_partition_closed file 92 50 1
check damage_after_the_recovery_point_keeps_the_partition_closed file 92 1 1
check damage_after_the_recovery_point_keeps_the_partition_closed mapped 92 50 255
check damage_after_the_recovery_point_keeps_the_partition_closed file 3000 1500 4
check damage_in_a_record_with_zero_words_is_no_hole
check a_hole_needs_no_operator file 15360 512
check a_hole_needs_no_operator mapped 15040 8
check a_renamed_topic_gets_its_journaled_records 'b c'
check a_renamed_topic_gets_its_journaled_records 'a b c'
check swapped_topics_get_their_journaled_records 1
check swapped_topics_get_their_journaled_records 2
check the_journal_waits_for_a_directory_that_is_away
check a_longer_log_in_the_place_of_another_is_reported
check one_command_releases_the_journal_of_a_deleted_topic b
check one_command_releases_the_journal_of_a_deleted_topic 'a b'
check dropping_the_journal_accepts_no_missing_log
check accepting_one_missing_log_keeps_the_records_of_another
check dropping_the_journal_keeps_the_records_that_fit
check a_new_worker_waits_for_the_log_that_its_journal_continues
check one_command_opens_the_copy_of_a_running_broker
check verify_fails_if_the_link_to_a_partition_leads_nowhere
check a_trim_fails_while_the_journal_of_a_deleted_topic_has_copies
check a_trim_leaves_nothing_in_the_journal_of_an_earlier_broker
check a_worker_does_not_keep_the_journals_of_others
finish
