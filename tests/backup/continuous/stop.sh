#!/bin/bash
# The continuous backup and a broker that stops. With --every 1h, only the last round follows the first.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

has_logged() {
	grep -qE -- "$1" writer.err
}

# broker_is STATE: as the writer sees it. The supervisor repeats a page for a while if it was slow to render.
broker_is() {
	[ "$(curl -sS --unix-socket control.sock http://localhost/readyz)" = "$1" ]
}

# The writer exits with 0, and names the time of the broker's stop.
ends_with_everything() {
	local stop
	writer_exits 0
	stop=$(stat -c %.3Y data/worker-*.stopped | sort | tail -n 1)
	has_logged "all records up to $(date -u -d "@$stop" +%FT%T).${stop#*.}Z, when the broker stopped$"
	folders_are 1
}

stop_with_everything() {
	kill "$writer"
	ends_with_everything
}

count_sleeps() {
	awk '$1 == "voluntary_ctxt_switches:" { print $2 }' "/proc/$writer/status"
}

has_slept() {
	[ "$(count_sleeps)" -ge "$1" ]
}

# pass_without_broker SECONDS: such rounds send no report and log nothing, but the writer sleeps after each.
pass_without_broker() {
	move_monotonic "$1"
	eventually has_slept $(($(count_sleeps) + 10))
}

writer_state_is() {
	[[ $(<"/proc/$writer/stat") == *") $1 "* ]]
}

# The writer's test of the lock takes a moment, in which no broker could start.
freeze_writer() {
	kill -STOP "$writer"
	await writer_state_is T
	flock -n data/lock true || { kill -CONT "$writer" && freeze_writer; }
}

thaw_and_stop_writer() {
	kill "$writer"
	kill -CONT "$writer"
}

# The records 6 to 25 are only in that round.
stop_broker_and_await_its_round() {
	start_broker
	put 1 5
	start_writer
	kill -STOP "$writer"
	put 6 25
	stop_broker
	kill -CONT "$writer"
	logs 'the broker stopped at .* has all its records'
}

# ---- a clean stop ----

# the_last_round_has_the_records_of_a_stopped_broker WRITE_MODE
the_last_round_has_the_records_of_a_stopped_broker() {
	local broker_keys=$'[log]\nwrite_mode = '"$1"$'\n'$broker_keys
	LOGBROKER_TEST_WORKERS=2 start_broker
	start_writer --every 1h
	put 1 25
	put 1 3 u
	stop_broker
	stop_with_everything
	restores 1 25
	holds 1 3 u
}

an_ordinary_round_has_them_and_leaves_the_lock_free() {
	stop_broker_and_await_its_round
	restores 1 25
	await flock -n data/lock true
	start_broker
	send 26 30
	restores 1 30
	stop_broker
	stop_with_everything
}

after_that_round_nothing_is_sent_or_deleted() {
	mkdir job
	start_broker
	start_writer --checkpoint job
	pass $((7 * day))
	await_folder 2
	stop_broker
	logs 'the broker stopped at'
	describe dest >before
	echo 0:99 >job/position
	pass_without_broker $((8 * day))
	stop_writer
	describe dest | diff before -
	sed '1,/the broker stopped at/d' writer.err | has_status 1 grep -E 'connect|unavailable'
}

a_full_copy_waits_for_the_broker() {
	start_broker
	start_writer --keep 1h
	kill_broker
	logs 'the broker is unavailable'
	freeze_writer
	start_broker
	put 1 5
	stop_broker
	move_monotonic $((2 * hour))
	kill -CONT "$writer"
	logs 'the broker stopped at'
	pass_without_broker $((2 * hour))
	stop_with_everything
	restores 1 5
}

# a_change_after_that_round_gives_status_7 COMMAND...
a_change_after_that_round_gives_status_7() {
	stop_broker_and_await_its_round
	describe dest >before
	"$@"
	stop_writer 7
	has_logged 'was changed or moved after the broker stopped; start the broker and the backup again'
	describe dest | diff before -
}

repair_a_record() {
	flip "$first_segment" 150
	exits 6 repair --drop-damaged --apply data/t-0
}

run_and_crash() {
	freeze_writer
	start_broker
	put 26 30
	kill_broker
	kill -CONT "$writer"
}

# Another broker has the port. The start takes the lock before it fails.
a_failed_start_after_that_round_changes_nothing() {
	stop_broker_and_await_its_round
	sed -i "s|^listen = .*|listen = $address|" broker.ini
	sed 's|^control = .*|control = off|; s|^data_dir = .*|data_dir = other|' broker.ini >other.ini
	logsupervisor -f other.ini 2>other.err &
	await grep -qs '^ready:' other.err
	has_status 1 timeout 60 logsupervisor -f broker.ini 2>failed.err
	grep -q 'in use' failed.err
	[ data/lock -nt data/worker-0.stopped ]
	stop_with_everything
	restores 1 25
}

a_piece_that_is_lost_after_that_round_gives_status_7() {
	stop_broker_and_await_its_round
	rm "$(last_piece)"
	stop_writer 7
	has_logged 'is missing or short'
}

a_held_lock_gives_status_7() {
	start_broker
	start_writer --every 1h --timeout 200ms
	stop_broker
	exec 9<data/lock
	flock 9
	stop_writer 7
	has_logged 'another program holds its lock'
}

replace_the_data_with_a_copy() {
	mv data old
	cp -a old data
}

a_piece_that_is_lost_before_the_last_round_is_replaced() {
	start_broker
	put 1 5
	start_writer --every 1h
	rm "$(last_piece)"
	put 6 25
	stop_broker
	stop_writer
	restores 1 25
}

# After four minutes, an audit precedes the upload, and drops the piece.
a_piece_that_is_lost_before_that_round_is_replaced() {
	start_broker
	start_writer
	send 1 5
	kill_broker
	logs 'the broker is unavailable'
	freeze_writer
	rm "$(last_piece)"
	start_broker
	put 6 25
	stop_broker
	move_monotonic $((5 * minute))
	kill -CONT "$writer"
	logs 'the broker stopped at .* has all its records'
	stop_writer
	restores 1 25
}

a_failed_round_keeps_the_loaded_settings() {
	start_broker
	start_writer
	mv control.sock away.sock
	logs 'the broker is unavailable'
	cp broker.ini loaded.ini
	echo 'a typo' >>broker.ini
	put 1 5
	stop_broker
	stop_with_everything
	restores 1 5
	cmp loaded.ini restored/broker.ini
}

an_outage_only_delays_that_round() {
	start_broker
	start_writer
	mv dest away
	put 1 5
	logs 'the destination is unavailable'
	put 6 25
	stop_broker
	mv away dest
	logs 'the broker stopped at .* has all its records'
	stop_with_everything
	restores 1 25
}

a_second_stop_gets_its_own_round() {
	stop_broker_and_await_its_round
	freeze_writer
	start_broker
	put 26 30
	stop_broker
	kill -CONT "$writer"
	stop_with_everything
	restores 1 30
}

# ---- a move ----

start_in_the_new_directory() {
	sed -i "s|^data_dir = .*|data_dir = $PWD/moved|" broker.ini
	exec logsupervisor "$@"
}

move_and_produce() {
	start_broker
	put 1 5
	start_writer --every 1h
	stop_broker
	freeze_writer
	cp -a data moved
	supervisor=start_in_the_new_directory start_broker
	put 6 25
}

the_writer_follows_a_broker_to_another_directory() {
	move_and_produce
	thaw_and_stop_writer
	writer_exits 0
	restores 1 25
}

the_old_directory_is_not_taken_for_the_new_one() {
	move_and_produce
	stop_broker
	thaw_and_stop_writer
	writer_exits 7
	has_logged 'data_dir in .*broker.ini no longer leads to'
}

start_with_a_relative_path() {
	sed -i 's|^data_dir = .*|data_dir = ../data|' broker.ini
	mkdir -p home
	exec env -C home logsupervisor -f ../broker.ini
}

# a_run_behind_a_retargeted_link_gives_status_7 SUPERVISOR: the writer is frozen, as if in a slow upload.
a_run_behind_a_retargeted_link_gives_status_7() {
	local supervisor=$1
	mkdir old
	ln -s old data
	start_broker
	start_writer --every 1h
	put 1 5
	kill -STOP "$writer"
	stop_broker
	cp -a old new
	ln -sfn new data
	start_broker
	put 6 25
	stop_broker
	thaw_and_stop_writer
	writer_exits 7
	has_logged 'no longer leads to .*/old, so a broker may have run in another directory'
	restores 1 5
}

another_spelling_of_data_dir_is_no_move() {
	start_broker
	start_writer --every 1h
	put 1 5
	ln -s data link
	sed -i 's|^data_dir = .*|data_dir = link  ; the same directory|' broker.ini
	stop_broker
	stop_with_everything
}

start_behind_a_link() {
	sed -i "s|^data_dir = .*|data_dir = $PWD/private/link|" broker.ini
	exec logsupervisor "$@"
}

a_link_that_the_writer_never_sees_is_no_move() {
	mkdir data private
	ln -s ../data private/link
	supervisor=start_behind_a_link start_broker
	mv private hidden
	start_writer --every 1h
	stop_broker
	stop_with_everything
}

an_early_edit_of_data_dir_costs_no_record() {
	start_broker
	start_writer --every 1h
	put 1 5
	sed -i 's|^data_dir = .*|data_dir = moved|' broker.ini
	stop_broker
	stop_writer 7
	restores 1 5
}

# broker.ini stays the same, because "data" is a link.
a_move_during_an_outage_is_noticed() {
	mkdir old
	ln -s old data
	start_broker
	start_writer
	mv dest away
	put 1 5
	logs 'the destination is unavailable'
	stop_broker
	cp -a old new
	ln -sfn new data
	start_broker
	put 6 25
	await broker_is ready
	await_rounds 2
	stop_broker
	mv away dest
	stop_with_everything
	restores 1 25
}

a_writer_that_starts_in_an_outage_finds_the_stopped_broker() {
	start_broker
	back_up
	mv dest away
	launch_writer
	logs 'the destination is unavailable'
	put 1 5
	stop_broker
	mv away dest
	stop_with_everything
	restores 1 5
}

# ---- records that were removed first ----

miss_the_records_6_to_35() {
	start_broker
	put 1 5
	back_up
	put 6 35
	exits 0 trim --all --apply t
}

the_last_lines_count_the_missed_records_also_after_a_restart() {
	local exception='except for 30 records that retention or trim removed first, the backup has all'
	miss_the_records_6_to_35
	send_one_piece
	logged_once 'missed the offsets 5 to 34'
	back_up
	has_logged "stopped; $exception records up to .* the broker still runs"
	start_writer
	stop_broker
	logs "the broker stopped at .* $exception its records"
	stop_with_everything
	has_logged "stopped; $exception records"
}

a_folder_that_replaces_a_broken_one_counts_the_missed_records() {
	miss_the_records_6_to_35
	truncate -s -1 "$(last_piece)"
	back_up
	folders_are 1 2
	has_logged 'except for 30 records'
}

a_new_topic_counts_its_missed_records_but_a_first_copy_does_not() {
	start_broker
	put 1 15
	exits 0 trim --all --apply t
	back_up
	has_logged 'stopped; the backup has all records'
	stop_broker
	topics+=$'\nv = 1' start_broker
	put 1 7 v
	exits 0 trim --all --apply v
	back_up
	has_logged 'except for 7 records'
}

# ---- logs without a valid marker ----

# Ten records fill a segment, so the next one rolls the log, and the segment that the marker names keeps its size.
a_stale_marker_makes_the_round_late() {
	start_broker
	put 1 10
	start_writer --every 1h
	stop_broker
	freeze_writer
	cp -p data/worker-0.stopped marker
	cp -p "$first_segment" segment
	start_broker
	put 11 15
	kill_broker
	mv marker data/worker-0.stopped
	touch -r segment "$first_segment"
	thaw_and_stop_writer
	writer_exits 7
	has_logged 'late: t-0: the partition is closed'
}

a_closed_partition_makes_the_round_late() {
	start_broker
	put 1 5
	back_up
	stop_broker
	mv "$first_segment" away
	start_broker
	launch_writer
	logs 'late: t-0'
	put 1 5 u
	stop_broker
	logs 'the broker stopped at .* is late'
	stop_writer 7
	restore 7
	holds 1 5 u
}

# ---- a restart between two rounds ----

restart_with_a_new_topic() {
	start_broker
	put 1 5
	start_writer --every 1h
	stop_broker
	freeze_writer
	topics+=$'\nv = 1' LOGBROKER_TEST_WORKERS=3 start_broker
	put 1 5 v
	stop_broker
}

a_new_topic_is_copied_with_its_settings() {
	restart_with_a_new_topic
	thaw_and_stop_writer
	ends_with_everything
	restores 1 5
	holds 1 5 v
	cmp broker.ini restored/broker.ini
}

a_new_topic_without_a_marker_makes_the_round_late() {
	restart_with_a_new_topic
	rm "$(grep -l v-0 data/worker-*.stopped)"
	thaw_and_stop_writer
	writer_exits 7
	has_logged 'late: v-0'
}

an_excluded_topic_is_not_new() {
	start_broker
	put 1 5 u
	start_writer --every 1h --exclude u
	put 1 5
	cp broker.ini loaded.ini
	echo 'a typo' >>broker.ini
	stop_broker
	stop_with_everything
	logged_once '--exclude u'
	restores 1 5
	said 'leaves out this topic'
	[ ! -e restored/u-0 ]
	cmp loaded.ini restored/broker.ini
}

the_directory_of_a_removed_topic_is_not_new() {
	start_broker
	stop_broker
	topics='t = 1' start_broker
	start_writer --every 1h
	stop_broker
	freeze_writer
	topics='t = 1' start_broker
	put 1 5
	stop_broker
	thaw_and_stop_writer
	ends_with_everything
	restores 1 5
}

# ---- a broker that is still stopping ----

# The broker's stop lasts until the file "disk" is removed.
begin_a_slow_stop() {
	printf hold >disk
	put "$@"
	signal_broker TERM
	await broker_is stopping
}

start_broker_with_a_slow_disk() {
	local broker_keys=$broker_keys$'\nvisibility = written'
	shift_clock 0
	BADSYNC_FILE=$PWD/disk other_preload=$build/tests/faults/badsync.so start_broker
}

the_last_round_waits_for_a_stopping_broker() {
	start_broker_with_a_slow_disk
	start_writer --every 1h
	begin_a_slow_stop 1 5
	kill "$writer"
	logs 'sending the last round'
	rm disk
	ends_with_everything
	restores 1 5
}

a_stop_that_outlasts_the_timeout_gives_status_7() {
	start_broker_with_a_slow_disk
	start_writer --every 1h --timeout 200ms
	begin_a_slow_stop 1 5
	stop_writer 7
	has_logged 'has not finished its start or stop within --timeout'
	rm disk
}

# The writer pauses at its second piece, until the file "paused" is removed.
pause_in_the_last_round() {
	launcher=(env LD_PRELOAD="$build/tests/faults/interrupt.so" INTERRUPT_AT='rename *000000002-*'
	    INTERRUPT_WITH='touch paused; while [ -e paused ]; do sleep 0.01; done')
	start_broker
	start_writer --every 1h
	put 1 5
	kill "$writer"
	eventually test -e paused
	put 6 25
}

a_stop_during_the_last_round_gets_one_more() {
	pause_in_the_last_round
	stop_broker
	rm paused
	ends_with_everything
	restores 1 25
}

a_crash_during_the_last_round_gives_status_7() {
	pause_in_the_last_round
	kill_broker
	rm paused
	writer_exits 7
}

a_running_broker_is_named() {
	pause_in_the_last_round
	rm paused
	writer_exits 0
	has_logged 'the broker still runs, so later records are not in the backup$'
	restores 1 5
}

# The last round needs two pieces, and the first one takes as long as --timeout.
a_copy_that_the_timeout_ends_is_named() {
	start_broker
	launcher=(env LD_PRELOAD="$build/tests/faults/interrupt.so" INTERRUPT_AT='rename *000000002-*' INTERRUPT_WITH='sleep 2')
	start_writer --every 1h --timeout 2s
	put_noise 2000000
	put_noise 2000000
	stop_broker
	stop_writer 7
	has_logged '--timeout has ended the copy'
}

# ---- no clean stop ----

# no_marker_gives_status_7 COMMAND
no_marker_gives_status_7() {
	start_broker
	start_writer --every 1h
	put 1 5
	"$1"
	stop_writer 7
	has_logged 'has crashed, had no room for its clean-stop marker.*; start the broker and the backup again'
}

stop_without_a_marker() {
	mkdir data/worker-0.stopped
	stop_broker
}

a_writer_that_starts_after_the_stop_gives_status_7() {
	start_broker
	put 1 5
	stop_broker
	launch_writer
	await is_waiting
	stop_writer 7
	has_logged 'has not reached the broker.* start the broker and the backup again'
}

# ---- a start before the broker ----

# The writer catches signals before it makes its state.
is_waiting() {
	[ -d state ] && writer_state_is S
}

a_writer_that_starts_first_is_quiet_and_prompt() {
	launch_writer --every 1h
	await is_waiting
	start_broker
	logs 'is up to date'
	has_status 1 has_logged 'connect|available|late'
	stop_writer
}

check the_last_round_has_the_records_of_a_stopped_broker file
check the_last_round_has_the_records_of_a_stopped_broker mapped
check an_ordinary_round_has_them_and_leaves_the_lock_free
check after_that_round_nothing_is_sent_or_deleted
check a_full_copy_waits_for_the_broker
check a_change_after_that_round_gives_status_7 repair_a_record
check a_change_after_that_round_gives_status_7 run_and_crash
check a_change_after_that_round_gives_status_7 mv data moved
check a_change_after_that_round_gives_status_7 mv data/u-0 moved
check a_change_after_that_round_gives_status_7 replace_the_data_with_a_copy
check a_failed_start_after_that_round_changes_nothing
check a_held_lock_gives_status_7
check a_piece_that_is_lost_before_the_last_round_is_replaced
check a_piece_that_is_lost_before_that_round_is_replaced
check a_failed_round_keeps_the_loaded_settings
check a_piece_that_is_lost_after_that_round_gives_status_7
check an_outage_only_delays_that_round
check a_second_stop_gets_its_own_round
check the_writer_follows_a_broker_to_another_directory
check the_old_directory_is_not_taken_for_the_new_one
check a_run_behind_a_retargeted_link_gives_status_7 logsupervisor
check a_run_behind_a_retargeted_link_gives_status_7 start_with_a_relative_path
check another_spelling_of_data_dir_is_no_move
check a_link_that_the_writer_never_sees_is_no_move
check an_early_edit_of_data_dir_costs_no_record
check a_move_during_an_outage_is_noticed
check a_writer_that_starts_in_an_outage_finds_the_stopped_broker
check the_last_lines_count_the_missed_records_also_after_a_restart
check a_folder_that_replaces_a_broken_one_counts_the_missed_records
check a_new_topic_counts_its_missed_records_but_a_first_copy_does_not
check a_stale_marker_makes_the_round_late
check a_closed_partition_makes_the_round_late
check a_new_topic_is_copied_with_its_settings
check a_new_topic_without_a_marker_makes_the_round_late
check an_excluded_topic_is_not_new
check the_directory_of_a_removed_topic_is_not_new
check the_last_round_waits_for_a_stopping_broker
check a_stop_that_outlasts_the_timeout_gives_status_7
check a_stop_during_the_last_round_gets_one_more
check a_crash_during_the_last_round_gives_status_7
check a_running_broker_is_named
check a_copy_that_the_timeout_ends_is_named
check no_marker_gives_status_7 kill_broker
check no_marker_gives_status_7 stop_without_a_marker
check a_writer_that_starts_after_the_stop_gives_status_7
check a_writer_that_starts_first_is_quiet_and_prompt
finish
