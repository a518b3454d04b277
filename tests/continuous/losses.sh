#!/bin/bash
# A continuous backup after records, pieces or position files have disappeared.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/continuous/kit.sh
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

check records_after_a_gap_keep_their_offsets
check a_folder_from_before_a_repair_stays_after_a_restart
check a_running_writer_follows_removed_position_files
check no_folder_expires_beside_another_writer
check a_missing_point_before_an_unfinished_round_fails_the_restore
finish
