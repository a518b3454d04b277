#!/bin/bash
# No mishap costs the last good copy of a continuous backup.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

start_with_a_copy() {
	start_broker
	put 1 15
	put 1 5 u
	back_up
}

# is_refused PATTERN: a writer exits with 8, and changes nothing.
is_refused() {
	describe dest >before
	exits 8 backup --continuous --state state --keep 1s dest
	said "$1"
	describe dest | diff before -
}

an_empty_new_machine_is_refused() {
	start_with_a_copy
	stop_broker
	rm -r data state
	start_broker
	is_refused 'restore.*new'
	is_refused 'restore.*new'	# the first attempt has left no state that fits
	restores 1 15
}

an_emptied_data_directory_is_refused() {
	start_with_a_copy
	start_writer
	stop_broker
	rm -r data
	start_broker
	writer_exits 8
	put 1 25
	is_refused restore
	restores 1 15
}

a_restored_machine_needs_a_new_destination() {
	start_with_a_copy
	restore 0
	serve_restored
	rm -r state
	is_refused new
	put 16 25
	dest=new
	back_up
	restores 1 25
}

a_log_that_was_rolled_back_and_rewritten_is_not_appended_to_its_copy() {
	start_with_a_copy
	restore 0
	put 16 17
	back_up
	serve_restored
	put 116 119
	launch_writer
	await_folder 2
	stop_writer
	restore 0
	logbroker dump --framing lines restored/t-0 | cmp - <(logbroker consume t)
	restores 1 17 --at "$(basename "$(pieces 1 | grep 'point$' | tail -n 1)")"
}

a_clone_that_starts_later_is_refused() {
	start_with_a_copy
	cp -a state cloned
	put 16 25
	back_up
	rm -r state
	mv cloned state
	is_refused new
	restores 1 25
}

# Starts a copy of the machine in "clone". Its pieces reach the true destination when the check copies them there.
start_clone() {
	mkdir clone
	stop_broker
	cp -a data state dest clone
	cd clone || return
	start_broker
	put 16 18
	start_writer
}

leave_clone() {
	stop_writer
	stop_broker
	theirs=$(last_piece)
	cd ..
	passed_ns=0
	start_broker
	put 16 25
	start_writer
}

both_ends_are_named_and_restorable() {
	local ours=$1
	restore 8
	said "${ours##*/}"
	said "${theirs##*/}"
	said --at
	restores 1 25 --at "${ours##*/}"
	restores 1 18 --at "${theirs##*/}"
}

a_clone_that_runs_at_the_same_time_makes_the_backup_late() {
	start_with_a_copy
	start_clone
	leave_clone
	tar -C clone -c dest | tar -x --skip-old-files
	pass $day
	logs 'another writer'
	is_late
	problems_are rival
	stop_writer 7
	both_ends_are_named_and_restorable "$(pieces | grep -vxFf <(cd clone && pieces) | tail -n 1)"
}

two_folders_with_one_number_demand_a_choice() {
	local ours
	start_with_a_copy
	start_clone
	pass $((7 * day))
	await_folder 2
	leave_clone
	pass $((7 * day))
	await_folder 2
	stop_writer
	ours=$(last_piece)
	cp -r clone/dest/000002-* dest
	both_ends_are_named_and_restorable "$ours"
}

a_rotten_segment_never_replaces_its_good_copy() {
	start_with_a_copy
	start_writer
	flip "$first_segment" 250
	pass $((7 * day))
	logs 'new folder waits.*t-0: .*offset 2 is damaged'
	pass $((8 * day))
	pass $((8 * day))
	send 16 25
	has_status 1 has_point 2
	problems_are folder_waits
	grep -q 'the backup is doubtful' <(logbroker status)
	restores 1 25
	flip "$first_segment" 250
	pass $hour
	await_folder 2
	eventually problems_are
	stop_writer
	restores 1 25
}

a_rotten_new_record_is_not_sent() {
	start_with_a_copy
	put 16 35
	put 6 10 u
	flip data/t-0/*20.log 50
	launch_writer
	logs 'late: t-0: .*offset 20 is damaged'
	is_late
	problems_are partition
	stop_writer 7
	restore 7
	said 't[-/]0'
	holds 1 20
	holds 1 10 u
	exits 0 verify restored
}

# a_lost_piece_begins_a_new_folder WHEN_NOTICED COMMAND...
a_lost_piece_begins_a_new_folder() {
	start_with_a_copy
	put_noise 100000	# keeps the daily turn away
	start_writer
	send 16 20
	"${@:2}" "$(pieces | sed -n 2p)"
	restore 6
	case $1 in
	daily) pass $day ;;
	recent)
		pass $((4 * minute))
		send 6 10 u ;;
	start)
		kill_writer
		launch_writer ;;
	outage)
		mv dest away
		send 6 10 u
		mv away dest ;;
	esac
	logs 'is missing or short'
	await_folder 2
	stop_writer
	restores 1 20
}

# a_loss_before_the_stop_is_mended_in_the_last_round COMMAND...
a_loss_before_the_stop_is_mended_in_the_last_round() {
	start_with_a_copy
	start_writer --every 1h
	"$@" "$(last_piece)"
	put 16 20
	stop_writer
	logged_once 'is missing or short'
	folders_are 1 2
	restores 1 20
}

a_loss_that_the_last_round_cannot_mend_gives_status_7() {
	start_with_a_copy
	start_writer --every 1h
	rm "$(pieces | sed -n 1p)"
	flip "$first_segment" 250
	stop_writer 7
	has_status 1 grep 'has all records' writer.err
	problems_are stopped partition
}

# The check plays an upload that was stored although it failed, by copying the pending piece.
a_stored_point_of_a_broken_new_folder_is_replaced_before_the_stop() {
	obey_modes
	start_with_a_copy
	start_writer
	flip "$first_segment" 250
	pass $((7 * day))
	logs 'new folder waits'
	chmod a-w dest/000002-*/*
	flip "$first_segment" 250
	pass $minute
	logs 'the destination is unavailable'
	kill_writer
	chmod u+w dest/000002-*/*
	rm "$(pieces 2 | sed -n 1p)"
	cp state/*.point dest/000002-*/000000
	restore 6
	start_writer --every 1h
	has_status 1 grep 'up to date, in the folder 000001' writer.err
	restores 1 15
	stop_writer
}

a_lost_last_piece_begins_a_new_folder() {
	start_with_a_copy
	put 16 20
	back_up
	"$@" "$(last_piece)"
	launch_writer
	await_folder 2
	stop_writer
	restores 1 20
}

a_lost_piece_in_the_new_folder_saves_the_old_one() {
	start_with_a_copy
	start_writer --keep 2h
	pass $((2 * hour))
	await_folder 2
	send 16 20
	rm "$(pieces 2 | sed -n 1p)"
	flip "$first_segment" 250	# no further folder can finish
	pass $((2 * hour))
	await_rounds 3
	has_point 1
	is_late
	stop_writer 7
	restore 7
	said --list
	exits 0 restore --list dest
	restores 1 15 --at "$(awk '$4 == "complete" { last = $2 } END { print last }' out)"
}

a_new_folder_with_a_lost_piece_gets_no_point() {
	start_with_a_copy
	start_writer
	flip "$first_segment" 250
	pass $((7 * day))
	logs 'new folder waits'
	rm "$(pieces 2 | sed -n 1p)"
	flip "$first_segment" 250
	pass $minute
	await_rounds
	has_status 1 has_point 2
	await_folder 3
	stop_writer
	restores 1 15
}

a_clock_that_jumps_a_year_deletes_and_hides_nothing() {
	local years last=15
	shift_clock 0
	start_with_a_copy
	start_writer
	pass $((7 * day))
	await_folder 2
	for years in 1 -1 0; do
		shift_clock $((years * 365 * day))
		send $((last + 1)) $((last += 5))
		stop_writer
		start_writer
		await_rounds 2
		folders_are 1 2
		restores 1 $last
		age_is -lt $hour
	done
	restores 1 $last --at +1h
	stop_writer
}

a_refused_delete_warns_and_is_retried_daily() {
	obey_modes
	start_with_a_copy
	put_noise 100000
	start_writer
	pass $((7 * day))
	await_folder 2
	mkdir dest/mine
	chmod a-w dest/000001-*/*
	pass $((7 * day))
	logs 'was not deleted'
	logged_once 'Permission denied'
	await_folder 3
	chmod u+w dest/000001-*/*
	pass $((23 * hour))
	send 16 25
	catches_up
	has_point 1
	pass $hour
	eventually folders_are 2 3
	stop_writer
	restores 1 25
	[ -d dest/mine ]
}

check an_empty_new_machine_is_refused
check an_emptied_data_directory_is_refused
check a_restored_machine_needs_a_new_destination
check a_log_that_was_rolled_back_and_rewritten_is_not_appended_to_its_copy
check a_clone_that_starts_later_is_refused
check a_clone_that_runs_at_the_same_time_makes_the_backup_late
check two_folders_with_one_number_demand_a_choice
check a_rotten_segment_never_replaces_its_good_copy
check a_rotten_new_record_is_not_sent
check a_lost_piece_begins_a_new_folder daily truncate -s -1
check a_lost_piece_begins_a_new_folder recent rm
check a_lost_piece_begins_a_new_folder recent truncate -s -1
check a_lost_piece_begins_a_new_folder start rm
check a_lost_piece_begins_a_new_folder outage rm
check a_loss_before_the_stop_is_mended_in_the_last_round rm
check a_loss_before_the_stop_is_mended_in_the_last_round truncate -s -1
check a_loss_that_the_last_round_cannot_mend_gives_status_7
check a_lost_last_piece_begins_a_new_folder rm
check a_lost_last_piece_begins_a_new_folder truncate -s -1
check a_lost_piece_in_the_new_folder_saves_the_old_one
check a_new_folder_with_a_lost_piece_gets_no_point
check a_clock_that_jumps_a_year_deletes_and_hides_nothing
check_if can_obey_modes 'cannot drop the rights of root' a_refused_delete_warns_and_is_retried_daily \
    a_stored_point_of_a_broken_new_folder_is_replaced_before_the_stop
finish
