#!/bin/bash
# A partition whose directory has vanished stays closed, and one that is removed on purpose needs no step.
#
# shellcheck disable=SC2317 # check calls the functions
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

# Leaves a running broker with three records in each of the topics a and b.
fill() {
	topics=$'a = 1\nb = 1'
	start_broker
	seq 3 | logbroker produce a
	seq 3 | logbroker produce b
}

has_records() {
	logbroker consume "$1" --from earliest | cmp - <(seq 3)
}

is_closed() {
	grep -q "$1-0: stays closed: its directory has no log" broker.err
	has_status 3 logbroker status --check >check.err 2>&1
	has_status 1 compgen -G "data/$1-0/*"
	has_status 1 grep -q 'Recover a deleted' broker.err
}

begins_anew() {
	seq 3 | logbroker produce "$1"
	has_records "$1"
	logbroker status --check >/dev/null
}

# Runs the command at the end of the file's first advice, in another directory.
run_printed_command() {
	local command
	command=$(sed -n 's/.* run this instead: //p' "$1" | sed -n 1p)
	[ -n "$command" ]
	(cd / && eval "$command")
}

# STOP KIND: an unmounted disk leaves an empty directory.
a_missing_log_stays_closed_until_it_is_back() {
	fill
	"$1"
	mv data/a-0 aside
	[ "$2" = gone ] || mkdir data/a-0
	has_status 6 logbroker verify data -o json >verify.out
	grep -q '"path":"data/a-0","findings":\[{"kind":"missing_log"' verify.out
	has_status 6 logbroker repair --drop-journal --apply data >repair.out 2>repair.err
	grep -q 'data/a-0: the log is missing' repair.out
	has_status 1 grep -q 'a broker is running' repair.out
	start_broker
	is_closed a
	has_records b
	has_status 6 logbroker verify data/a-0 >verify.out
	logbroker restart-worker --all >/dev/null
	is_closed a
	stop_broker
	mv -T aside data/a-0
	logbroker verify data >verify.out
	start_broker
	has_records a
	stop_broker
}

# A start rewrites the list, so only the second one shows a dropped entry. The topic's name ends like a partition's.
a_missing_log_stays_closed_at_the_second_start() {
	topics='a-1 = 1'
	start_broker
	stop_broker
	rm -r data/a-1-0
	for _ in 1 2; do
		start_broker
		is_closed a-1
		stop_broker
	done
}

# PATH: the worker still has the deleted segment open, and a stop would lose it.
a_deletion_under_a_running_broker_advises_the_rescue_first() {
	fill
	rm -r "data/$1"
	if echo refused | logbroker produce a 2>produce.err; then false; fi
	await grep -q 'a-0: .*Recover a deleted partition.*Stop the broker' broker.err
	kill_broker
}

# The broker leaves an empty directory in the place of a missing one.
dump_fails_for_a_missing_log() {
	fill
	stop_broker
	rm -r data/a-0
	has_status 6 logbroker dump --framing lines data >dump.out 2>dump.err
	cmp dump.out <(seq 3)
	grep -q 'data/a-0: the log is missing' dump.err
	mkdir data/a-0
	has_status 6 logbroker dump data/a-0 2>dump.err
	grep -q 'data/a-0: the log is missing' dump.err
	rm data/known/a-0
	logbroker dump data/a-0
}

# FILE: the output that has the command.
the_printed_command_accepts_the_loss() {
	mkdir $'it\'s $a "*\\\t`b`'
	cd it*
	fill
	stop_broker
	rm -r data/a-0
	has_status 6 logbroker verify data >verify.out
	start_broker
	stop_broker
	run_printed_command "$1"
	logbroker verify data >verify.out
	start_broker
	begins_anew a
	stop_broker
	[ -e data/known/a-0 ]
}

a_log_that_opens_in_a_new_worker_is_listed() {
	fill
	stop_broker
	rm -r data/a-0
	start_broker
	run_printed_command broker.err
	logbroker restart-worker --all >/dev/null
	begins_anew a
	await test -e data/known/a-0
	kill_broker
}

a_removed_topic_can_be_added_again() {
	fill
	stop_broker
	topics='b = 1' start_broker
	stop_broker
	rm -r data/a-0
	logbroker verify data >verify.out
	start_broker
	begins_anew a
	stop_broker
}

a_renamed_topic_frees_its_name() {
	fill
	stop_broker
	mv -T data/a-0 data/c-0
	topics=$'b = 1\nc = 1' start_broker
	has_records c
	stop_broker
	[ "$(cd data/known && echo *)" = 'b-0 c-0' ]
	logbroker verify data >verify.out
}

# The broker creates these entries after it has said "ready".
a_stop_completes_a_long_list() {
	topics='t = 101'
	start_broker
	stop_broker
	[ "$(find data/known -type f | wc -l)" -eq 101 ]
}

a_later_start_leaves_the_list_alone() {
	fill
	stop_broker
	touch -d 2020-01-01 data/known data/known/*
	start_broker
	stop_broker
	[ -z "$(find data/known -newermt 2020-01-02)" ]
}

a_failed_listing_closes_nothing_and_is_retried() {
	mkdir data
	touch data/known
	fill
	await grep -q 'cannot list the open logs in known/ of data_dir: Not a directory' broker.err
	rm data/known
	await test -e data/known/a-0 -a -e data/known/b-0
	stop_broker
	[ "$(grep -c 'cannot list' broker.err)" -eq 1 ]
}

an_unreadable_list_lets_no_log_begin() {
	mkdir data
	ln -s known data/known
	topics='a = 1' start_broker
	grep -q 'a-0: stays closed: cannot read known/ in data_dir' broker.err
	stop_broker
}

a_backup_keeps_a_missing_log_and_restores_it() {
	fill
	logbroker backup saved >backup.out
	stop_broker
	rm -r data/a-0
	start_broker
	has_status 7 logbroker backup saved >backup.out 2>backup.err
	stop_broker
	mv data old
	logbroker restore saved data >restore.out 2>restore.err
	start_broker
	has_records a
	stop_broker
	[ "$(cd data/known && echo *)" = 'a-0 b-0' ]
}

a_log_that_returns_without_its_first_segments_reports_them() {
	local segments last
	topics=$'a = 1\n[log]\nsegment_bytes = 4KiB'
	start_broker
	seq 1000 | logbroker produce --batch-records 50 a
	stop_broker
	start_broker
	segments=(data/a-0/*.log)
	last=${segments[-1]##*/}
	mkdir rescued
	cp "${segments[-1]}" rescued
	rm -r data/a-0
	if echo refused | logbroker produce a 2>produce.err; then false; fi
	mv -T rescued data/a-0
	await grep -q 'a-0: is open again' broker.err
	grep -q "error .* a-0: is open again without its offsets 0 to $((10#${last%.log} - 1))" broker.err
	has_status 1 grep -q 'nothing is lost' broker.err
	stop_broker
}

check a_missing_log_stays_closed_until_it_is_back stop_broker gone
check a_missing_log_stays_closed_until_it_is_back kill_broker empty
check a_missing_log_stays_closed_at_the_second_start
check a_log_that_returns_without_its_first_segments_reports_them
check a_deletion_under_a_running_broker_advises_the_rescue_first a-0
check a_deletion_under_a_running_broker_advises_the_rescue_first a-0/00000000000000000000.log
check dump_fails_for_a_missing_log
check the_printed_command_accepts_the_loss broker.err
check the_printed_command_accepts_the_loss verify.out
check a_log_that_opens_in_a_new_worker_is_listed
check a_removed_topic_can_be_added_again
check a_renamed_topic_frees_its_name
check a_stop_completes_a_long_list
check a_later_start_leaves_the_list_alone
check a_failed_listing_closes_nothing_and_is_retried
check an_unreadable_list_lets_no_log_begin
check a_backup_keeps_a_missing_log_and_restores_it
finish
