#!/bin/bash
# logbroker backup --continuous into a directory: options, exit codes, outages and the age.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
if [ "${1:-}" != isolated ] && unshare -rm mount -t tmpfs none /mnt 2>/dev/null; then
	exec unshare -rm bash "$0" isolated
fi
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# The stand-in for rclone fails the check if it is called.
usage_errors_say_what_is_wrong_and_create_nothing() {
	local pattern arguments
	mkdir bin
	printf '#!/bin/sh\ntouch called\n' >bin/rclone
	chmod +x bin/rclone
	while IFS='|' read -r pattern arguments; do
		# shellcheck disable=SC2086 # several words
		PATH=$PWD/bin:$PATH exits 2 $arguments
		said "$pattern"
		[ "$(echo *)" = 'bin command.err out' ]
	done <<-'END'
		--state|backup --continuous dest
		DEST|backup --continuous --state state
		--continuous|backup --state state dest
		--continuous|backup --every 1s dest
		--continuous|backup --keep 1d dest
		--continuous|backup --exclude t dest
		--continuous|backup --checkpoint bin dest
		--continuous|backup --no-report dest
		--quick|backup --continuous --state state --quick dest
		--keep-damaged|backup --continuous --state state --keep-damaged dest
		--every|backup --continuous --state state --every 9ms dest
		--every|backup --continuous --state state --every often dest
		--keep|backup --continuous --state state --keep 7 dest
		--keep|backup --continuous --state state --keep 999ms dest
		months|backup --continuous --state state --keep 6m dest
		--exclude|backup --continuous --state state --exclude t/0 dest
		rclone:REMOTE:|backup --continuous --state state s3://bucket/path
		rclone:REMOTE:|backup --continuous --state state host:path
		rclone:REMOTE:|backup --continuous --state state rclone:remote
		rclone:REMOTE:|restore s3://bucket/path restored
		rclone:REMOTE:|restore --list host:path
		not a directory|backup --continuous --state state --checkpoint out dest
		outside|backup --continuous --state bin/state bin
		outside|backup --continuous --state bin bin/dest
		outside|backup --continuous --state state --checkpoint . dest
		--at|restore --at sometime dest restored
		--list|restore --list dest restored
		--list|restore --list --positions positions dest
		DATA_DIR|restore dest
	END
	exits 2 backup --continuous --state state ''
}

the_data_directory_takes_no_backup() {
	start_broker
	exits 2 backup --continuous --state state data/dest
	said 'inside the data directory'
	[ ! -e data/dest ]
}

a_missing_rclone_is_named() {
	start_broker
	has_status 2 timeout 120 env PATH="$build" logbroker backup --continuous --state state rclone:remote:path 2>command.err
	said 'install the package rclone'
	has_status 2 env PATH="$build" logbroker restore rclone:remote:path restored 2>command.err
	said 'install the package rclone'
}

a_signal_sends_a_last_round() {
	launcher=(env --default-signal=INT)
	start_broker
	start_writer --every 1h
	put 1 25
	[ "$(pieces | wc -l)" -eq 1 ]
	kill "-$1" "$writer"
	writer_exits 0
	restores 1 25
}

a_round_is_one_piece_with_only_the_new_bytes() {
	start_broker
	put_noise 200000
	send_one_piece
	describe "$(pieces)" >before
	put_noise 1000
	put 1 5
	send_one_piece
	[ "$(pieces | wc -l)" -eq 2 ]
	[ "$(pieces | tail -n +2 | xargs cat | wc -c)" -lt 5000 ]
	describe "$(pieces | sed -n 1p)" | diff before -
	has_status 1 grep -v '\.point$' <(pieces)
	restores 1 5
}

an_idle_writer_sends_a_point_at_its_start_and_each_hour() {
	start_broker
	back_up
	start_writer
	pass $((50 * minute))
	[ "$(pieces | wc -l)" -eq 2 ]
	catches_up
	pass $((10 * minute))
	await_rounds 3
	stop_writer
	[ "$(pieces | wc -l)" -eq 3 ]
}

excluded_topics_are_left_out() {
	topics=$'t = 1\ntt = 2\nt-0 = 1\nu = 1' start_broker
	put 1 5
	back_up --exclude t --exclude u
	restore 0
	[ "$(cd restored && echo ./*/)" = './t-0-0/ ./tt-0/ ./tt-1/' ]
	back_up
	restores 1 5
}

new_topics_and_settings_join_the_backup() {
	start_broker
	start_writer
	stop_broker
	topics+=$'\nv = 1' start_broker
	send 1 5 v
	stop_writer
	restore 0
	holds 1 5 v
	cmp broker.ini restored/broker.ini
	folders_are 1
}

a_second_backup_takes_no_report_and_control() {
	start_broker
	put 1 5
	LOGBROKER_CONTROL=missing launch_writer --no-report --control control.sock --every 1
	eventually has_point 1
	stop_writer
	[ ! -s reports ]
	restores 1 5
}

a_state_in_use_gives_status_9() {
	start_broker
	start_writer
	exits 9 backup --continuous --state state dest
	said 'state'
	stop_writer
}

a_damaged_state_gives_status_6() {
	local file
	start_broker
	back_up
	describe dest >before
	for file in state/*; do
		[ ! -s "$file" ] || flip "$file" 20
	done
	exits 6 backup --continuous --state state dest
	said 'state.*damaged'
	describe dest | diff before -
}

a_state_follows_a_moved_destination_and_refuses_another() {
	start_broker
	back_up
	mkdir other
	exits 8 backup --continuous --state state other
	rmdir other
	mv dest moved
	dest=moved
	put 1 5
	back_up
	restores 1 5
}

a_destination_that_is_not_empty_is_refused_by_name() {
	start_broker
	mkdir -p dest/@eaDir
	exits 8 backup --continuous --state state dest
	said 'dest is not empty.*it has @eaDir'
	problems_are mismatch
}

a_long_round_reports_its_backlog() {
	start_broker
	back_up
	put_noise 1100000
	put_noise 1100000
	start_writer
	grep -q 'problems=behind' reports
	eventually problems_are
	stop_writer
}

the_two_kinds_of_backup_do_not_mix() {
	start_broker
	exits 0 backup nightly
	back_up
	describe nightly dest >before
	exits 8 backup --continuous --state new nightly
	exits 2 backup dest
	exits 2 restore --at now nightly restored
	exits 2 restore --positions positions nightly restored
	exits 2 restore --list nightly
	describe nightly dest | diff before -
}

the_writer_outlasts_a_stopped_broker() {
	launch_writer
	eventually is_missing_its_broker
	logged_once 'cannot connect to control.sock'
	start_broker
	send 1 5
	logs 'the broker is available again'
	: >writer.err
	kill_broker
	logs 'the broker is unavailable'
	kill -STOP "$writer" # a round during a slow start would find no open partition, and report a further outage
	start_broker
	kill -CONT "$writer"
	send 6 15
	logged_once 'the broker is available again'
	restores 1 15
	kill_broker
	stop_writer 7
}

the_timeout_ends_a_last_round_with_a_frozen_broker() {
	start_broker
	start_writer --timeout 200ms
	kill -STOP "$broker"
	logs --timeout
	stop_writer 7
}

an_unmounted_destination_is_an_outage() {
	start_broker
	start_writer
	mv dest disk
	[ "$1" = missing ] || mkdir dest
	put 1 5
	logs 'the destination is unavailable'
	is_late
	problems_are vanished
	exits 0 status --check
	grep -q 'late: the destination has no folder' <(logbroker status)
	stop_writer 7
	launch_writer
	await_rounds 3
	logged_once 'mount its disk'
	[ "$1" = missing ] || rmdir dest
	[ ! -e dest ]
	mv disk dest
	logs 'the destination is available again'
	catches_up
	problems_are
	stop_writer
	problems_are stopped
	restores 1 5
	folders_are 1
}

# The directory "dest" is the mount point, and "disk" is bound there.
the_writer_waits_for_a_disk_of_fstab() {
	start_broker
	mkdir dest disk
	echo "none ${PWD// /\\040}/dest ext4 nofail" >fstab
	mount --bind fstab /etc/fstab
	trap 'jobs -p | xargs -r kill -KILL 2>/dev/null || :; umount -ql /etc/fstab dest || :' EXIT
	put 1 5
	launch_writer
	await_rounds 3
	logged_once "$PWD/dest is in /etc/fstab, but is not mounted"
	problems_are vanished
	[ -z "$(ls -A dest)" ]
	mount --bind disk dest
	logs 'is up to date'
	await_rounds
	# An old copy below the mount point would take the next piece.
	kill -STOP "$writer"
	umount -l dest
	cp -a disk/. dest
	describe dest >before
	kill -CONT "$writer"
	send 6 10
	problems_are vanished
	describe dest | cmp - before
	touch dest/no-mount
	eventually problems_are
	stop_writer
	restores 1 10
}

only_the_last_part_of_a_path_is_created() {
	start_broker
	dest=disk/dest
	launch_writer
	logs disk/dest
	mkdir disk
	send 1 5
	stop_writer
	restores 1 5
	exits 1 backup --continuous --state missing/state other
	said missing/state
	[ ! -e missing ]
}

# the_writer_outlasts_a_full_disk DIRECTORY PROBLEM
the_writer_outlasts_a_full_disk() {
	mkdir "$1"
	mount -t tmpfs -o size=1m none "$1"
	start_broker
	put 1 5
	start_writer
	has_status 1 cp /dev/zero "$1/filler" 2>/dev/null
	put_noise 200000
	put 6 15
	logs 'No space left'
	is_late
	logged_once "$1.* is unavailable"
	problems_are "$2"
	restores 1 5
	rm "$1/filler"
	logs "$1.* is available again"
	catches_up
	stop_writer
	restores 1 15
	folders_are 1
	umount "$1"
}

the_largest_records_arrive_and_the_first_copy_reports_its_progress() {
	start_broker
	put_noise 8388000
	cp noise wanted
	put_noise 8388000
	start_writer
	stop_writer
	grep -q 'copied_bytes=[1-9].*total_bytes=167' reports
	[[ $(tail -n 1 reports) != *copied_bytes* ]]
	has_status 1 grep behind reports
	restore 0
	logbroker dump --framing none restored/u-0 | cmp - <(cat wanted noise)
}

check usage_errors_say_what_is_wrong_and_create_nothing
check the_data_directory_takes_no_backup
check a_missing_rclone_is_named
check a_signal_sends_a_last_round TERM
check a_signal_sends_a_last_round INT
check a_round_is_one_piece_with_only_the_new_bytes
check an_idle_writer_sends_a_point_at_its_start_and_each_hour
check excluded_topics_are_left_out
check new_topics_and_settings_join_the_backup
check a_second_backup_takes_no_report_and_control
check a_state_in_use_gives_status_9
check a_damaged_state_gives_status_6
check a_state_follows_a_moved_destination_and_refuses_another
check a_destination_that_is_not_empty_is_refused_by_name
check a_long_round_reports_its_backlog
check the_two_kinds_of_backup_do_not_mix
check the_writer_outlasts_a_stopped_broker
check the_timeout_ends_a_last_round_with_a_frozen_broker
check an_unmounted_destination_is_an_outage missing
check an_unmounted_destination_is_an_outage empty
check only_the_last_part_of_a_path_is_created
if [ "${1:-}" = isolated ]; then
	check the_writer_outlasts_a_full_disk dest unreachable
	check the_writer_outlasts_a_full_disk state state_disk
	check the_writer_waits_for_a_disk_of_fstab
else
	skip 'cannot mount' the_writer_outlasts_a_full_disk the_writer_waits_for_a_disk_of_fstab
fi
check the_largest_records_arrive_and_the_first_copy_reports_its_progress
finish
