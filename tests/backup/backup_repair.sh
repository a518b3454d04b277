#!/bin/bash
# Accepting a loss, and keeping the backup safe from verify and repair.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/backup/backup_kit.sh
. "$(dirname "$0")/backup_kit.sh"

an_accepted_loss_does_not_remove_the_only_copy() {
	start_with_small_segments
	put 1 15
	tool backup b
	stop
	rm "data/t-0/$first"
	has_status 6 tool repair --apply data
	said 'keep any backup of this log. A single backup needs a new directory. A continuous backup begins a new folder'
	start
	has_status 8 tool backup b
	copied 0 15 0
	tool backup new
	copied 10 15 500
	switch_to b
	holds 1 15
}

verify_and_repair_leave_a_backup_alone() {
	local path
	start_with_small_segments
	put 1 25
	tool backup b
	logbroker verify b b/t-0 >out
	has_lines 0 note out
	rm b/t-0/*10.log
	cp -a b saved
	for path in b b/t-0; do
		fails 6 verify $path
		has_lines 1 'this is a backup' out
		fails 2 repair --apply $path
	done
	said 'b/t-0 is part of a backup'
	diff -r b saved
}

verify_advises_repair_and_repair_does_not_advise_itself() {
	start_with_small_segments
	put 1 15
	stop
	truncate -s 150 "data/t-0/$first"
	rm data/t-0/*10.log
	fails 6 verify data
	has_lines 2 'repair --apply' out
	fails 6 repair --apply data
	has_lines 0 'repair --apply' out
	has_lines 1 'at least 5 records' out
	said 'the loss was accepted'
	start
}

the_clean_stop_marker_keeps_the_offsets_of_a_segment_without_an_index() {
	start_with_small_segments
	put 1 15
	seq 20 | logbroker produce -p 0 t2
	stop
	rm data/t-0/*10.*
	has_status 6 env -C data/t-0 logbroker repair --apply . >&2
	said 'offsets 10 to 14 are lost'
	start
	put 16 16
	tool backup b
	copied 0 16 1100
}

check an_accepted_loss_does_not_remove_the_only_copy
check verify_and_repair_leave_a_backup_alone
check verify_advises_repair_and_repair_does_not_advise_itself
check the_clean_stop_marker_keeps_the_offsets_of_a_segment_without_an_index
finish
