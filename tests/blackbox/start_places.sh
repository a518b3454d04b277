#!/bin/bash
# Where a consumer starts: with a new checkpoint, after a restart, in an added partition, and by a time at a gap.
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
finish
