#!/bin/bash
# When the folders of a continuous backup begin and expire. The checks move the writer's clock.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# folders_turn_and_expire HOURS_TO_TURN HOURS_TO_KEEP [OPTION...]
folders_turn_and_expire() {
	local old
	start_broker
	put 1 15
	put_noise 100000	# the folder carries far less than twice the logs
	start_writer "${@:3}"
	old=$(last_piece)
	pass $((($1 - 1) * hour))
	await_rounds 2
	folders_are 1
	pass $hour
	await_folder 2
	send 16 25
	pass $((($2 - 1) * hour))
	await_rounds 2
	restores 1 15 --at "$(time_of "$old")"
	pass $hour
	eventually test ! -e "${old%/*/*}"
	stop_writer
	has_point 2
	restores 1 25
}

a_folder_that_has_carried_twice_the_logs_turns_after_a_day() {
	start_broker
	put 1 5
	put_noise 100000
	start_writer
	exits 0 trim --all --apply u
	pass $((23 * hour))
	await_rounds 2
	folders_are 1
	pass $hour
	await_folder 2
	stop_writer
	rm -r dest/000001-*
	restores 1 5
}

only_the_running_time_counts_and_it_outlasts_a_restart() {
	start_broker
	start_writer --keep 10h
	pass $((6 * hour))
	stop_writer
	pass $((30 * day))
	start_writer --keep 10h
	await_rounds 2
	folders_are 1
	pass $((4 * hour))
	await_folder 2
	stop_writer
}

a_removed_topic_expires_with_its_folders() {
	local old
	start_broker
	put 1 5 u
	back_up
	old=$(last_piece)
	stop_broker
	topics='t = 1' start_broker
	start_writer
	await_folder 2
	logged_once "u-0 was removed or excluded.* 000001-.* expires on 2...-..-.. at the earliest"
	restore 0 --at "${old##*/}"
	holds 1 5 u
	pass $((7 * day))
	eventually folders_are 2 3
	stop_writer
	restore 0
	[ ! -e restored/u-0 ]
}

a_backup_is_up_to_date_only_without_a_removed_partition() {
	topics=$'t = 1\nu = 3\nv = 1' start_broker	# the removal of v must not hide that of u-2
	put 1 5
	back_up
	stop_broker
	rm -r data/u-2
	topics=$'t = 1\nu = 2'
	start_broker
	start_writer
	logged_once 'late: u-2 was removed'
	logged_once 'up to date, in the folder 000002'
	grep -q 'problems=new_copy' reports
	stop_writer
	restores 1 5
	serve_restored
}

a_late_backup_deletes_nothing() {
	mkdir job
	start_broker
	start_writer --checkpoint job
	pass $((7 * day))
	await_folder 2
	rmdir job
	await_rounds
	pass $((8 * day))
	await_rounds 3
	has_point 1
	mkdir job
	eventually has_status 1 has_point 1
	stop_writer
}

a_closed_partition_holds_points_back_for_a_minute() {
	start_broker
	put 1 5
	back_up
	stop_broker
	mv "$first_segment" away
	start_broker
	put 1 5 u
	launch_writer
	await_rounds
	pass 20
	restore 0
	holds 1 0 u
	pass 40
	restore 7
	said 't[-/]0'
	holds 1 5
	holds 1 5 u
	is_late
	pass $((7 * day))
	await_rounds 2
	folders_are 1
	stop_broker
	mv away "$first_segment"
	start_broker
	await_folder 2
	catches_up
	stop_writer
	restores 1 5
}

a_missed_flush_holds_the_positions_back() {
	local broker_keys=$broker_keys$'\nvisibility = written'
	mkdir job
	shift_clock 0
	BADSYNC_FILE=$PWD/disk other_preload=$build/tests/faults/badsync.so start_broker
	back_up --checkpoint job
	printf hold >disk
	put 1 5
	exits 0 consume --checkpoint job/position t
	launch_writer --checkpoint job --timeout 200ms
	await_rounds
	kill_writer
	restores 1 0 --positions positions
	[ ! -e "positions$PWD/job/position" ]
	rm disk
	back_up --checkpoint job
	restores 1 5 --positions positions
	diff -r job "positions$PWD/job"
}

a_repair_begins_a_folder_and_the_old_one_never_expires() {
	local old number
	start_broker
	put 1 25
	put 1 5 u
	back_up
	old=$(last_piece)
	stop_broker
	rm "$first_segment"
	exits 6 repair --apply data
	start_broker
	launch_writer
	logs 'delete it yourself'
	await_folder 2
	for number in 3 4; do
		pass $((7 * day))
		await_folder $number
	done
	eventually folders_are 1 3 4
	stop_writer
	restores 11 25
	restores 1 25 --at "${old##*/}"
}

# Each turn changes a position, so that each round sends a piece.
has_piece() {
	echo "$EPOCHREALTIME" >job/position
	compgen -G "dest/*/*/00000$1-*" >/dev/null
}

await_piece() {
	until has_piece "$1"; do
		kill -0 "$writer"
		sleep 0.005
	done
}

# Sends a piece when an audit of the recent ones is due.
audit_recent_pieces() {
	pass $((4 * minute))
	echo "$EPOCHREALTIME" >job/position
	await_rounds
}

a_folder_continues_after_a_thousand_pieces() {
	mkdir job
	start_broker
	start_writer --every 10ms --checkpoint job
	await_piece 1002
	audit_recent_pieces
	stop_writer
	put 1 5
	back_up --checkpoint job
	folders_are 1
	restores 1 5
	rm dest/*/000000/000000999-*
	restore 6
	said "works is $(time_of dest/*/000000/000000998-*)"
}

# old_pieces_are_compared_daily_and_recent_ones_often LOST LAST [daily]
old_pieces_are_compared_daily_and_recent_ones_often() {
	mkdir job
	start_broker
	put_noise 1000000	# keeps the daily turn away
	start_writer --every 10ms --checkpoint job
	await_piece "$2"
	audit_recent_pieces
	rm dest/*/*/00000"$1"-*
	audit_recent_pieces
	if [ "${3:-}" = daily ]; then
		folders_are 1
		pass $((23 * hour))
	fi
	logs 'is missing or short'
	await_folder 2
	stop_writer
}

check folders_turn_and_expire 168 168
check folders_turn_and_expire 5 5 --keep 5h
check folders_turn_and_expire 168 240 --keep 10d
check a_folder_that_has_carried_twice_the_logs_turns_after_a_day
check only_the_running_time_counts_and_it_outlasts_a_restart
check a_removed_topic_expires_with_its_folders
check a_backup_is_up_to_date_only_without_a_removed_partition
check a_late_backup_deletes_nothing
check a_closed_partition_holds_points_back_for_a_minute
check a_missed_flush_holds_the_positions_back
check a_repair_begins_a_folder_and_the_old_one_never_expires
check a_folder_continues_after_a_thousand_pieces
check old_pieces_are_compared_daily_and_recent_ones_often 0999 1101 daily
check old_pieces_are_compared_daily_and_recent_ones_often 0999 1002
check old_pieces_are_compared_daily_and_recent_ones_often 1000 1101
finish
