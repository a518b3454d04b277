#!/bin/bash
# Where a consumer starts: with a new checkpoint, after a restart, in an added partition, by a time at a gap, and in
# a second backfill.
# shellcheck disable=SC2317 # check and await call the functions
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

topics='t = 1'

# prints 'RECORD ...' VERB ARGUMENT...
prints() {
	timeout 20 logbroker "${@:2}" t >out 2>job.err
	[ "$(xargs <out)" = "$1" ]
}

# fails_with_8 MESSAGE VERB ARGUMENT...
fails_with_8() {
	has_status 8 timeout 20 logbroker "${@:2}" t >out 2>job.err
	grep -qF -e "$1" job.err
}

add_partition() {
	stop_broker
	topics='t = 2' start_broker
}

# Leaves t/1 with the record "new" at offset 50.
add_partition_with_a_loss() {
	add_partition
	seq 50 | logbroker produce t/1
	logbroker trim --all --apply t/1 >trimmed
	echo new | logbroker produce t/1
}

replace_log() {
	stop_broker
	rm -r data
	start_broker
	seq -f other%g 80 | logbroker produce t/0
}

a_follower_with_a_new_checkpoint_reads_the_backlog() {
	start_broker
	seq 3 | logbroker produce t
	prints '1 2 3' follow --checkpoint pos -n 3
	grep -q 'pos is a new checkpoint, so this run starts before the 3 records' job.err
	stop_broker
}

# a_start_from_the_end_applies_only_to_a_new_checkpoint 'FIRST RECORDS' VERB ARGUMENT...
a_start_from_the_end_applies_only_to_a_new_checkpoint() {
	start_broker
	seq 3 | logbroker produce t
	prints "$@" --checkpoint pos
	seq 4 9 | logbroker produce t
	prints '4 5 6 7 8 9' "${@:2}" --checkpoint pos
	grep -q 'resuming from pos' job.err
	stop_broker
}

since_skips_no_record_of_an_added_partition() {
	shift_clock $((-3 * 3600))
	start_broker
	prints '' consume --checkpoint pos
	add_partition
	seq 3 | logbroker produce t/1
	prints '1 2 3' consume --checkpoint pos --since 1h
	stop_broker
}

a_first_run_by_time_that_ends_early_keeps_each_start() {
	topics='t = 100' start_broker
	seq 100 | logbroker produce --batch-records 1 t
	logbroker consume --checkpoint pos --since 1h -n 1 t >out 2>job.err
	[ "$(grep -c ^partition pos)" -eq 100 ]
	stop_broker
}

removed_records_of_an_added_partition_are_a_gap() {
	start_broker
	prints '' consume --checkpoint pos
	cp pos skipping
	cp pos timed
	add_partition_with_a_loss
	fails_with_8 't/1 at offset 0: 50 records are gone' consume --checkpoint timed --since 1h
	fails_with_8 't/1 at offset 0: 50 records are gone' consume --checkpoint pos
	fails_with_8 't/1 at offset 0: 50 records are gone' consume --checkpoint pos
	env -C / sh -c "$(sed -n 's/.*to skip only these, run //p' job.err) --apply" >out 2>seek.err
	prints new consume --checkpoint pos
	prints new consume --checkpoint skipping --on-gap earliest
	grep -q 't/1: skipped 50 records' job.err
	stop_broker
}

a_first_start_begins_at_the_log_start() {
	start_broker
	logbroker consume --checkpoint share t/0
	add_partition_with_a_loss
	prints new consume --checkpoint share -p 0,1
	prints new follow --checkpoint pos -n 1
	prints new consume --checkpoint timed --since 1h --on-gap earliest
	stop_broker
}

# a_running_follower_notices_the_loss_in_an_added_partition OPTION...
a_running_follower_notices_the_loss_in_an_added_partition() {
	start_broker
	echo old | logbroker produce t
	logbroker follow -n 2 --timeout off "$@" t >out 2>job.err &
	local follower=$!
	await test -s out
	kill -STOP $follower
	add_partition_with_a_loss
	kill -CONT $follower
	has_status 8 wait $follower
	grep -q 't/1 at offset 0: 50 records are gone' job.err
	stop_broker
}

# a_start_at_the_end_has_a_fingerprint OPTION...: the last record needs a second FETCH.
a_start_at_the_end_has_a_fingerprint() {
	shift_clock $((-3 * 3600))
	start_broker
	seq -f %05000g 50 | logbroker produce t
	prints '' consume --checkpoint pos "$@"
	prints '' consume --checkpoint pos
	replace_log
	fails_with_8 'this is not the log' consume --checkpoint pos
	stop_broker
}

has_two_readers() {
	[ "$(logbroker clients -o jsonl t | grep -c '"role":"read"')" -ge 2 ]
}

# The record of t/1 shows that the follower's start is over.
a_follower_without_a_checkpoint_notices_another_log() {
	topics='t = 2' start_broker
	seq 50 | logbroker produce t/0
	logbroker follow -n 2 --timeout off t >out 2>job.err &
	local follower=$!
	await has_two_readers
	echo same | logbroker produce t/1
	await test -s out
	kill -STOP $follower
	topics='t = 2' replace_log
	echo same | logbroker produce t/1
	kill -CONT $follower
	has_status 8 wait $follower
	grep -q 'this is not the log' job.err
	stop_broker
}

# Each release has a link to the shared file, which does not exist at first.
a_linked_checkpoint_outlives_a_deploy() {
	start_broker
	mkdir shared
	ln -s pos shared/alias
	for release in 1 2; do
		mkdir $release
		ln -s ../shared/alias $release/pos
		echo $release | logbroker produce t
		prints $release consume --checkpoint $release/pos -p 0
		[ "$(echo $release/*)" = $release/pos ]
		[ -L $release/pos ]
	done
	replace_log
	fails_with_8 'this is not the log' consume --checkpoint 1/pos
	ln -s loop loop
	has_status 2 logbroker consume --checkpoint loop t 2>job.err
	stop_broker
}

root_follows_a_link_of_a_user_only_into_a_directory_of_that_user() {
	start_broker
	mkdir shared
	ln -s shared/pos inner
	ln -s inner pos
	chown -h 12345 inner
	has_status 2 logbroker consume --checkpoint pos t 2>job.err
	grep -q 'give the real path' job.err
	[ -z "$(ls shared)" ]
	chown 12345 shared
	prints '' consume --checkpoint pos
	[ "$(stat -c %u shared/pos)" = 12345 ]
	stop_broker
}

# The records 1 to 20 are three hours old. An hour later, 21 to 40 were written. Their loss was accepted after another hour.
lose_the_end() {
	topics+=$'\n[log]\nsegment_bytes = 2000\nskippable_gaps = yes'
	for hours in 3 2; do
		shift_clock $((-hours * 3600))
		start_broker
		seq -f %092g $((61 - 20 * hours)) $((80 - 20 * hours)) | logbroker produce --batch-records 5 --linger 20s t
		stop_broker
	done
	rm data/t-0/*20.log
	has_status 6 logbroker repair --apply data >repair.err 2>&1
	touch -d -1hour data/t-0/*40.log
	shift_clock 0
	start_broker
}

a_read_by_time_meets_a_gap_that_may_hold_later_records() {
	lose_the_end
	fails_with_8 't/0 at offset 20: there is no record to deliver before offset 40' consume --since 150m
	prints '' consume --since 30m
	echo after | logbroker produce t
	fails_with_8 't/0 at offset 20: there is no record to deliver before offset 40' consume --since 150m
	prints after consume --since 150m --on-gap earliest
	grep -q 'skipped 20 records' job.err
	prints '' consume --since +1h
	echo 0:41 >follower
	logbroker seek --checkpoint follower t --since 150m --apply >out 2>seek.err
	[[ $(<follower) = 0:20:* ]]
	stop_broker
}

# ---- a second backfill ----

today=$((EPOCHSECONDS - 3600))

# day N: the start of the day N. Day 4 began an hour ago.
day() {
	echo "@$((today - (4 - $1) * 86400))"
}

# Both partitions of t get the record N on each day N from 1 to 3.
write_days() {
	topics='t = 2'
	shift_clock $((-3 * 86400))
	start_broker
	for n in 1 2 3; do
		shift_clock $(((n - 4) * 86400))
		echo $n | logbroker produce t/0
		echo $n | logbroker produce t/1
	done
	shift_clock 0
}

# backfills N 'RECORD ...' OPTION...
backfills() {
	prints "$2" consume --checkpoint pos --since "$(day "$1")" --until "$(day $(($1 + 1)))" "${@:3}"
}

# Each run drops the fingerprints of earlier positions.
list_files() {
	grep -Ha '' --exclude='*.fingerprints' pos* | cksum
}

# refuses N STATUS MESSAGE OPTION...: the backfill of day N prints no record, and changes no file.
refuses() {
	local before
	before=$(list_files)
	has_status "$2" timeout 20 logbroker consume --checkpoint pos --since "$(day "$1")" --until "$(day $(($1 + 1)))" \
	    "${@:4}" t >out 2>job.err
	grep -qF -e "$3" job.err
	has_status 1 grep resuming job.err
	[ ! -s out ]
	[ "$(list_files)" = "$before" ]
}

notes() {
	cmp pos.since <(echo "$(day "$1").000")
}

move_to() {
	logbroker seek --checkpoint pos "$@" --apply >out 2>seek.err
}

an_earlier_backfill_is_refused() {
	write_days
	backfills 2 '2 2'
	notes 2
	refuses 1 2 "t: pos began at $(date -u -d "$(day 2)" +%FT%TZ), after this --since, so the run would leave out records"
	refuses 1 2 'new checkpoint file' -p 1
	refuses 1 2 'new checkpoint file' --to never
	stop_broker
	topics='t = 3' start_broker
	refuses 1 2 'new checkpoint file'
	stop_broker
}

a_restarted_loop_over_days_continues() {
	write_days
	backfills 1 '1 1'
	backfills 2 2 -n 1
	backfills 1 ''
	backfills 2 2
	backfills 3 '3 3'
	notes 1
	stop_broker
}

only_a_fixed_period_is_checked() {
	write_days
	backfills 2 '2 2'
	prints '' consume --checkpoint pos --since 30d --until "$(day 2)"
	prints '3 3' consume --checkpoint pos --since "$(day 1)"
	notes 2
	rm pos.since
	backfills 1 ''
	[ ! -e pos.since ]
	stop_broker
}

# a_first_start_removes_a_stale_note OPTION...
a_first_start_removes_a_stale_note() {
	start_broker
	echo @1.000 >pos.since
	prints '' consume --checkpoint pos "$@"
	[ ! -e pos.since ]
	stop_broker
}

a_first_run_that_fails_leaves_no_note() {
	write_days
	echo @1.000 >pos.since
	has_status 4 logbroker consume -b unix:./nonexistent --timeout 100ms --checkpoint pos --since "$(day 3)" t >out 2>job.err
	[ ! -e pos.since ]
	logbroker trim --all --apply t/1 >trimmed
	fails_with_8 'first records are gone' consume --checkpoint pos --since "$(day 1)"
	[ ! -e pos.since ]
	backfills 2 2 -p 0
	notes 2
	stop_broker
}

no_position_is_saved_before_its_note() {
	write_days
	mkdir pos.since.new
	has_status 1 logbroker consume --checkpoint pos --since "$(day 2)" t >out 2>job.err
	grep -q 'pos.since: cannot save' job.err
	has_status 1 grep -q ^partition pos
	rmdir pos.since.new
	chmod 640 pos
	backfills 2 '2 2'
	[ "$(stat -c %a pos.since)" = 640 ]
	stop_broker
}

seek_allows_an_earlier_backfill_once_all_partitions_are_back() {
	write_days
	backfills 3 '3 3'
	move_to t/0 --since "$(day 2)"
	refuses 2 2 'new checkpoint file' -p 0
	move_to t --since "$(day 2)"
	refuses 1 2 'new checkpoint file'
	backfills 2 '2 2'
	notes 2
	backfills 2 ''
	stop_broker
}

from_removes_the_note_when_it_replaces_all_positions() {
	write_days
	backfills 2 '2 2'
	fails_with_8 'above the high watermark' consume --checkpoint pos --from 99
	prints 1 consume --checkpoint pos --from earliest --until "$(day 2)" -p 0
	refuses 1 2 'new checkpoint file'
	prints '1 1' consume --checkpoint pos --from earliest --until "$(day 2)"
	backfills 1 ''
	stop_broker
}

the_note_is_beside_the_target_of_a_link() {
	write_days
	mkdir shared
	ln -s shared/real pos
	backfills 2 '2 2'
	[ "$(echo pos* shared/*.since)" = 'pos shared/real.since' ]
	refuses 1 2 'new checkpoint file'
	stop_broker
}

a_note_may_be_edited_but_not_damaged() {
	local text
	write_days
	backfills 2 '2 2'
	printf '\xef\xbb\xbf %s.000\t\r\n\r\n' "$(day 2)" >pos.since
	refuses 1 2 'new checkpoint file'
	for text in '' @17 @17.00 17.000 '@17.000 x' '@17.000\n@17.000' '@17.000\0' @99999999999999999999.000; do
		printf %b "$text" >pos.since
		refuses 3 2 'pos.since is damaged; remove it'
	done
	prints '3 3' consume --checkpoint pos
	stop_broker
}

# launch_backfill N: it is $job.
launch_backfill() {
	: >job.err
	logbroker consume --checkpoint pos --since "$(day "$1")" --until "$(day $(($1 + 1)))" --timeout off t >out 2>job.err &
	job=$!
}

the_check_waits_for_an_absent_broker() {
	write_days
	backfills 2 '2 2'
	stop_broker
	refuses 1 4 'onnect' --timeout 100ms
	launch_backfill 1
	await grep -q 'waiting for the broker' job.err
	start_broker
	has_status 2 wait $job
	grep -q 'new checkpoint file' job.err
	stop_broker
}

close_partition_0() {
	stop_broker
	mkdir away
	mv data/t-0/*.log away
	start_broker
}

reopen_partition_0() {
	stop_broker
	mv away/* data/t-0
	start_broker
}

a_closed_partition_does_not_pass_the_check() {
	write_days
	backfills 2 '2 2'
	close_partition_0
	refuses 1 2 'new checkpoint file'
	move_to t/1 --to earliest
	refuses 1 3 'cannot compare pos with --since' --timeout 1s
	launch_backfill 1
	await grep -q 'to compare pos' job.err
	kill $job
	has_status 7 wait $job
	launch_backfill 1
	await grep -q 'to compare pos' job.err
	reopen_partition_0
	has_status 2 wait $job
	[ ! -s out ]
	notes 2
	stop_broker
}

an_earlier_backfill_after_seek_waits_for_a_closed_partition() {
	write_days
	backfills 3 '3 3'
	move_to t --since "$(day 2)"
	close_partition_0
	launch_backfill 2
	await grep -q 'to compare pos' job.err
	reopen_partition_0
	wait $job
	[ "$(xargs <out)" = '2 2' ]
	notes 2
	stop_broker
}

check a_follower_with_a_new_checkpoint_reads_the_backlog
check a_start_from_the_end_applies_only_to_a_new_checkpoint '' consume --from latest
check a_start_from_the_end_applies_only_to_a_new_checkpoint 3 follow --from -1 --to end
check a_start_from_the_end_applies_only_to_a_new_checkpoint '2 3' tail -n 2
check since_skips_no_record_of_an_added_partition
check a_first_run_by_time_that_ends_early_keeps_each_start
check removed_records_of_an_added_partition_are_a_gap
check a_first_start_begins_at_the_log_start
check a_running_follower_notices_the_loss_in_an_added_partition --from earliest
check a_running_follower_notices_the_loss_in_an_added_partition --checkpoint pos --since 1h
check a_start_at_the_end_has_a_fingerprint --from latest
check a_start_at_the_end_has_a_fingerprint --since 1h
check a_follower_without_a_checkpoint_notices_another_log
check a_linked_checkpoint_outlives_a_deploy
if [ $EUID -eq 0 ]; then
	check root_follows_a_link_of_a_user_only_into_a_directory_of_that_user
else
	skip 'needs root' root_follows_a_link_of_a_user_only_into_a_directory_of_that_user
fi
check a_read_by_time_meets_a_gap_that_may_hold_later_records
check an_earlier_backfill_is_refused
check a_restarted_loop_over_days_continues
check only_a_fixed_period_is_checked
check a_first_start_removes_a_stale_note
check a_first_start_removes_a_stale_note --since 1h
check a_first_start_removes_a_stale_note --from earliest
check a_first_run_that_fails_leaves_no_note
check no_position_is_saved_before_its_note
check seek_allows_an_earlier_backfill_once_all_partitions_are_back
check from_removes_the_note_when_it_replaces_all_positions
check the_note_is_beside_the_target_of_a_link
check a_note_may_be_edited_but_not_damaged
check the_check_waits_for_an_absent_broker
check a_closed_partition_does_not_pass_the_check
check an_earlier_backfill_after_seek_waits_for_a_closed_partition
finish
