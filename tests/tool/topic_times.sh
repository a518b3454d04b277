#!/bin/bash
# logbroker topics --times, and the lag in seconds. The broker's clock is faked, and the tool's is not.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for awk
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

# The tests compare whole days, so that a slow machine does not change a result.
day=86400
began=$EPOCHSECONDS
small_segments=$'[log]\nsegment_bytes = 4KiB'

# write_on DAY PARTITION...: appends a record of 1000 bytes to each partition on that day.
write_on() {
	local partition
	shift_clock $(($1 * day))
	for partition in "${@:2}"; do
		printf '%01000d\n' "$1" | logbroker produce -a forced "$partition"
	done
}

# save FILE TOPIC OFFSET...: writes a checkpoint with these positions, from partition 0 on.
save() {
	{
		printf 'logbroker checkpoint 1\ntopic %s\n' "$2"
		printf '%s\n' "${@:3}" | awk '{ print "partition", NR - 1, $1 }'
		echo end
	} >"$1"
}

# Turns each time or number of seconds on stdin into days.
in_days() {
	local value
	while read -r value; do
		case $value in
		- | null) echo - ;;
		*Z) echo $((($(date -d "$value" +%s) - began) / day)) ;;
		*) echo $(((value + day / 2) / day)) ;;
		esac
	done | xargs
}

# ends_are 'OLDEST NEWEST ...': checks the days of each partition, as text and as JSON.
ends_are() {
	[ "$(logbroker topics --times | awk 'NR > 1 { print $7; print $8 }' | in_days)" = "$1" ]
	[ "$(logbroker topics --times -o json | grep -oP '"(old|new)est_time":"?\K[^",}]*' | in_days)" = "$1" ]
}

# lags_are 'DAYS ...' FILE: checks the lag of each partition, in each form of the report.
lags_are() {
	local report=(logbroker topics --checkpoint "$2")
	[ "$("${report[@]}" --times 2>report.err | awk 'NR > 1 { print $11 }' | in_days)" = "$1" ]
	[ "$("${report[@]}" --times -o jsonl 2>report.err | grep -oP '"lag_seconds":\K\w+' | in_days)" = "$1" ]
	[ "$("${report[@]}" -o prometheus 2>report.err | awk '/^logbroker_checkpoint_lag_seconds/ { print $2 }' | in_days)" = "$1" ]
}

# fails_with STATUS ARGUMENT...: leaves the output of topics --times in out.
fails_with() {
	local status=0
	logbroker topics --times "${@:2}" >out 2>report.err || status=$?
	[ $status -eq "$1" ]
}

# list_series METRIC: prints the partitions that have this metric in the file "metrics".
list_series() {
	sed -n "s/^logbroker_checkpoint_$1{.*topic=\"\(.*\)\",partition=\"\(.*\)\"}.*/\1\/\2/p" metrics | xargs
}

start_with_history() {
	shift_clock 0
	start_broker
	write_on 1 t/0 t/1 t/2
	write_on 3 t/0 t/2
	write_on 6 t/0
	shift_clock $((10 * day))
}

each_partition_shows_its_oldest_and_newest_time() {
	start_with_history
	ends_are '1 6 1 1 1 3 - -'
	stop_broker
}

the_lag_is_the_age_of_the_first_unread_record() {
	start_with_history
	save job t 2 1 0 0
	lags_are '4 0 9 0' job
	save other t 1 0 2 0
	logbroker topics --times --checkpoint job --checkpoint other >out
	[ "$(awk 'NR == 1 { print $7, $8, $9, $10, $11, $12 }' out)" = 'OLDEST NEWEST POSITION LAG LAG_SECONDS CHECKPOINT' ]
	[ "$(awk '$12 == "other" { print $11 }' out | in_days)" = '7 9 0 0' ]
	stop_broker
}

a_position_beyond_the_end_has_no_lag() {
	start_with_history
	save job t 9 1 0 0
	[ "$(logbroker topics --times --checkpoint job 2>report.err | awk 'NR > 1 { print $11 }' | in_days)" = '- 0 9 0' ]
	stop_broker
}

a_clock_that_was_set_back_gives_a_lag_of_zero() {
	start_with_history
	save job t 2 1 0 0
	shift_clock $((2 * day))
	lags_are '0 0 1 0' job
	stop_broker
}

text_and_json_have_no_times_without_the_option() {
	start_with_history
	save job t 2 1 0 0
	[ "$(logbroker topics --checkpoint job | sed -n 1,2p | xargs)" = \
	    'TOPIC PARTITION START WATERMARK RECORDS GROUP POSITION LAG t 0 0 3 3 0 2 1' ]
	logbroker topics --checkpoint job -o jsonl | grep -q '"durable_end":3,"position":2,"lag":1}$'
	stop_broker
}

an_overtaken_job_has_the_age_of_the_oldest_record() {
	shift_clock 0
	topics=$'t = 1\n'$small_segments start_broker
	write_on 1 t/0 t/0 t/0 t/0
	write_on 3 t/0
	write_on 6 t/0
	logbroker trim t/0 --before 4 --apply >trim.err
	shift_clock $((10 * day))
	save job t 1
	lags_are 7 job
	ends_are '3 6'
	stop_broker
}

# The record is ten days old, but the broker knows only that it existed when the index was rebuilt on day 4.
an_undated_record_has_the_least_age_that_is_certain() {
	local topics='t = 1'
	shift_clock 0
	start_broker
	write_on 0 t/0
	stop_broker
	find data -type f ! -name '*.log' -delete
	shift_clock $((4 * day))
	start_broker
	stop_broker
	shift_clock $((10 * day))
	start_broker
	save job t 0
	ends_are '- -'
	lags_are 6 job
	stop_broker
}

a_refusal_omits_only_its_times() {
	topics=$'t = 4\nu = 1\n[topic t]\nallow_read = none' start_broker
	echo record | logbroker produce u
	save refused t 0 0 0 0
	save allowed u 0
	logbroker topics -o prometheus --checkpoint refused --checkpoint allowed >metrics 2>report.err
	[ "$(list_series lag_records)" = 't/0 t/1 t/2 t/3 u/0' ]
	[ "$(list_series lag_seconds)" = u/0 ]
	[ ! -s report.err ]
	awk '/^logbroker_checkpoint_report_incomplete/ { exit 1 }' metrics
	logbroker topics --times -o prometheus --checkpoint refused >metrics 2>report.err
	[ "$(grep -c allow_read report.err)" -eq 1 ]
	fails_with 3
	[ "$(awk 'NR > 1 { print $7 }' out | in_days)" = '- - - - 0' ]
	stop_broker
}

# paced COMMAND...: runs it on a held clock (kit/clockhold.h) that moves by 134 ms at a time, and only while the broker sleeps.
paced() {
	local step bytes library=$build/tests/faults/wallclock.so
	printf '\1\0\0\0\0\0\0\0\0\0\0\0\0\1\0\0\0\0\0\0\0\0\0\0' >hold
	CLOCKHOLD_FILE=hold LD_PRELOAD=$library ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 "$@" &
	for ((step = 8; ; step += 8)); do
		sleep 0.13
		[ -e /proc/$! ] || break
		await eval "is_asleep $! && is_asleep $broker"
		printf -v bytes '\\x%02x' 1 0 0 0 0 0 0 0 0 0 0 $((step % 256)) $((step / 256))
		printf %b "$bytes" 1<>hold
	done
	wait $!
}

a_reader_says_why_it_gets_no_times() {
	local status=0
	broker_keys='max_connections = 1' topics=$'t = 1\nu = 1\n[topic t]\nallow_read = none' start_broker
	paced logbroker consume --times --timeout 1s u 2>report.err || status=$?
	[ $status -eq 5 ]
	grep -q max_connections report.err
	sed -i '/max_connections/d' broker.ini
	kill -HUP "$broker"
	await eval "! logbroker consume --times t 2>report.err && grep -q 'TIMES of t/0: .*ACCESS_DENIED' report.err"
	stop_broker
}

a_closed_partition_omits_only_its_times() {
	start_with_history
	close_running_partition t-0
	save job t 2 1 0 0
	logbroker topics -o prometheus --checkpoint job >metrics 2>report.err
	[ "$(list_series lag_records)" = 't/0 t/1 t/2 t/3' ]
	[ "$(list_series lag_seconds)" = 't/1 t/2 t/3' ]
	grep -q '^logbroker_checkpoint_report_incomplete.* 1$' metrics
	fails_with 3
	stop_broker
}

# Fails if a connection was first given to the stopped worker, so the caller repeats it.
reports_only_the_odd_partitions() {
	logbroker --timeout 1s topics --times -o prometheus --checkpoint job >metrics 2>report.err &&
	    [ "$(list_series lag_seconds)" = "$(seq -f t/%g 1 2 599 | xargs)" ] &&
	    grep -q '^logbroker_checkpoint_report_incomplete.* 1$' metrics
}

# The supervisor would replace the worker after ten seconds, long before a timeout for each partition has passed.
a_silent_worker_costs_one_timeout() {
	local worker attempts=0
	topics='t = 600' LOGBROKER_TEST_WORKERS=2 start_broker
	# shellcheck disable=SC2046 # a word for each partition
	save job t $(printf '0 %.0s' {1..600})
	worker=$(logbroker status -o json | grep -oP '"workers":.*?"pid":\K\d+')
	until kill -STOP "$worker" && reports_only_the_odd_partitions; do
		worker=$(logbroker status -o json | grep -oP '"workers":.*?"pid":\K\d+')
		[ $((attempts += 1)) -lt 20 ]
	done
	[ "$(list_series lag_records | wc -w)" -eq 600 ]
	[ "$(wc -l <report.err)" -eq 1 ]
	kill_broker
}

# replace_during COMMAND...: runs the command while the replacement of the only worker waits for a flush.
replace_during() {
	local other_preload=$build/tests/faults/stall.so replacement
	shift_clock 0
	topics=$topics$'\n[topic t]\ngroup = 0\nvisibility = written\nflush_interval = off' start_broker
	echo first | logbroker produce -a written t/0
	touch flush.sleep
	logbroker restart-worker 0 >replacement.err 2>&1 &
	replacement=$!
	await test -d stalled
	"$@"
	rm flush.sleep
	wait "$replacement"
}

write_daily() {
	local number
	for ((number = 1; number <= $1; number++)); do
		shift_clock $((number * day))
		echo record | logbroker produce -a written t/0
	done
}

a_replacement_after_a_slow_flush_loses_no_mark() {
	topics='t = 1' replace_during write_daily 41
	[ "$(logbroker consume --times t | cut -f 1 | in_days)" = "$(seq 0 41 | xargs)" ]
	stop_broker
	topics='t = 1' start_broker
	[ "$(logbroker consume --times t | cut -f 1 | in_days)" = "$(seq 0 41 | xargs)" ]
	stop_broker
}

a_replacement_hands_over_the_marks_of_many_partitions() {
	seq -f %g:record 30000 >keyed
	topics='t = 1000' replace_during eval 'logbroker produce -a written --key-delim : t <keyed'
	[ "$(logbroker topics --times | grep -c 'Z .*Z$')" -eq 1000 ]
	stop_broker
}

count_bytes_read() {
	pgrep -P "$broker" | sed 's|.*|/proc/&/io|' | xargs awk '$1 == "rchar:" { sum += $2 } END { print sum }'
}

has_answered() {
	[ "$(curl -fsS --noproxy '*' --unix-socket control.sock http://localhost/metrics |
	    awk '/^logbroker_requests_total.api="times"/ { sum += $2 } END { print sum }')" -eq "$1" ]
}

# Only t/0 has unread records. The reader also sends one request to check the broker, and one early for each other partition.
a_reader_asks_for_the_times_of_all_partitions_at_once() {
	start_with_history
	save job t 0 1 2 0
	logbroker follow --times --checkpoint job t >out 2>follow.err &
	await has_answered 5
	kill $!
	wait $! || :
	stop_broker
}

# measure_cost PARTITIONS SEGMENTS: checks the requests of one listing after a start, and sets `bytes` to what the workers read.
measure_cost() {
	local topics="t = $1"$'\n'$small_segments partition
	rm -rf data
	start_broker
	for ((partition = 0; partition < $1; partition++)); do
		seq -f %03000g "$2" | logbroker produce --batch-records 1 "t/$partition"
	done
	stop_broker
	[ "$(find data -name '*.log' | wc -l)" -ge $(($1 * $2)) ]
	start_broker
	save job t $(($2 / 2))
	bytes=$(count_bytes_read)
	logbroker topics --times --checkpoint job >out 2>report.err
	bytes=$(($(count_bytes_read) - bytes))
	await has_answered $((3 * $1))
	stop_broker
}

the_cost_follows_the_partitions_and_not_their_segments() {
	local bytes few
	measure_cost 4 20
	few=$bytes
	measure_cost 4 200
	[ "$bytes" -le $((2 * few)) ]
	measure_cost 40 20
	[ "$bytes" -le $((20 * few)) ]
}

# Serves the backup in place of data/.
restore_backup() {
	stop_broker
	rm -r data
	logbroker restore backup data >restore.err 2>&1
	start_broker
}

# The stop stores the earlier marks. While the monotonic clock is held, only the first flush after a start stores marks.
times_survive_backup_and_restore_except_the_last() {
	start_with_history
	stop_broker
	truncate -s 24 hold
	CLOCKHOLD_FILE=$PWD/hold start_broker
	printf '\1' 1<>hold
	write_on 8 t/1
	write_on 10 t/1
	logbroker backup backup >backup.err
	printf '\0' 1<>hold
	restore_backup
	ends_are '1 6 1 - 1 3 - -'
	[ "$(logbroker consume --times t/0 | cut -f 1 | in_days)" = '1 3 6' ]
	stop_broker
}

# Restores a new backup beside the running broker.
backup_has_the_times() (
	rm -rf copy
	mkdir copy
	logbroker backup copy/backup >backup.err
	cd copy || return
	logbroker restore backup data >restore.err 2>&1
	address='' supervisor='' start_broker
	logbroker topics --times | awk 'NR > 1 { print $7; print $8 }' | in_days >ends
	stop_broker
	[ "$(<ends)" = "$1" ]
)

a_running_broker_stores_its_times_for_a_later_backup() {
	start_with_history
	await backup_has_the_times '1 6 1 1 1 3 - -'
	stop_broker
}

check each_partition_shows_its_oldest_and_newest_time
check the_lag_is_the_age_of_the_first_unread_record
check a_position_beyond_the_end_has_no_lag
check a_clock_that_was_set_back_gives_a_lag_of_zero
check text_and_json_have_no_times_without_the_option
check an_overtaken_job_has_the_age_of_the_oldest_record
check an_undated_record_has_the_least_age_that_is_certain
check a_refusal_omits_only_its_times
check a_reader_says_why_it_gets_no_times
check a_closed_partition_omits_only_its_times
check a_silent_worker_costs_one_timeout
check a_replacement_after_a_slow_flush_loses_no_mark
check a_replacement_hands_over_the_marks_of_many_partitions
check a_reader_asks_for_the_times_of_all_partitions_at_once
check the_cost_follows_the_partitions_and_not_their_segments
check times_survive_backup_and_restore_except_the_last
check a_running_broker_stores_its_times_for_a_later_backup
finish
