#!/bin/bash
# What a backup copies, and what it refuses to replace.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# On a disk, each syncfs would wait for all other writers.
[[ ! -w /dev/shm || $(stat -f -c '%a * %S' /dev/shm) -lt $((1 << 30)) ]] || export TMPDIR=/dev/shm
# shellcheck source=tests/backup/backup_kit.sh
. "$(dirname "$0")/backup_kit.sh"

find_syncfs() {
	grep -n -m 1 ^syncfs calls | cut -d : -f 1
}

# sample_calls LAST: prints some call numbers up to LAST. They always include LAST and the first syncfs, whose outcomes are known.
sample_calls() {
	local step=${LOGBROKER_TEST_SAMPLE:-1}
	{ seq $((1 + ${LOGBROKER_TEST_START:-0} % step)) "$step" "$1"; find_syncfs; echo "$1"; } | sort -nu
}

# interrupt_backups LAST CP_OPTION: fails and kills a backup into a copy of "old" at sampled calls up to LAST.
# Prints each different result of a restore.
interrupt_backups() {
	local call command
	for call in $(sample_calls "$1"); do
		for command in false "$die"; do
			rm -rf b r
			cp "$2" old b
			if interrupt_at "$call" "$command" backup b; then
				echo "the failure of call $call was not noticed"
			fi
			tool restore b r
			grep ^t/0 out
		done
	done | sort -u
}

# The log keeps the offsets 10 to 24, of which a backup has copied those up to 14.
put_and_let_retention_run() {
	echo 'retention_bytes = 2000B' >>broker.ini
	reload
	put 16 25
	await test ! -e "data/t-0/$first"
}

later_runs_copy_only_new_records_also_after_a_restore() {
	start_with_small_segments
	put 1 25
	tool backup b
	copied 0 25 2500
	put 26 27
	tool backup b
	copied 0 27 200
	tool backup b
	copied 0 27 0
	switch_to b
	holds 1 27
	put 28 30
	tool backup -o jsonl b
	head -n 1 out
	printed '{"topic":"t","partition":0,"log_start":0,"log_end":30,"copied_bytes":300}'
	tool restore -o json b r
	tr -cd '[{}]\n' <out
	printed '[{}{}{}]'
}

acknowledged_records_are_flushed_and_copied_and_unused_space_stays_out() {
	start 'visibility = written' 'flush_interval = off' 'write_mode = mapped'
	put 1 3
	echo later | logbroker produce t
	tool backup b
	copied 0 4 313
}

every_file_and_directory_is_flushed_before_the_list() {
	start_with_small_segments
	put 1 25
	mkdir p
	tool backup p/b
	tac calls | sed '1,/^rename/d; /^write/,$d' >flushed
	list_unflushed p
	printed backup.list
}

a_damaged_record_is_named_and_not_copied() {
	local row segment byte offset
	start_with_small_segments
	put 1 5
	tool backup b
	put 6 25
	for row in '00 950 9' '10 3 10' '10 104 11' '20 499 24'; do
		read -r segment byte offset <<<"$row"
		flip data/t-0/*"$segment.log" "$byte"
		has_status 6 tool backup b 2>err
		copied 0 5 0
		grep -o 'damaged at offset [0-9]*' err | sort -u
		printed "damaged at offset $offset"
		flip data/t-0/*"$segment.log" "$byte"
	done
	switch_to b
	holds 1 5
}

records_larger_than_the_copys_buffer_are_verified() {
	local size
	start
	for size in 262133 600000 5; do
		head -c $size /dev/zero | tr '\0' x
		echo
	done | logbroker produce t
	tool backup b
	copied 0 3 862162
	flip "data/t-0/$first" 700000
	fails 6 backup c
	said 'damaged at offset 1 (byte 262141)'
}

damage_in_a_copied_part_of_the_source_never_advises_removing_the_copy() {
	start
	put 1 3
	tool backup b
	flip "data/t-0/$first" 150
	put 4 5
	has_status 6 tool backup b
	copied 0 3 0
	said 'run logbroker verify'
	has_status 1 said remove
	has_status 6 tool backup --keep-damaged b
	copied 0 3 0
	switch_to b
	holds 1 3
}

damage_in_an_earlier_copy_is_replaced_from_the_source() {
	start_with_small_segments
	put 1 25
	tool backup b
	flip "b/t-0/$first" 150
	flip b/t-0/*20.log 150
	flip b/broker.ini.1 5
	put 26 26
	tool backup --quick b
	copied 0 26 100
	tool backup b
	copied 0 26 1600
	said '00.log is damaged: wrong checksum'
	switch_to b
	holds 1 26
}

a_destination_may_refuse_modes_and_times() {
	start
	put 1 3
	export INTERRUPT_ATTRIBUTES=1
	tool backup b
	copied 0 3 300
	said 'cannot set modes or times in b'
	tool backup b
	copied 0 3 0
	tool restore b r
	copied 0 3 300
}

retention_that_overtakes_the_copy_moves_the_start() {
	start_with_small_segments
	put 1 45
	workers_may_die=yes
	interrupt_at "write $first" 'echo retention_bytes = 2000B >>broker.ini; logbroker reload
	    while [ -e data/t-0/*20.log ]; do sleep 0.02; done' backup b
	copied 30 45 2500
	said 't-0: retention overtook the copy; the backup starts at offset 30 instead of 0'
	[ "$(find b/t-0 -name '*log*' | wc -l)" -eq 2 ]
	switch_to b
	holds 31 45
}

another_brokers_backup_stays_unchanged() {
	start
	put 1 3
	tool backup b
	cp -a b saved
	stop
	rm -r data
	start
	put 1 5
	fails 8 backup b
	said "b holds another broker's backup"
	diff -r b saved
}

a_new_log_replaces_the_copy_only_on_request() {
	start
	put 1 3
	tool backup b
	stop
	rm -r data/t-0 data/known
	start
	put 1 5
	has_status 8 tool backup b
	copied 0 3 0
	said 'remove b/t-0 to give up the old copy'
	rm -r b/t-0
	tool backup b
	copied 0 5 500
}

a_log_that_was_set_back_does_not_replace_newer_records() {
	start_with_small_segments
	put 1 3
	tool backup a
	put 4 5
	tool backup b
	put 6 15
	tool backup c
	switch_to a
	has_status 8 tool backup b
	copied 0 5 0
	said 'does not continue its backup'
	put 104 105
	has_status 8 tool backup b
	copied 0 5 0
	put 106 107
	has_status 8 tool backup b
	copied 0 5 0
	switch_to b
	put 6 15
	has_status 8 tool backup c
	copied 0 15 0
	holds 1 15
}

a_missing_segment_keeps_the_previous_copy_while_other_logs_go_on() {
	start_with_small_segments
	put 1 15
	tool backup b
	rm "data/t-0/$first"
	echo x | logbroker produce -a forced -p 0 t2
	has_status 6 tool backup b
	copied 0 15 0
	said '00.log is missing; run logbroker verify'
	switch_to b
	holds 1 15
	logbroker consume t2
	printed x
}

a_closed_partition_is_reported_by_backup_and_restore() {
	start
	put 1 3
	tool backup b
	stop
	rm "data/t-0/$first"
	start
	has_status 7 tool backup b
	copied 0 3 0
	fails 7 backup new
	fails 7 restore new r
	said 't-0 is not in the backup'
}

a_lost_broker_ini_keeps_its_copy() {
	start
	tool backup b
	mv broker.ini saved
	has_status 7 tool backup b
	said 'broker.ini was not copied'
	tool restore b r
	cmp saved r/broker.ini
}

a_broker_ini_that_the_broker_has_not_loaded_is_not_copied() {
	start
	cp broker.ini saved
	: >broker.ini
	has_status 7 tool backup b
	said 'is not what the broker has loaded'
	has_status 1 compgen -G 'b/*broker.ini*'
	cp saved broker.ini
	tool backup b
	printf '[topic t]\nretention_age = 9d\n' >>broker.ini
	has_status 7 tool backup b
	tool restore b r
	cmp saved r/broker.ini
	reload
	tool backup b
}

an_edited_broker_ini_with_the_same_meaning_is_copied() {
	start
	printf '[topic t]\nretention_age = 48h\n' >>broker.ini
	reload
	sed -i s/48h/2d/ broker.ini
	printf '; note\nwrite_mode = file\n' >>broker.ini
	tool backup b
	tool restore b r
	cmp broker.ini r/broker.ini
	echo wrong >>broker.ini
	has_status 7 tool backup b
	said 'is not what the broker has loaded'
}

a_backup_does_not_apply_an_edited_broker_ini() {
	start 'retention_age = 2d'
	sed -i 's/= 2d$/= 3d/' broker.ini
	has_status 7 tool backup b
	said 'is not what the broker has loaded'
	reload
	has_lines 1 '2d -> 3d' out
}

an_edit_that_waits_for_a_restart_is_not_copied() {
	start
	sed -i '/^.topics.$/a new = 1' broker.ini
	logsupervisor -t -f broker.ini >check.err 2>&1
	has_status 7 tool backup b
	said 'is not what the broker has loaded'
}

other_files_are_never_touched() {
	start
	mkdir d
	touch d/mine
	fails 2 backup d
	said 'd is not empty and is not a backup'
	ls d
	printed mine
	fails 2 backup data
	tool backup b
	touch b/notes.1
	tool backup b
	ls b/notes.1 b/t-0/manifest*
	printed b/notes.1 b/t-0/manifest.2
}

a_destination_inside_the_data_directory_is_not_created() {
	start
	ln -s data link
	has_status 2 tool backup data/b
	said 'data/b is inside the data directory'
	has_status 2 tool backup link/t-0/b/
	tool backup data2
	find data -name b
	printed
}

a_destination_without_its_parent_gets_a_remedy() {
	start
	fails 1 backup a/b
	said 'a/b: No such file or directory; check the path'
}

only_zeros_may_follow_the_records_of_a_sealed_segment() {
	start_with_small_segments
	put 1 15
	truncate -s 2000 "data/t-0/$first"
	tool backup b
	copied 0 15 1500
	echo x >>"data/t-0/$first"
	fails 6 backup c
	said '00.log is damaged'
	switch_to b
	holds 1 15
}

damage_in_a_restored_manifest_does_not_look_like_a_torn_append() {
	start_with_small_segments
	put 1 35
	tool backup b
	tool restore b r
	printf x | dd of=r/t-0/manifest bs=1 seek=93 conv=notrunc status=none
	logbroker verify r >&2
	said 'the manifest is damaged'
}

another_directory_at_the_path_of_the_data_is_refused() {
	start
	mv data moved
	cp -a moved data
	fails 1 backup b
	said "cannot reach the broker's files"
	rm -r data
	mv moved data
}

a_running_backup_excludes_other_runs() {
	start
	interrupt_at 'syncfs *' 'logbroker backup b; echo $? >codes; logbroker restore b r; echo $? >>codes' backup b
	cat codes
	printed 9 9
	said 'b is in use by another backup or restore'
}

a_failure_or_a_kill_at_any_call_leaves_a_valid_backup() {
	start_with_small_segments
	put 1 15
	tool backup old
	put_and_let_retention_run
	cp -a old b
	rm calls
	tool backup b
	summarize_calls
	printed 'write syncfs fsync rename fsync unlink'
	interrupt_backups "$(wc -l <calls)" -a
	printed 't/0: start 0, end 15, 1500 bytes copied' 't/0: start 10, end 25, 1500 bytes copied'
	said 'b still holds the previous one'
}

# backup_reports START END BYTES [NOTICE...]
backup_reports() {
	tool backup b 2>err
	copied "${@:1:3}"
	grep -o 'the backup.*)' err || :
	printed "${@:4}"
}

a_run_reports_the_records_that_it_drops_or_has_missed() {
	start_with_small_segments
	put 1 15
	tool backup b
	put_and_let_retention_run
	backup_reports 10 25 1000 'the backup drops 10 records (offsets 0 to 9)'
	backup_reports 10 25 0
	put 26 27
	logbroker trim --all --apply t >out 2>&1
	backup_reports 27 27 0 'the backup drops 15 records (offsets 10 to 24)' 'the backup has missed 2 records (offsets 25 to 26)'
	put 28 28
	backup_reports 27 28 100
	rm -r b/t-0
	backup_reports 27 28 100 'the backup gives up its earlier copy of 1 record (offsets 27 to 27)'
}

a_run_that_continues_an_older_generation_leaves_the_newer_one_intact() {
	start
	put 1 3
	tool backup b
	cp -al b older
	put 4 9
	tool backup b
	mv b newer
	switch_to older
	put 104 105
	cp -al older b
	tool backup b
	copied 0 5 200
	switch_to newer
	holds 1 9
	switch_to older
	holds 1 3
}

describe_old_backup() {
	find old -type f -printf '%p %s %T@ %m\n' -exec cksum {} +
}

a_failure_or_a_kill_at_any_call_changes_no_file_that_has_another_link() {
	start
	put 1 3
	tool backup old
	put 4 5
	describe_old_backup >before
	cp -al old b
	rm calls
	tool backup b
	grep -A 1 'fsync segment.tmp' calls | cut -d ' ' -f 1
	printed fsync rename
	interrupt_backups "$(find_syncfs)" -al
	printed 't/0: start 0, end 3, 300 bytes copied'
	said 'b still holds the previous one'
	touch b/t-0/segment.tmp
	tool backup b
	find b -name '*.tmp'
	printed
	describe_old_backup | diff before -
}

a_killed_first_run_is_no_backup_and_can_be_repeated() {
	start
	put 1 3
	has_status 137 interrupt_at "write $first" "$die" backup b
	fails 2 restore b r
	said 'b holds no finished backup'
	tool backup b
	copied 0 3 300
}

check later_runs_copy_only_new_records_also_after_a_restore
check acknowledged_records_are_flushed_and_copied_and_unused_space_stays_out
check every_file_and_directory_is_flushed_before_the_list
check a_damaged_record_is_named_and_not_copied
check records_larger_than_the_copys_buffer_are_verified
check damage_in_a_copied_part_of_the_source_never_advises_removing_the_copy
check damage_in_an_earlier_copy_is_replaced_from_the_source
check a_destination_may_refuse_modes_and_times
check retention_that_overtakes_the_copy_moves_the_start
check another_brokers_backup_stays_unchanged
check a_new_log_replaces_the_copy_only_on_request
check a_log_that_was_set_back_does_not_replace_newer_records
check a_missing_segment_keeps_the_previous_copy_while_other_logs_go_on
check a_closed_partition_is_reported_by_backup_and_restore
check a_lost_broker_ini_keeps_its_copy
check a_broker_ini_that_the_broker_has_not_loaded_is_not_copied
check an_edited_broker_ini_with_the_same_meaning_is_copied
check a_backup_does_not_apply_an_edited_broker_ini
check an_edit_that_waits_for_a_restart_is_not_copied
check other_files_are_never_touched
check a_destination_inside_the_data_directory_is_not_created
check a_destination_without_its_parent_gets_a_remedy
check only_zeros_may_follow_the_records_of_a_sealed_segment
check damage_in_a_restored_manifest_does_not_look_like_a_torn_append
check another_directory_at_the_path_of_the_data_is_refused
check a_running_backup_excludes_other_runs
check a_failure_or_a_kill_at_any_call_leaves_a_valid_backup
check a_run_reports_the_records_that_it_drops_or_has_missed
check a_run_that_continues_an_older_generation_leaves_the_newer_one_intact
check a_failure_or_a_kill_at_any_call_changes_no_file_that_has_another_link
check a_killed_first_run_is_no_backup_and_can_be_repeated
finish
