#!/bin/bash
# skippable_gaps: how the tool and the gateway read a topic whose losses repair has accepted. tests/kit/gaps.sh has the topic.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/gaps.sh
. "$(dirname "$0")/../kit/gaps.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

all_gaps=0:7-7,0:40-59,0:100-104,1:3-3

copy_gaps() {
	[ -d "$scratch/repaired" ] || { make_gaps && mv whole "$scratch" && mv data "$scratch/repaired"; }
	cp -a "$scratch/repaired" data
}

# serve [VALUE_OF_THE_KEY]
serve() {
	[ -d data ] || copy_gaps
	topics=$'t = 2\n[topic t]\nskippable_gaps = '${1:-yes}$'\n[gateway]\nlisten = unix:'$PWD/gateway.sock start_broker
	await grep -q '^gateway:' broker.err
}

# get PATH [CURL_ARGUMENT...]: prints the body, and leaves the head in the file "head".
get() {
	curl -sSNm 120 --noproxy '*' --unix-socket gateway.sock -D head "${@:2}" "localhost/topics/t$1"
}

status() {
	awk 'NR == 1 { print $2 }' head
}

header() {
	sed -n "s/^$1: \(.*\)\r/\1/p" head
}

# refuses PATH STATUS TEXT
refuses() {
	get "$1" >refusal.err
	[ "$(status)" = "$2" ]
	grep -qF "$3" refusal.err
}

metric() {
	curl -sSm 120 --noproxy '*' --unix-socket control.sock localhost/metrics | grep -F "logbroker_$1 " | cut -d ' ' -f 2
}

has_lines() {
	[ "$(wc -l <"$2")" -ge "$1" ]
}

# The standard input has both partitions in any interleaving.
are_survivors() {
	sort -s -k 1.1,1.1 | cmp - <(print_survivors 0 1)
}

# ---- the tool ----

the_tool_gets_the_survivors_at_their_offsets() {
	serve
	logbroker consume --on-gap "$1" -o jsonl t 2>said.err >got
	sed -E 's/.*"partition":([0-9]+),"offset":([0-9]+),.*"[01]-([0-9]+)".*/\1 \2 \3/' got |
	    awk '$2 == $3 + 0 { printf "%d-%090d\n", $1, $2 }' | are_survivors
	sort said.err | grep -o 't/.*' | diff - <(printf '%s\n' 't/0: skipped 1 record; going on at offset 8' \
	    't/0: skipped 20 records; going on at offset 60' 't/0: skipped 5 records; going on at offset 105' \
	    't/1: skipped 1 record; going on at offset 4')
	[ "$(metric 'storage_errors_total{op="read"}')" = 0 ]
	[ "$(metric 'requests_total{api="gap",code="NONE"}')" = 4 ]
	[ "$(grep -c 'readers may skip them' broker.err)" = 4 ]
	has_status 1 grep -i warning.*lost broker.err
	logbroker status --check
	stop_broker
}

the_tool_stops_at_a_gap_and_names_the_next_offset() {
	serve
	has_status 8 logbroker consume --from 8 t/0 2>said.err >got
	print_records 0 8-39 | cmp - got
	grep -q 't/0 at offset 40: .*before offset 60; repair has accepted the loss' said.err
	grep -q -- '--on-gap earliest' said.err
	logbroker consume --on-gap earliest --from 45 --to 50 t/0 2>&1 | grep -q 'skipped 5 records; going on at offset 50'
	stop_broker
}

a_checkpoint_passes_the_gap_at_the_end() {
	serve
	logbroker consume --on-gap earliest --allow-pipe --checkpoint position t/0 2>said.err | cmp - <(print_survivors 0)
	print_records 0 105-106 | logbroker produce t/0
	logbroker consume --allow-pipe --checkpoint position t/0 | cmp - <(print_records 0 105-106)
	stop_broker
}

# The checkpoint's own last record is in the gap, so it cannot be compared.
a_checkpoint_inside_a_gap_goes_on() {
	copy_gaps
	mv data repaired
	cp -a "$scratch/whole" data
	serve
	logbroker consume --checkpoint position -n 50 t/0 &>/dev/null
	get '/records?limit=50&partitions=0' >/dev/null
	stop_broker
	rm -r data
	mv repaired data
	serve
	logbroker consume --on-gap earliest --allow-pipe --checkpoint position t/0 2>said.err | cmp - <(print_records 0 60-99)
	get "/records?on_gap=earliest&partitions=0&offset=$(header Stream-Next-Offset)" | cmp - <(print_records 0 60-79)
	[ "$(header Logbroker-Skipped-Offsets)" = 0:50-59 ]
	stop_broker
}

# ---- pages ----

# Reads until the answer is up to date. Notes the skips in the file "skipped". After a 410, it skips as a consumer does.
walk_pages() {
	local position=-1 pages=0
	while [ $((++pages)) -le 200 ]; do
		get "/records?offset=$position&$1" >page
		if [ "$(status)" = 410 ]; then
			grep -q "is lost in partition $(header Logbroker-Partition);" page
			get "$2&on_gap=earliest&offset=$position" >/dev/null
		else
			cat page
		fi
		header Logbroker-Skipped-Offsets | tr , '\n' >>skipped
		position=$(header Stream-Next-Offset)
		[[ $(header Stream-Up-To-Date) != true || $(status) = 410 ]] || return 0
	done
	return 1
}

# pages_give_the_survivors PARAMETERS [PATH_THAT_SKIPS]
pages_give_the_survivors() {
	serve
	walk_pages "$@" >got
	are_survivors <got
	[ "$(sort -t : -k 1,1 -k 2n skipped | paste -sd ,)" = $all_gaps ]
	stop_broker
}

a_page_skips_only_before_its_first_record() {
	serve
	get '/0?offset=5&on_gap=earliest&limit=10' | cmp - <(print_records 0 5-6)
	[ "$(header Stream-Next-Offset) $(header Logbroker-Skipped)" = '00000000000000000007 ' ]
	get '/0?offset=7&on_gap=earliest&limit=10' | cmp - <(print_records 0 8-17)
	[ "$(header Stream-Next-Offset) $(header Logbroker-Skipped)" = '00000000000000000018 1' ]
	get '/0?offset=102&on_gap=earliest&live=long-poll&timeout=3600' | cmp - /dev/null
	[ "$(header Stream-Next-Offset) $(header Logbroker-Skipped-Offsets)" = '00000000000000000105 0:102-104' ]
	stop_broker
}

a_read_without_records_skips_no_later_gap() {
	serve
	get '/offsets?offset=0:20,1:3&on_gap=earliest' | grep -qx 0:20,1:4
	[ "$(header Logbroker-Skipped-Offsets)" = 1:3-3 ]
	stop_broker
}

a_read_without_on_gap_gets_410_and_the_next_offset() {
	serve
	refuses '/0?offset=45' 410 'offset 45 is lost in partition 0; go on at offset 60; add on_gap=earliest'
	refuses '/records?offset=0:105,1:3' 410 'offset 3 is lost in partition 1; go on at offset 4'
	[ "$(header Logbroker-Partition)" = 1 ]
	refuses '/0?offset=8&until=now' 410 'offset 40 is lost in partition 0; the next record is at offset 60; add'
	refuses '/0?offset=100&live=sse' 410 'go on at offset 105'
	get '/offsets?offset=0:45,1:3' | grep -qx 0:45,1:3
	stop_broker
}

# The position ends before the gap at 40, but in a log with other records.
a_position_of_another_log_is_refused_before_the_gap() {
	local position path
	mkdir data
	serve
	seq -f x%091g 0 39 | logbroker produce t/0
	logbroker consume --checkpoint position t/0 &>/dev/null
	get '/records?until=now' >/dev/null
	position=$(header Stream-Next-Offset)
	stop_broker
	rm -r data
	serve
	for path in '/records?' '/records?limit=5&' '/records?limit=0&' '/records?until=now&' '/offsets?'; do
		refuses "${path}on_gap=earliest&offset=$position" 409 'another record at offset 39'
	done
	has_status 8 logbroker consume --on-gap earliest --checkpoint position t/0 >/dev/null 2>said.err
	grep -q 'not the log' said.err
	stop_broker
}

# The log grows between the refusal of the FETCH and the METADATA that should explain it.
an_offset_beyond_the_end_is_no_gap() {
	local gateway workers
	serve
	get '/1?offset=9' >/dev/null
	gateway=$(pgrep -P "$broker" loggateway)
	mapfile -t workers < <(pgrep -P "$broker" logworker)
	kill -STOP "${workers[@]}"
	get '/1?offset=11' -v >/dev/null 2>curl.err &
	await grep -qs '^> GET' curl.err
	await is_asleep "$gateway"
	kill -STOP "$gateway"
	kill -CONT "${workers[@]}"
	print_records 1 10-12 | logbroker produce t/1
	kill -CONT "$gateway"
	wait $!
	[ "$(metric 'requests_total{api="gap",code="NONE"}')" = 0 ]
	stop_broker
}

only_topics_with_the_key_are_asked_for_gaps() {
	serve no
	get '/records?offset=0:60,1:4&on_gap=earliest&limit=0' >/dev/null
	get '/1?offset=4&on_gap=earliest&until=now' | cmp - <(print_records 1 4-9)
	[ "$(metric 'requests_total{api="gap",code="NONE"}')" = 0 ]
	stop_broker
}

# ---- exports and event streams ----

an_export_counts_its_gaps_in_its_head() {
	serve
	get '/records?until=now&on_gap=earliest' | are_survivors
	[ "$(header Logbroker-Skipped) $(header Logbroker-Skipped-Offsets)" = "27 $all_gaps" ]
	get "/records?until=now&offset=$(header Stream-Next-Offset)" | cmp - /dev/null
	[ "$(status)" = 200 ]
	get '/0?until=now&on_gap=earliest&offset=45' | cmp - <(print_records 0 60-99)
	[ "$(header Logbroker-Skipped-Offsets)" = 0:45-59,0:100-104 ]
	stop_broker
}

an_export_ignores_the_gaps_after_its_end() {
	serve
	get '/records?until=2000-01-01T00:00:00Z' | cmp - /dev/null
	[ "$(status) $(header Logbroker-Skipped)" = '200 ' ]
	stop_broker
}

an_export_sorts_removed_and_lost_records() {
	serve
	logbroker trim --before 4 --apply t/1 >trim.err
	logbroker trim --before 20 --apply t/0 >>trim.err
	get '/records?until=now&on_gap=earliest&offset=0:2,1:0' | sort | cmp - <(print_records 0 20-39 60-99; print_records 1 4-9)
	[ "$(header Logbroker-Skipped) $(header Logbroker-Skipped-Offsets)" = '47 0:2-19,0:40-59,0:100-104,1:0-3' ]
	stop_broker
}

an_export_lists_sixteen_gaps_and_counts_all() {
	local offset
	copy_gaps
	for offset in {60..78..2}; do spoil_record 0 60 "$offset"; done
	for offset in {80..98..2}; do spoil_record 0 80 "$offset"; done
	accept_losses
	serve
	[ "$(get '/records?until=now&on_gap=earliest' | wc -l)" = 68 ]
	[ "$(header Logbroker-Skipped)" = 47 ]
	[[ $(header Logbroker-Skipped-Offsets) == 0:7-7,0:40-60,0:62-62,*,0:88-88,... ]]
	stop_broker
}

an_event_stream_reports_each_skip_and_follows() {
	serve
	get '/records?live=sse&on_gap=earliest' >events 2>curl.err &
	await grep -qs upToDate events
	sed -n 's/^data: \?\([01]-\)/\1/p' events | are_survivors
	[ "$(grep -oP '"skipped":\K[0-9]+' events | awk '{ sum += $1 } END { print sum }')" = 27 ]
	print_records 0 105-105 | logbroker produce t/0
	await grep -qF "$(print_records 0 105-105)" events
	stop_broker
}

# A gateway of its own outlives the broker. The records before the gap at 50,100 fill every buffer, so the export pauses.
begin_long_export() {
	serve
	print_records 0 105-50120 | logbroker produce -a forced t/0
	stop_broker
	spoil_record 0 105 50100
	accept_losses
	serve
	sed s/gateway.sock/alone.sock/ broker.ini >alone.ini
	loggateway -f alone.ini -b "$address" 2>alone.err &
	await grep -qs '^ready:' alone.err
	mkfifo pipe
	(trap - ERR; get '/0?until=now&on_gap=earliest' --unix-socket alone.sock) >pipe 2>curl.err &
	export_job=$!
	exec 4<pipe
	head -c 93 <&4 >got
	[ "$(header Logbroker-Skipped-Offsets)" = 0:7-7,0:40-59,0:100-104,0:50100-50100 ]
	stop_broker
}

an_export_outlasts_a_restart() {
	begin_long_export
	serve
	cat <&4 >>got
	wait "$export_job"
	cmp got <(print_survivors 0; print_records 0 105-50099 50101-50120)
	stop_broker
}

an_export_is_cut_at_a_gap_that_its_head_lacks() {
	begin_long_export
	spoil_record 0 105 50000
	accept_losses
	serve
	cat <&4 >>got
	has_status 18 wait "$export_job"
	cmp got <(print_survivors 0; print_records 0 105-49999)
	grep -q 'cut off by 410: offset 50000 is lost in partition 0; go on at offset 50001$' alone.err
	stop_broker
}

# ---- what is never skipped ----

# waits_at OFFSET: no reader passes it, also with on_gap.
waits_at() {
	local path
	rm -f said.err
	logbroker follow --on-gap earliest --from "$1" t/0 2>said.err >got &
	await grep -qs 'retrying.*logbroker verify' said.err
	for path in '/records?' '/records?limit=0&' '/offsets?'; do
		get "${path}on_gap=earliest&offset=0:$1,1:10" >/dev/null
		[ "$(header Logbroker-Closed-Partitions) $(header Logbroker-Skipped)" = '0 ' ]
	done
	refuses "/0?on_gap=earliest&until=now&offset=$1" 503 'partition 0 is closed'
	[ ! -s got ]
}

without_the_key_readers_wait_until_a_reload_sets_it() {
	serve no
	waits_at 40
	grep -q 'offsets 40 to 59 are lost.*skippable_gaps = yes' broker.err
	grep -q 'offsets 40 to 59 are lost.*skippable_gaps = yes' <(logbroker verify data)
	get '/0?live=sse&on_gap=earliest&offset=40' >events 2>curl.err &
	await grep -qs 'partition 0 is closed' events
	sed -i 's/^skippable_gaps = no/skippable_gaps = yes/' broker.ini
	logbroker reload >reload.err
	await has_lines 40 got
	print_records 0 60-99 | cmp - got
	await grep -q upToDate events
	sed -n 's/^data: \?\([01]-\)/\1/p' events | cmp - got
	stop_broker
}

# The segment before an accepted gap is lost too.
an_unaccepted_loss_is_not_skipped() {
	copy_gaps
	rm "$(name_segment 0 20)"
	serve
	waits_at 20
	waits_at 45
	stop_broker
}

# The worker opens a sealed segment at its first read.
a_read_error_is_not_skipped() {
	serve
	mv "$(name_segment 0 20)" segment
	mkdir "$(name_segment 0 20)"
	waits_at 30
	rmdir "$(name_segment 0 20)"
	mv segment "$(name_segment 0 20)"
	await has_lines 50 got
	print_records 0 30-39 60-99 | cmp - got
	stop_broker
}

a_closed_partition_is_not_skipped() {
	copy_gaps
	rm "$(name_segment 0 105)"
	serve
	waits_at 40
	stop_broker
}

check the_tool_gets_the_survivors_at_their_offsets earliest
check the_tool_gets_the_survivors_at_their_offsets latest
check the_tool_stops_at_a_gap_and_names_the_next_offset
check a_checkpoint_passes_the_gap_at_the_end
check a_checkpoint_inside_a_gap_goes_on
a_read_by_time_does_not_pass_a_lost_end() {
	copy_gaps
	touch -d +2hours "$(name_segment 0 105)"
	shift_clock $((3 * 3600))
	serve
	refuses "/0?since=@$((EPOCHSECONDS + 3600))" 410 'offset 100 is lost in partition 0'
	get '/0?since=now' | cmp - /dev/null
	stop_broker
}

check a_read_by_time_does_not_pass_a_lost_end
check pages_give_the_survivors on_gap=earliest
check pages_give_the_survivors 'on_gap=earliest&limit=7&live=long-poll'
check pages_give_the_survivors limit=9 '/offsets?partitions=0,1'
check pages_give_the_survivors live=long-poll '/records?limit=0'
check a_page_skips_only_before_its_first_record
check a_read_without_records_skips_no_later_gap
check a_read_without_on_gap_gets_410_and_the_next_offset
check a_position_of_another_log_is_refused_before_the_gap
check an_offset_beyond_the_end_is_no_gap
check only_topics_with_the_key_are_asked_for_gaps
check an_export_counts_its_gaps_in_its_head
check an_export_ignores_the_gaps_after_its_end
check an_export_sorts_removed_and_lost_records
check an_export_lists_sixteen_gaps_and_counts_all
check an_export_outlasts_a_restart
check an_export_is_cut_at_a_gap_that_its_head_lacks
check an_event_stream_reports_each_skip_and_follows
check without_the_key_readers_wait_until_a_reload_sets_it
check an_unaccepted_loss_is_not_skipped
check a_read_error_is_not_skipped
check a_closed_partition_is_not_skipped
finish
