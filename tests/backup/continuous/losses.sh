#!/bin/bash
# A continuous backup after records, pieces or position files have disappeared.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# Folder 1 has the records 1 to 25. The log and folder 2 lack 11 to 20.
back_up_around_a_repair() {
	start_broker
	put 1 25
	back_up
	stop_broker
	rm data/t-0/*10.log
	exits 6 repair --apply data
	start_broker
	launch_writer
	logs 'is up to date|new folder waits'
	stop_writer
}

records_after_a_gap_keep_their_offsets() {
	back_up_around_a_repair
	restore 0
	grep -q '^t/0: start 0, end 25, 1500 bytes' out
	serve_restored
	logbroker consume --from 20 t/0 | cmp - <(seq -f %092g 21 25)
}

a_log_with_dropped_records_is_backed_up() {
	start_broker
	put 1 25
	back_up
	stop_broker
	flip $first_segment 350
	flip data/t-0/*20.log 450
	exits 6 repair --drop-damaged --apply data
	start_broker
	launch_writer
	await_folder 2
	stop_writer
	restore 0
	grep -q '^t/0: start 0, end 25, 2300 bytes' out
	serve_restored
	logbroker consume --from 4 -n 20 t/0 | cmp - <(seq -f %092g 5 24)
}

a_folder_from_before_a_repair_stays_after_a_restart() {
	local number
	back_up_around_a_repair
	start_writer
	for number in 3 4; do
		pass $((7 * day))
		await_folder $number
	done
	logs 'deleted the expired folder 000002'
	stop_writer
	folders_are 1 3 4
}

a_running_writer_follows_removed_position_files() {
	mkdir -p job/directory
	touch job/{kept,removed,directory/file}
	start_broker
	start_writer --checkpoint job
	rm -r job/{removed,directory}
	stop_writer
	restore 0 --positions positions
	diff -r job "positions$PWD/job"
}

# The daily audit is not due, so only the audit before the deletion finds the clone's folder.
no_folder_expires_beside_another_writer() {
	start_broker
	start_writer --keep 2h
	pass $((2 * hour))
	await_folder 2
	mkdir dest/000003-20270102T172758.123Z-1a2b3c4d
	pass $((2 * hour))
	logs 'another writer'
	await_rounds 3
	stop_writer 7
	has_status 1 grep 'new folder 000003' writer.err
	has_point 1
}

a_missing_point_before_an_unfinished_round_fails_the_restore() {
	local first
	start_broker
	back_up
	first=$(last_piece)
	put 1 5
	back_up
	for _ in {1..4}; do
		put_noise 600000
	done
	back_up
	pieces | grep 'point$' | awk -v first="$first" '$0 > first' | xargs rm
	restore 6
	said "the latest time that works is $(time_of "$first")"
}

# The broker starts "before" or "after" the mount.
an_empty_machine_is_refused_if_the_disk_is_mounted_late() {
	mkdir disk
	dest=disk/dest
	start_broker
	put 1 15
	back_up
	stop_broker
	rm -r data state
	mv disk away
	[ "$1" = after ] || start_broker
	launch_writer --every 1h
	[ "$1" = before ] || eventually is_missing_its_broker
	logs 'is unavailable'
	mv away disk
	[ "$1" = before ] || start_broker
	kill "$writer" 2>/dev/null || :	# the start of the broker begins a round, which may have ended the writer
	writer_exits 8
	restores 1 15
}

a_folder_expires_while_the_destination_takes_no_piece() {
	obey_modes
	start_broker
	start_writer
	pass $((7 * day))
	await_folder 2
	chmod a-w dest/000002-*/*
	put 1 5
	logs 'is unavailable'
	pass $((7 * day))
	logs 'deleted the expired folder 000001'
	chmod u+w dest/000002-*/*
	stop_writer
	restores 1 5
}

records_that_a_trim_removes_during_an_outage_are_named() {
	obey_modes
	start_broker
	put 1 5
	back_up
	put 6 35
	chmod a-w state
	launch_writer
	logs 'is unavailable'
	exits 0 trim --all --apply t
	await_rounds
	chmod u+w state
	await_rounds
	logged_once 'missed the offsets 5 to 34'
}

a_repaired_log_does_not_wait_for_unreadable_positions() {
	back_up_around_a_repair
	stop_broker
	rm $first_segment
	exits 6 repair --apply data
	start_broker
	put 26 40
	launch_writer --checkpoint missing
	eventually compgen -G 'dest/000003-*/*/*.late' >/dev/null
	restore 7
	holds 21 40
}

a_new_folder_that_has_lost_a_piece_gets_no_point() {
	start_broker
	put 1 15
	start_writer --every 50ms
	flip $first_segment 250
	pass $((7 * day))
	logs 'new folder waits'
	rm "$(pieces 2 | sed -n 1p)"
	flip $first_segment 250
	pass $minute
	logs 'missing or short'
	has_status 1 has_point 2
}

a_time_in_a_missing_piece_gives_status_7() {
	local lost
	start_broker
	put 1 5
	back_up
	put 6 10
	back_up
	lost=$(grep -vxF "$(pieces | sed -n 1p)" <(pieces))
	back_up
	xargs rm <<<"$lost"
	restore 7 --at "$(time_of "$lost")"
	holds 1 5
	said 'piece 2 .* is gone'
}

a_broken_folder_stays_if_its_successor_lacks_a_log() {
	start_broker
	put 1 5
	back_up
	back_up
	stop_broker
	rm "$(last_piece)" $first_segment
	start_broker
	launch_writer
	await_rounds
	pass $((2 * minute))
	stop_writer 7
	stop_broker
	exits 6 repair --apply data
	start_broker
	start_writer
	pass $((7 * day))
	await_folder 3
	pass $((7 * day))
	logs 'deleted the expired folder 000002'
	has_point 1
}

check an_empty_machine_is_refused_if_the_disk_is_mounted_late before
check an_empty_machine_is_refused_if_the_disk_is_mounted_late after
check_if can_obey_modes 'root cannot give up its rights' a_folder_expires_while_the_destination_takes_no_piece \
    records_that_a_trim_removes_during_an_outage_are_named
check a_repaired_log_does_not_wait_for_unreadable_positions
check a_new_folder_that_has_lost_a_piece_gets_no_point
check a_time_in_a_missing_piece_gives_status_7
check a_broken_folder_stays_if_its_successor_lacks_a_log
check records_after_a_gap_keep_their_offsets
check a_log_with_dropped_records_is_backed_up
check a_folder_from_before_a_repair_stays_after_a_restart
check a_running_writer_follows_removed_position_files
check no_folder_expires_beside_another_writer
check a_missing_point_before_an_unfinished_round_fails_the_restore
finish
