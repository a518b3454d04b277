#!/bin/bash
# What the continuous backup says after a user's mistake, and while it is slow.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"
stand_ins=$(realpath "$(dirname "$0")/hanging")

a_single_copy_refuses_a_name_that_looks_remote() {
	start_broker
	put 1 5
	exits 2 backup rclone:vault:first
	said 'only backup --continuous reaches another machine'
	[ ! -e rclone:vault:first ]
	exits 0 backup ./rclone:vault:first
	dest=rclone:vault:first restores 1 5
}

an_unreadable_configuration_makes_the_backup_late() {
	obey_modes
	start_broker
	chmod 0 broker.ini
	launch_writer
	logs 'late: broker.ini is not copied'
	eventually problems_are files
	chmod 644 broker.ini
	stop_writer
	restore 0
	cmp broker.ini restored/broker.ini
}

an_unreadable_data_directory_is_named_in_the_status() {
	obey_modes
	start_broker
	chmod u-r data
	launch_writer
	eventually problems_are data_dir
	chmod u+r data
	eventually problems_are
	stop_writer
}

a_file_server_may_show_its_snapshots() {
	mkdir -p dest/.snapshot
	start_broker
	put 1 5
	back_up
	restores 1 5
}

a_hanging_upload_shows_progress_and_is_not_repeated_for_a_stop() {
	start_broker
	put 1 5
	PATH=$stand_ins:$PATH dest=rclone:remote:path launch_writer --timeout 1h
	eventually test -e uploads
	grep -q 'copied_bytes=0&total_bytes=500' reports
	logged_once 'beginning the first copy'
	move_monotonic $((2 * hour))
	kill "$writer"
	touch fail
	writer_exits 7
	[ "$(wc -l <uploads)" -eq 1 ]
}

passes_ten_minutes_and_has_ended() {
	move_monotonic $((10 * minute))
	has_ended "$writer"
}

a_hanging_upload_does_not_outlast_the_stop() {
	start_broker
	PATH=$stand_ins:$PATH dest=rclone:remote:path launch_writer --timeout 1h
	eventually test -e uploads
	kill "$writer"
	await passes_ten_minutes_and_has_ended
	writer_exits 7
	logged_once 'has not answered in time for the stop'
	problems_are stopped unreachable
}

check a_single_copy_refuses_a_name_that_looks_remote
check_if can_obey_modes 'root cannot give up its rights' an_unreadable_configuration_makes_the_backup_late \
    an_unreadable_data_directory_is_named_in_the_status
check a_file_server_may_show_its_snapshots
check a_hanging_upload_shows_progress_and_is_not_repeated_for_a_stop
check a_hanging_upload_does_not_outlast_the_stop
finish
