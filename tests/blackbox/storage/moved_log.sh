#!/bin/bash
# A partition that is moved, replaced or removed under a running broker fails, and reopens only with all its records.
#
# shellcheck disable=SC2317 # check calls the functions
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

# Leaves a running broker with three records in the topic a, and nine in b.
fill() {
	topics=$'a = 1\nb = 1\n'${1:-}
	start_broker
	seq 3 | logbroker produce a
	seq 9 | logbroker produce b
}

# TEXT: waits for a refused reopening with this reason.
await_refusal() {
	await grep -q "a-0: has failed, and its log cannot be opened again yet: .*$1" broker.err
	has_status 3 logbroker status --check >check.err 2>&1
	if echo refused | logbroker produce a 2>produce.err; then false; fi
}

# COUNT: the partition reopens with so many records, and a restart finds the next one too.
continues_after() {
	await grep -q 'a-0: is open again: .* nothing is lost' broker.err
	echo $(($1 + 1)) | logbroker produce a
	logbroker status --check >check.err
	stop_broker
	start_broker
	logbroker consume a | cmp - <(seq $(($1 + 1)))
	stop_broker
}

# NAME: runs the log's command for a directory with this name.
put_back() {
	local command
	command=$(sed -n 's/.* has a new name, run: \(.*\)\. Otherwise: .*/\1/p' broker.err | sed -n 1p)
	[ -n "$command" ]
	eval "${command/NEW_NAME/$1}"
}

# Leaves the original with 13 records in `original`, and a copy with 3 in its place.
replace_by_old_copy() {
	cp -a data/a-0 copy
	seq 4 13 | logbroker produce a
	mv data/a-0 original
	mv -T copy data/a-0
}

# [KEYS]: with visibility = written, the copy has all flushed records.
an_old_copy_is_refused_until_the_original_is_back() {
	fill "${1:-}"
	replace_by_old_copy
	await_refusal 'ends at offset 3, but 13 had been published'
	grep -q "a-0/0*.log: was moved or replaced from outside; the file in use is $PWD/original/0*.log" broker.err
	echo 10 | logbroker produce b
	put_back original
	continues_after 13
	logbroker verify data >verify.err
}

unflushed_records_count_too() {
	an_old_copy_is_refused_until_the_original_is_back $'[log]\nvisibility = written\nflush_interval = 1h'
}

# COMMAND: removes the original. A new worker must know the identity too.
a_longer_log_of_another_partition_is_refused() {
	fill
	cp -a data/b-0 other
	"$@"
	mv -T other data/a-0
	await_refusal 'belongs to another log'
	: >broker.err
	logbroker restart-worker --all >restart.err
	await_refusal 'belongs to another log'
	stop_broker
}

# A directory there would take the original inside it, after a plain mv.
the_place_of_a_moved_log_stays_empty() {
	fill
	mv data/a-0 original
	await_refusal 'manifest is missing'
	logbroker consume a -n 3 | cmp - <(seq 3)
	mv original data/a-0
	continues_after 3
}

# cp may copy the active segment first.
a_copy_opens_only_with_its_manifest() {
	fill
	mkdir copy
	cp data/a-0/*.log copy
	mv data/a-0 original
	mv -T copy data/a-0
	await_refusal 'manifest is missing'
	cp original/manifest data/a-0
	continues_after 3
}

a_moved_segment_is_noticed() {
	fill
	mv data/a-0/*.log .
	await_refusal 'Undo that while the broker runs'
	mv ./*.log data/a-0
	continues_after 3
}

a_changed_link_is_noticed() {
	mkdir data disk empty
	ln -s ../disk data/a-0
	fill
	ln -sfn ../empty data/a-0
	await_refusal 'Undo that while the broker runs'
	ln -sfn ../disk data/a-0
	continues_after 3
}

a_removed_log_is_noticed_without_an_append() {
	fill
	rm -r data/a-0
	await_refusal 'Recover a deleted partition'
	stop_broker
}

a_restart_reports_the_records_that_a_copy_lacks() {
	fill
	replace_by_old_copy
	await_refusal 'stop and start the whole broker'
	stop_broker
	start_broker
	grep -q 'a-0: the log ended at offset 13 when its worker stopped, and ends at 3 now' broker.err
	logbroker status --check >check.err
	stop_broker
}

a_restart_finds_the_original() {
	fill
	replace_by_old_copy
	await_refusal 'Undo that'
	stop_broker
	put_back original
	start_broker
	has_status 1 grep -E ' (warning|error) .*a-0' broker.err
	logbroker consume a | cmp - <(seq 13)
	stop_broker
}

# A new worker finds a copy with 3 of 13 records. The restart removes the journal, which could complete that copy.
replace_before_the_look_up() {
	local workers
	fill
	cp -a data/a-0 copy
	seq 4 13 | logbroker produce a
	stop_broker
	start_broker
	read -ra workers <"/proc/$broker/task/$broker/children" || :
	kill -STOP "${workers[@]}"
	mv data/a-0 original
	mv -T copy data/a-0
	kill -KILL "${workers[@]}"
	await grep -q 'a-0: .*ends at offset 3, but 13 had been' broker.err
}

a_new_worker_waits_for_the_original() {
	replace_before_the_look_up
	await_refusal 'probably moved or replaced'
	put_back original
	continues_after 13
}

a_restart_reports_a_copy_that_only_a_new_worker_noticed() {
	replace_before_the_look_up
	stop_broker
	start_broker
	grep -q 'a-0: the log ended at offset 13 when its worker stopped, and ends at 3 now' broker.err
	stop_broker
}

# PARTITION: of the topic c. Notes the record in acknowledged.PARTITION, if the broker takes it.
takes_record() {
	echo x | logbroker produce -p "$1" c 2>produce.err && echo x >>"acknowledged.$1"
}

refuses_record() {
	! takes_record "$1"
}

# The two partitions of c have different workers.
a_replaced_data_dir_takes_no_records_until_it_is_back() {
	fill 'c = 2'
	mkdir copy
	cp -a data/?-? copy
	mv data original
	mv copy data
	await grep -q 'data no longer names the data directory in use, but another one' broker.err
	await refuses_record 0
	await refuses_record 1
	logbroker restart-worker --all >restart.err
	refuses_record 1
	refuses_record 0
	logbroker consume a | cmp - <(seq 3)
	mv -T --backup=numbered original data
	await takes_record 0
	await takes_record 1
	logbroker status --check >check.err
	stop_broker
	start_broker
	logbroker consume -p 0 c | cmp - acknowledged.0
	logbroker consume -p 1 c | cmp - acknowledged.1
	stop_broker
}

# The moved log c shows that the worker has looked at all logs after the last change.
the_brokers_own_work_is_no_move() {
	mkdir real disk
	ln -s real data
	ln -s "$PWD/disk" data/b-0
	LOGBROKER_TEST_WORKERS=1 fill $'c = 1\n[log]\nsegment_bytes = 4KiB\nretention_bytes = 8KiB'
	for topic in a b; do
		seq 3000 | logbroker produce --batch-records 300 $topic
		logbroker backup saved >backup.err 2>&1
		logbroker trim --all --apply $topic >trim.err 2>&1
		seq 1000 | logbroker produce $topic
		logbroker restart-worker --all >restart.err
	done
	mv data/c-0 original
	await grep -q 'c-0: has failed' broker.err
	has_status 1 grep '[ab]-0.* from outside' broker.err
	stop_broker
}

check an_old_copy_is_refused_until_the_original_is_back
check unflushed_records_count_too
check a_longer_log_of_another_partition_is_refused mv data/a-0 original
check a_longer_log_of_another_partition_is_refused rm -r data/a-0
check the_place_of_a_moved_log_stays_empty
check a_copy_opens_only_with_its_manifest
check a_moved_segment_is_noticed
check a_changed_link_is_noticed
check a_removed_log_is_noticed_without_an_append
check a_restart_reports_the_records_that_a_copy_lacks
check a_restart_finds_the_original
check a_new_worker_waits_for_the_original
check a_restart_reports_a_copy_that_only_a_new_worker_noticed
check a_replaced_data_dir_takes_no_records_until_it_is_back
check the_brokers_own_work_is_no_move
finish
