#!/bin/bash
# What a restore keeps, and what it refuses.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# On a disk, each syncfs would wait for all other writers.
[[ ! -w /dev/shm || $(stat -f -c '%a * %S' /dev/shm) -lt $((1 << 30)) ]] || export TMPDIR=/dev/shm
# shellcheck source=tests/backup/backup_kit.sh
. "$(dirname "$0")/backup_kit.sh"

files_keep_their_bytes_and_times() {
	start_with_small_segments
	put 1 25
	restart
	echo steps >data/clock.steps
	touch -d 2020-01-01 data/t-0/*.log
	tool backup b
	tool restore b r
	copied 0 25 2500
	diff -r -x lock -x known -x clock.seen -x '*.stopped' -x broker.ini -x manifest data r
	[ "$(stat -c %y data/t-0/0*)" = "$(stat -c %y r/t-0/0*)" ]
	cmp --ignore-initial=44 --bytes=40 data/t-0/manifest r/t-0/manifest
}

restored_records_are_found_by_their_time() {
	start_with_small_segments
	put 1 25
	restart
	tool backup b
	switch_to b
	logbroker consume --until 1h t | wc -l
	logbroker consume --since 1h t | wc -l
	printed 0 25
}

a_flipped_bit_in_any_file_is_found_before_anything_is_written() {
	local file files
	start
	put 1 3
	restart
	tool backup b
	files=(b/backup.list b/broker.ini.1 b/t-0/*)
	[ ${#files[@]} -eq 5 ]
	for file in "${files[@]}"; do
		cp "$file" saved
		flip "$file" 19
		fails 6 restore b r 2>err
		has_lines 1 "$file is damaged" err
		[ ! -e r ]
		mv saved "$file"
	done
}

the_next_backup_replaces_missing_and_short_files() {
	start_with_small_segments
	put 1 25
	tool backup b
	rm "b/t-0/$first"
	truncate -s 7 b/t-0/*10.log
	fails 6 restore b r
	tool backup b
	copied 0 25 2000
	said 'the file is too short'
	switch_to b
	holds 1 25
}

the_segments_of_a_damaged_backup_open_by_themselves() {
	start_with_small_segments
	put 1 25
	tool backup b
	stop
	rm -r data/*
	(cd b && cp -p --parents ./*/*.log ../data)
	start
	holds 1 25
}

only_an_empty_directory_is_filled() {
	start
	tool backup b
	mkdir -p r/lost+found
	touch r/.mine
	fails 2 restore b r
	said "r is not empty: it has '.mine'; restore"
	rm r/.mine
	tool restore b r
	copied 0 0 0
}

the_entry_in_the_way_is_named_without_control_characters() {
	start
	tool backup b
	mkdir r
	touch $'r/a\n\eb'
	fails 2 restore b r
	said "r is not empty: it has 'a??b'"
	fails 2 restore b b
}

no_broker_starts_on_an_unfinished_restore() {
	local call
	start
	put 1 3
	tool backup b
	rm calls
	tool restore b r
	summarize_calls
	printed 'fsync write syncfs fsync rename fsync rename fsync unlink fsync'
	stop
	for call in "write $first" 'rename t2-0' 'rename restore.done'; do
		rm -r data
		has_status 137 interrupt_at "$call" "$die" restore b data
		has_status 1 timeout 60 logsupervisor -f broker.ini
	done
	said 'logbroker restore has not finished here'
	rm -r data
	has_status 1 interrupt_at "write $first" false restore b data
	has_lines 0 ^t/0 out
	ls data
	printed lock
}

every_restored_file_and_directory_is_flushed_before_it_moves_into_place() {
	start_with_small_segments
	put 1 25
	tool backup b
	mkdir p
	rm calls
	tool restore b p/r
	sed '/^rename/,$d' calls >flushed
	list_unflushed p
	printed
}

a_record_that_was_copied_with_damage_is_restored_and_named() {
	start_with_small_segments
	put 1 25
	flip "data/t-0/$first" 250
	has_status 6 tool backup --keep-damaged b
	copied 0 25 2500
	has_status 6 tool restore b r
	copied 0 25 2500
	said 'the backup was made from a damaged log'
	cmp {data,r}"/t-0/$first"
	put 26 26
	has_status 6 tool backup b
	copied 0 25 0
	has_status 6 tool backup --keep-damaged b
	copied 0 26 100
}

links_in_a_backup_are_not_followed() {
	local path
	start
	put 1 3
	tool backup b
	put 4 5
	for path in b/t-0 "b/t-0/$first"; do
		mv "$path" moved
		ln -s "$PWD/moved" "$path"
		fails 6 restore b r
		rm "$path"
		mv moved "$path"
	done
	mv b/t-0 moved
	ln -s ../moved b/t-0
	fails 1 backup b
	[ "$(wc -c <"moved/$first")" -eq 300 ]
}

check files_keep_their_bytes_and_times
check restored_records_are_found_by_their_time
check a_flipped_bit_in_any_file_is_found_before_anything_is_written
check the_next_backup_replaces_missing_and_short_files
check the_segments_of_a_damaged_backup_open_by_themselves
check only_an_empty_directory_is_filled
check the_entry_in_the_way_is_named_without_control_characters
check no_broker_starts_on_an_unfinished_restore
check every_restored_file_and_directory_is_flushed_before_it_moves_into_place
check a_record_that_was_copied_with_damage_is_restored_and_named
check links_in_a_backup_are_not_followed
finish
