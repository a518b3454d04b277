#!/bin/bash
# The lag of HTTP readers: logbroker topics --checkpoint with their positions, and logbroker clients with their names.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for awk
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

day=86400
manual=$(realpath "$(dirname "$0")/../../man/logbroker-consumers.7")

# start_with TOPICS
start_with() {
	topics="$1"$'\n[gateway]\nlisten = unix:'$PWD/gateway.sock start_broker
}

# get TOPIC QUERY [CURL_OPTION...]
get() {
	curl -sS --fail --noproxy '*' --unix-socket gateway.sock "${@:3}" "http://localhost/topics/$1/records?framing=jsonl&$2"
}

# save FILE TOPIC QUERY: stores the position after one read, as a follower does.
save() {
	get "$2" "$3" -o /dev/null -D - | tr -d '\r' | sed -n 's/^Stream-Next-Offset: //p' >"$1"
}

# write COUNT PARTITION...
write() {
	local partition
	for partition in "${@:2}"; do
		seq "$1" | logbroker produce -a forced "$partition"
	done
}

# lags_are 'POSITION+LAG ...' FILE TOPIC: checks each partition that the follower reads, in each form of the report.
lags_are() {
	local report=(logbroker topics --checkpoint "${@:2}")
	[ "$("${report[@]}" 2>report.err | awk 'NR > 1 && $7 != "-" { print $7 "+" $8 }' | xargs)" = "$1" ]
	[ "$("${report[@]}" -o json 2>report.err | sed -n 's/.*"position":\([0-9]*\),"lag":\([0-9]*\).*/\1+\2/p' | xargs)" = "$1" ]
	[ "$("${report[@]}" -o prometheus 2>report.err |
	    awk '/^[a-z_]*point_offset/ { at[n++] = $2 } /^[a-z_]*lag_records/ { print at[i++] "+" $2 }' | xargs)" = "$1" ]
}

# fails_with STATUS MESSAGE ARGUMENT...: the tool prints nothing else.
fails_with() {
	local status=0
	logbroker "${@:3}" >out 2>report.err || status=$?
	[ $status -eq "$1" ]
	[ ! -s out ]
	grep -qF -e "$2" report.err
}

# reports_only 'PARTITION ...' MESSAGE FILE TOPIC: the metrics have these partitions, and are marked as incomplete.
reports_only() {
	local status=0
	logbroker topics -o prometheus --checkpoint "${@:3}" >out 2>report.err || status=$?
	[ $status -eq 3 ]
	grep -qF -e "$2" report.err
	[ "$(sed -n 's/.*partition="\([0-9]*\)".*/\1/p' out | sort -u | xargs)" = "$1" ]
	[ "$(sed -n '/partition=/p' out | wc -l)" -eq $((4 * $(wc -w <<<"$1"))) ]
	grep -qxF "logbroker_checkpoint_report_incomplete{checkpoint=\"$3\",topic=\"$4\"} 1" out
}

a_position_has_its_lag_in_records_and_seconds() {
	shift_clock 0
	start_with 't = 2'
	write 3 t/0
	save pos t offset=-1
	write 2 t/0
	shift_clock $((2 * day + day / 2))
	lags_are '3+2 0+0' pos t
	[ ! -s report.err ]
	[ "$(logbroker topics --times --checkpoint pos t | awk -v day=$day 'NR > 1 { print int($11 / day) }' | xargs)" = '2 0' ]
	logbroker topics -o prometheus --checkpoint pos t >metrics
	grep -qE '^logbroker_checkpoint_lag_seconds\{checkpoint="pos",topic="t",partition="0"\} 2[0-9]{5}$' metrics
	stop_broker
}

each_of_several_files_finds_its_topic() {
	start_with $'t = 1\nu = 1'
	write 1 t/0 u/0
	save of-t t offset=-1
	write 2 t/0 u/0
	save of-u u offset=-1
	logbroker consume -n 2 --checkpoint job t >/dev/null
	logbroker topics --checkpoint of-u --checkpoint job --checkpoint of-t t u >table
	[ "$(awk 'NR > 1 { print $1, $8, $9 }' table | xargs)" = 't 1 job t 2 of-t u 0 of-u' ]
	fails_with 2 'of-t holds an HTTP position, which does not name its topic' topics --checkpoint job --checkpoint of-t
	fails_with 2 'of-t: not an HTTP position of u;' topics --checkpoint of-t u
	stop_broker
}

a_partition_without_a_place_counts_unless_a_list_excludes_it() {
	start_with 't = 3'
	write 2 t/0 t/1 t/2
	save pos t partitions=0,2
	lags_are '2+0 0+2 2+0' pos t
	grep -q 'no position for t/1.*write that list to pos.partitions' report.err
	echo 0,2 >pos.partitions
	lags_are '2+0 2+0' pos t
	echo 1,2 >pos.partitions
	lags_are '0+2 2+0' pos t
	echo 2,3 >pos.partitions
	reports_only 2 'correct its .partitions file' pos t
	stop_broker
}

removed_records_count_as_lag() {
	start_with $'t = 1\n[log]\nsegment_bytes = 4KiB\nretention_bytes = 4KiB\nretention_check_interval = 20ms'
	save pos t offset=-1
	for _ in 1 2 3 4; do
		printf '%03000d\n' 0 | logbroker produce -a forced t
	done
	await eval "logbroker topics -o json --checkpoint pos t 2>report.err | grep -q '\"gone\":'"
	lags_are 0+4 pos t
	grep -q 'gone from the log.* on_gap=earliest' report.err
	stop_broker
}

a_position_of_another_log_is_marked_as_incomplete() {
	start_with $'t = 1\nu = 2'
	write 2 t/0
	save of-t t offset=-1
	save of-u u offset=-1
	logbroker consume --checkpoint job t >out 2>report.err
	stop_broker
	rm -r data
	start_with $'t = 1\nu = 1'
	reports_only '' 'position 2 is beyond the log end 0' of-t t
	grep -qF 'after a restore, see "Rewind consumers" in logbroker-consumers(7)' report.err
	reports_only 0 'u/1, which does not exist' of-u u
	if logbroker consume --checkpoint job t >out 2>report.err; then false; fi
	grep -q '^logbroker: job does not fit this log: .*; after a restore, see "Rewind consumers"' report.err
	stop_broker
}

# Each row is the query of a follower that begins while the partition is closed, and its position and lag afterwards.
late_starts='offset=-1 0+7
offset=now 4+3
last=1 3+4
last=9 0+7
since=24h 2+5'

a_place_without_an_offset_is_where_the_gateway_starts() {
	local query expected
	shift_clock $((-2 * day))
	start_with 't = 2'
	write 2 t/1
	shift_clock -$day
	write 2 t/1
	stop_broker
	mv data/t-1 aside
	touch data/t-1
	shift_clock $((-day / 2))
	start_with 't = 2'
	while read -r query _; do
		save "$query" t "$query&limit=1000"	# a page, because a partition is closed
	done <<<"$late_starts"
	reports_only 0 'partition 1 is closed' offset=now t
	stop_broker
	rm data/t-1
	mv aside data/t-1
	shift_clock $day
	start_with 't = 2'
	write 3 t/1
	while read -r query expected; do
		lags_are "0+0 $expected" "$query" t
		[ "$(get t "offset=$(<"$query")" | wc -l)" -eq "${expected#*+}" ]
	done <<<"$late_starts"
	close_running_partition t-1
	reports_only 0 STORAGE_FAILURE offset=now t
	lags_are '0+0 0+7' offset=-1 t
	stop_broker
}

# Runs the manual's cron line in this directory.
run_cron_line() {
	sed -n '/^LAG=.*events/,/^\.Ed/p' "$manual" | sed '$d; s/^\*.* job //; s|/srv/job/pos events|events t|' |
	    OUT=lag.prom sh 2>report.err
}

the_cron_line_publishes_the_partitions_that_have_opened() {
	start_with 't = 3'
	write 2 t/0 t/1 t/2
	logbroker consume --checkpoint events t >out
	logbroker consume --checkpoint even -p 0,2 t >out
	stop_broker
	mv data/t-1 aside
	touch data/t-1
	start_with 't = 3'
	reports_only '0 2' 'partition 1 is closed' events t
	has_status 3 logbroker topics -o prometheus --checkpoint even >out 2>report.err
	[ "$(grep -c '^logbroker.*\(lag_records\|incomplete\)' out)" -eq 2 ]
	run_cron_line
	[ "$(grep -c '^logbroker.*lag_records' lag.prom)" -eq 2 ]
	cp lag.prom before
	stop_broker
	run_cron_line || :
	cmp lag.prom before
}

# The position of 128 partitions is several times as long as a line of a checkpoint.
white_space_is_ignored_and_any_other_change_is_refused() {
	local position form
	start_with 't = 128'
	seq 128 | logbroker produce t
	save pos t offset=-1
	position=$(<pos)
	[ ${#position} -gt 1000 ]
	logbroker topics --checkpoint pos t >expected
	for form in '%s' '%s\r\n' '\xef\xbb\xbf%s\r' '\n \t%s \n\n'; do
		# shellcheck disable=SC2059 # the form is a format
		logbroker topics --checkpoint <(printf "$form" "$position") t | cmp - expected
	done
	for form in "${position:0:10}" "${position:0:500}" "${position%?}" "${position:0:99}.${position:100}" \
	    "$position"$'\n'"$position" "$position$(printf %09000d 0)"; do
		echo "$form" >bad
		fails_with 2 'bad: not an HTTP position of t;' topics --checkpoint bad t
	done
	stop_broker
}

the_consumers_leave_a_position_alone() {
	local verb
	start_with 't = 1'
	write 1 t/0
	save pos t offset=-1
	cp pos before
	for verb in consume follow tail; do
		fails_with 2 'pos holds an HTTP position' "$verb" --checkpoint pos t
		cmp pos before
		[ "$(echo pos*)" = pos ]
	done
	stop_broker
}

a_plain_position_has_its_lag() {
	local form
	start_with $'t = 3\nwide = 128'
	write 3 t/0 t/1 t/2
	for form in '%s' '%s\r\n' '\xef\xbb\xbf%s\r' '\n \t%s \n\n'; do
		# shellcheck disable=SC2059 # the form is a format
		printf "$form" 2:3,1:2:1:9f3c21aa >pos
		lags_are '0+3 2+1 3+0' pos t
	done
	echo "0:@0,1:@24h,2:@$((EPOCHSECONDS + day))000" >pos
	lags_are '0+3 0+3 3+0' pos t
	seq -s , -f '%g:@2020-01-01 10:00' 0 127 >pos
	lags_are "$(seq 128 | sed 's/.*/0+0/' | xargs)" pos wide
	fails_with 2 'pos: a plain position fits any topic' topics --checkpoint pos t wide
	fails_with 2 'pos holds an HTTP position' consume --checkpoint pos t
	for form in 0:1,1:1,2:1,3:1 0:1,1:1,2:1,3:@0; do
		echo $form >pos
		reports_only '0 1 2' 't/3, which does not exist' pos t
	done
	stop_broker
}

a_wrong_place_is_named() {
	local text message
	start_with 't = 2'
	while read -r text message; do
		printf '%b\n' "$text" >pos
		fails_with 2 "pos: $message" topics --checkpoint pos t
	done <<-'END'
		0:1,1:x place 2 of the position, '1:x'
		x:1,1:1 place 1 of the position, 'x:1'
		0:1,0:2 place 2 of the position, '0:2'
		0:@soon place 1 of the position, '0:@soon'
		0:1\n7 place 1 of the position, '0:1 7'
		2000000000:1 no topic has a partition 2000000000
	END
	stop_broker
}

# Partition 3 has a file from an unfinished attempt, which the file "topic" does not count yet.
a_consumers_directory_has_the_lag_of_all_partitions() {
	start_with $'t = 5\nu = 1'
	write 5 t/0 t/1 t/2 t/3 t/4
	mkdir job
	echo 't 3' >job/topic
	printf '%-63s\n' '4:1:9f3c21aa 5be01c77' >job/0
	printf '\xef\xbb\xbf 2\r\n' >job/1
	echo @9769868300123 >job/2
	echo 5 >job/3
	lags_are '4+1 2+3 5+0 0+5 0+5' job
	rm job/1
	echo @0 >job/2
	lags_are '4+1 0+5 0+5 0+5 0+5' job/ t
	grep -q 'no position for t/1' report.err
	fails_with 2 'of the topic t' topics --checkpoint job u
	echo 6 >job/1
	reports_only '0 2 3 4' 'beyond the log end' job t
	for text in '' x -1 1,2:3 1:2 @5m; do
		echo "$text" >job/1
		fails_with 2 'job/1 has no offset' topics --checkpoint job
	done
	echo 12 | iconv -t UTF-16LE >job/1
	fails_with 2 'job/1: the file is in UTF-16' topics --checkpoint job
	echo t >job/topic
	fails_with 2 'job/topic is damaged' topics --checkpoint job
	rm job/topic
	fails_with 2 'job/topic: the file is missing' topics --checkpoint job
	stop_broker
}

# The rule LogbrokerJobLate compares this metric with 25 hours.
the_cron_line_reports_a_late_follower_or_consumer() {
	shift_clock 0
	start_with 't = 1'
	write 2 t/0
	save pos t limit=1
	mkdir job
	echo 't 1' >job/topic
	printf 1 >job/0
	shift_clock $((2 * day))
	for name in pos job; do
		ln -sfn $name events
		rm -f lag.prom
		run_cron_line
		awk '/^logbroker_checkpoint_lag_seconds/ && $2 > 25 * 3600' lag.prom | grep -q .
	done
	stop_broker
}

# readers_are 'NAME/PARTITION+LAG ...': checks the table and the JSON of logbroker clients.
readers_are() {
	[ "$(logbroker clients | awk '$3 == "read" { print ($(NF - 1) == "reader" ? $NF : "null") "/" $2 "+" $5 }' |
	    sort | xargs)" = "$1" ] &&
	    [ "$(logbroker clients -o jsonl | sed -n 's|.*"partition":\([0-9]*\).*"lag":\([0-9]\+\).*"reader":\(.*\)}|\3/\1+\2|p' |
	    xargs -n 1 | sort | xargs)" = "$1" ]
}

lag_metrics_are() {
	[ "$(curl -sS --noproxy '*' --unix-socket control.sock http://localhost/metrics |
	    awk '/^logbroker.*reader.*lag/ { print $2 }' | xargs)" = "$1" ]
}

a_job_that_crashes_on_its_first_batch_shows_its_lag() {
	start_with 't = 2'
	write 3 t/0 t/1
	for limit in 1 100; do
		save pos t "reader=job&limit=$limit"
		await readers_are 'job/0+3 job/1+3'
		await lag_metrics_are '3 3'
	done
	get t "reader=other&limit=100&offset=$(<pos)"
	await readers_are 'job/0+3 job/1+3 other/0+0 other/1+0'
	get t "reader=job&limit=100&offset=$(<pos)"
	await readers_are 'job/0+0 job/1+0 other/0+0 other/1+0'
	await lag_metrics_are '0 0'
	stop_broker
}

one_connection_carries_several_names() {
	start_with 't = 1'
	write 9 t/0
	get t 'limit=1&offset=0:{1&reader=a,5&reader=b,8,2&reader=a}' -o 'out#1' -w '%{num_connects}' >connects
	[ "$(<connects)" = 1000 ]
	await readers_are 'a/0+7 b/0+4 null/0+1'
	stop_broker
}

# The rule LogbrokerJobLate compares this metric with 25 hours.
a_job_stays_late_when_its_unread_records_are_gone() {
	local name
	start_with 't = 2'
	write 1 t/0 t/1
	logbroker consume --checkpoint tool t >out 2>&1
	save opaque t offset=-1
	echo 0:1,1:1 >plain
	mkdir job
	echo 't 2' >job/topic
	echo 1 | tee job/0 >job/1
	touch -d '2 days ago' tool opaque plain job/[01]
	write 2 t/0
	logbroker trim t --all --apply >out
	for _ in 'all are gone' 'a new record follows the gap'; do
		for name in tool opaque plain job; do
			[ "$(logbroker topics --times --checkpoint $name t 2>report.err |
			    awk 'NR > 1 { print int($11 / 3600) }' | xargs)" = '48 0' ]
			ln -sfn $name events
			rm -f lag.prom
			run_cron_line
			[ "$(awk '/^logbroker_checkpoint_lag_seconds/ { print ($2 > 25 * 3600) }' lag.prom | xargs)" = '1 0' ]
		done
		write 1 t/0
	done
	stop_broker
}

a_list_of_partitions_may_come_from_an_editor() {
	local form
	start_with 't = 3'
	echo 0:0,2:0 >pos
	for form in '\xef\xbb\xbf0,2' '\xef\xbb\xbf0,2\r\n' '\n 0,2 \r\n\r\n'; do
		printf %b "$form" >pos.partitions
		lags_are '0+0 0+0' pos t
	done
	for form in UTF-16 UTF-16LE; do
		echo 0,2 | iconv -t $form >pos.partitions
		fails_with 2 'pos.partitions: the file is in UTF-16' topics --checkpoint pos t
	done
	stop_broker
}

overtaken_are() {
	[ "$(curl -sS --noproxy '*' --unix-socket control.sock http://localhost/metrics |
	    awk '/^logbroker.*reads_overtaken_total/ { print $2 }' | xargs)" = "$1" ]
}

# ask ROUTE?QUERY [CURL_OPTION...]
ask() {
	curl -sS --noproxy '*' --unix-socket gateway.sock -o out "${@:2}" "http://localhost/topics/t/$1"
}

a_skip_counts_once() {
	start_with 't = 2'
	write 9 t/0 t/1
	logbroker trim t --all --apply >out
	ask 'offsets?offset=0:1,1:1' --head
	ask 'records?offset=0:1,1:1&on_gap=earliest' --head
	ask 'records?offset=-1&on_gap=earliest'
	for _ in first repeated; do
		ask 'records?offset=0:2,1:9&on_gap=earliest&reader=a'
		ask 'records?offset=0:2,1:9&on_gap=earliest&reader=b&limit=5'
		ask 'offsets?offset=0:3,1:3&on_gap=earliest'
	done
	await overtaken_are '3 1'
	ask 'records?offset=0:4,1:9&reader=c'
	ask 'offsets?offset=0:4,1:4&on_gap=earliest'
	await overtaken_are '4 2'
	ask 'records?offset=0:5,1:9&reader=d'
	ask 'records?offset=0:5,1:5&reader=d&on_gap=earliest'
	await overtaken_are '5 3'
	for _ in first repeated; do
		ask 'offsets?offset=0:9,1:6'
	done
	ask 'offsets?offset=0:9,1:6&on_gap=earliest'
	await overtaken_are '5 4'
	stop_broker
}

a_restarted_jobs_gap_counts_once() {
	start_with 't = 2'
	write 1 t/0 t/1
	logbroker consume --checkpoint job t >out 2>&1
	write 3 t/0
	logbroker trim t --all --apply >out
	sleep 1.1	# For a second, a new reader may still ask for the former log start.
	logbroker consume --checkpoint job t >out 2>report.err && false
	grep -q 'records are gone' report.err
	await overtaken_are '1 0'
	for _ in first second; do
		logbroker consume --checkpoint job --on-gap earliest t >out 2>&1
	done
	await overtaken_are '2 0'
	stop_broker
}

a_skip_names_its_offsets() {
	local route
	start_with 't = 17'
	write 3 t/{0..16}
	logbroker trim t --all --apply >out
	for route in records offsets; do
		ask "$route?on_gap=earliest&partitions=0,1,2&offset=2:0,0:1,1:3" -D headers
		grep -qx $'Logbroker-Skipped-Offsets: 0:1-2,2:0-2\r' headers
		ask "$route?on_gap=earliest&offset=$(seq -s , -f %g:2 0 16)" -D headers
		grep -qxF "Logbroker-Skipped-Offsets: $(seq -s , -f %g:2-2 0 15),..."$'\r' headers
	done
	stop_broker
}

a_new_checkpoint_is_reported_once() {
	local new
	new="$(pwd -P)/job is a new checkpoint, so this run"
	start_with 't = 2'
	logbroker consume --checkpoint early t >out 2>report.err
	write 3 t/0 t/1
	logbroker consume --checkpoint early t >out 2>>report.err
	logbroker consume --checkpoint chosen --from earliest t >out 2>>report.err
	[ ! -s report.err ]
	for _ in first second; do
		logbroker consume --checkpoint job t
	done >out 2>report.err
	[ "$(wc -l <out) $(wc -l <report.err)" = '6 1' ]
	grep -qF "$new starts before the 6 records of t;" report.err
	rm job
	logbroker consume --checkpoint job --since 1h t >out 2>report.err
	grep -qF "$new starts at --since among the 6 records of t;" report.err
	rm job
	logbroker follow --from latest --checkpoint job t/1 >out 2>report.err &
	await grep -qF "$new leaves out the 3 records of t;" report.err
	kill $!
	wait $!
	stop_broker
}

a_failed_command_names_the_seek_that_skips_its_records() {
	start_with 't = 2'
	write 3 t/1
	fails_with 10 't/1: the command of --exec-batch exited with status 1; offsets 0 to 2' \
	    consume --checkpoint job --exec-batch false t
	sh -c "$(sed -n 's/.*to skip them all, run //p' report.err) --apply" >out 2>seek.err
	echo next | logbroker produce -a forced t/1
	[ "$(logbroker consume --checkpoint job --exec-batch cat t)" = next ]
	stop_broker
}

check a_job_stays_late_when_its_unread_records_are_gone
check a_list_of_partitions_may_come_from_an_editor
check a_skip_counts_once
check a_restarted_jobs_gap_counts_once
check a_skip_names_its_offsets
check a_new_checkpoint_is_reported_once
check a_failed_command_names_the_seek_that_skips_its_records
check a_plain_position_has_its_lag
check a_consumers_directory_has_the_lag_of_all_partitions
check the_cron_line_reports_a_late_follower_or_consumer
check a_wrong_place_is_named
check a_job_that_crashes_on_its_first_batch_shows_its_lag
check one_connection_carries_several_names
check a_position_has_its_lag_in_records_and_seconds
check each_of_several_files_finds_its_topic
check a_partition_without_a_place_counts_unless_a_list_excludes_it
check removed_records_count_as_lag
check a_position_of_another_log_is_marked_as_incomplete
check a_place_without_an_offset_is_where_the_gateway_starts
check the_cron_line_publishes_the_partitions_that_have_opened
check white_space_is_ignored_and_any_other_change_is_refused
check the_consumers_leave_a_position_alone
finish
