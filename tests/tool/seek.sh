#!/bin/bash
# logbroker seek on each kind of file: what it shows, refuses and writes. tests/libraries has the readers of those files.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for awk
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../kit/wallclock.sh"

topics=$'t = 2\nu = 2'
kinds=(job/checkpoint job/follower job/directory)

# Starts a broker with the records 1 to 9 in both partitions of t. Each kind of reader has read all, and has no fingerprints.
begin() {
	start_broker
	seq 9 | logbroker produce t/0
	seq 9 | logbroker produce t/1
	mkdir -p job/directory
	printf 'logbroker checkpoint 1\ntopic t\npartition 0 9\npartition 1 9\nend\n' >job/checkpoint
	echo 0:9,1:9 >job/follower
	touch job/follower.lock
	echo t 2 >job/directory/topic
	echo 9 | tee job/directory/0 >job/directory/1
}

seek() {
	logbroker seek --checkpoint "$@" >out 2>seek.err
}

# shows 'ROW ...': the table of the last seek.
shows() {
	[ "$(tail -n +2 out | xargs)" = "$1" ]
}

offsets_of() {
	logbroker topics --checkpoint "$1" t 2>topics.err | awk 'NR > 1 { print $7 }' | xargs
}

list_files() {
	find job -printf '%p %i %C@\n' -type f -exec cksum {} + | sort
}

# leaves_files STATUS MESSAGE PATH ARGUMENT...
leaves_files() {
	local before
	before=$(list_files)
	has_status "$1" seek "${@:3}"
	grep -qF -e "$2" seek.err
	[ "$(list_files)" = "$before" ]
}

# Replaces the log with one that has other records from offset 4 of t/0 on, as after a restore.
replace_log() {
	stop_broker
	rm -r data
	start_broker
	{ seq 4; seq 9; } | logbroker produce t/0
	seq 9 | logbroker produce t/1
}

a_preview_counts_records_and_writes_nothing() {
	begin
	for path in "${kinds[@]}"; do
		seek "$path" t --to 0:3,1:7 --apply
		leaves_files 0 'to move 2 partitions, stop the reader and add --apply' "$path" t --to 0:5,1:2
		shows '0 3 5 0 2 1 7 2 5 0'
		leaves_files 0 'to move 1 partition,' "$path" t --at-most 0:5,1:2
		shows '0 3 3 0 0 1 7 2 5 0'
		leaves_files 0 'nothing to move' "$path" t --to 0:3 --apply
	done
	seek job/follower t --to end -o json
	[ "$(tr -d '\n' <out)" = \
	    '[{"partition":0,"old":3,"new":9,"repeated":0,"skipped":6},{"partition":1,"old":7,"new":9,"repeated":0,"skipped":2}]' ]
	seek job/follower t/1 --since 1h -o jsonl
	[ "$(cat out)" = '{"partition":1,"old":7,"new":0,"repeated":7,"skipped":0}' ]
	stop_broker
}

a_mistake_changes_nothing() {
	local status message words
	begin
	for path in "${kinds[@]}"; do
		while IFS='|' read -r status message words; do
			# shellcheck disable=SC2086 # several words
			leaves_files "$status" "$message" "$path" $words --apply
		done <<-'END'
			2|exactly one of|t
			2|exactly one of|t --to end --since 1h
			2|--since '2026-31-01'|t --since 2026-31-01
			2|in the future|t --since +1h
			2|an offset needs one partition|t --to 3
			2|'1:x' is wrong|t --to 0:1,1:x
			2|'' is wrong|t --to 0:1,
			2|'0:@5' is wrong|t --to 0:@5
			2|lists partition 0 twice|t --to 0:1,0:2
			8|lists t/2, which does not exist|t --to 0:1,2:1
			8|t/2 does not exist|t/2 --to earliest
			2|has no position for t/2|t/2 --since 1h
			2|does not list t/1|t/1 --to 0:1
			2|would skip the records written since|t --at-most end
			8|offset 10 is outside the log; choose one from 0 to 9|t --to 0:1,1:10
			8|offset 10 is outside the log|t --at-most 0:1,1:10
			8|lists t/2, which does not exist|t --at-most 0:1,1:1,2:1
			8|fingerprint is from another log|t --to 0:1:1:00000000
			4|nonexistent|t --to earliest -b unix:./nonexistent
		END
	done
	leaves_files 2 'No such file' job/missing t --to earliest --apply
	leaves_files 2 'belongs to the topic t, not to u' job/checkpoint u --to earliest --apply
	leaves_files 2 'belongs to the topic t, not to u' job/directory u --to earliest --apply
	leaves_files 2 'give its directory' job/directory/0 t --to earliest --apply
	leaves_files 2 'is a lock' job/follower.lock t --to earliest --apply
	has_status 1 logbroker seek --checkpoint job/follower t --to earliest --apply >/dev/full 2>seek.err
	[ "$(cat job/follower)" = 0:9,1:9 ]
	stop_broker
}

a_note_of_since_stays_and_is_no_position() {
	local note notes=(job/{checkpoint.,follower.,directory/}since)
	begin
	echo @1767830400.000 | tee "${notes[@]}" >out
	for path in "${kinds[@]}"; do
		seek "$path" t --to earliest --apply
		[ "$(offsets_of "$path")" = '0 0' ]
	done
	for note in "${notes[@]}"; do
		[ "$(<"$note")" = @1767830400.000 ]
		leaves_files 2 'only notes when a reader began' "$note" t --to earliest --apply
		has_status 2 logbroker topics --checkpoint "$note" t >out 2>topics.err
		grep -q 'only notes when a reader began' topics.err
	done
	leaves_files 2 usage job/follower* t --to end --apply
	stop_broker
}

the_printed_command_undoes_the_move() {
	local path="job/it's \$(touch ran)"
	begin
	mv job/checkpoint "$path"
	seek "$path" t/1 --to 2 --apply
	[ "$(offsets_of "$path")" = '9 2' ]
	LOGBROKER_ADDR=unix:./nonexistent sh -c "$(sed -n 's/^logbroker: to undo: //p' seek.err)" >out 2>undo.err
	[ "$(offsets_of "$path")" = '9 9' ]
	[ ! -e ran ]
	echo 0:0,1:0 >job/follower
	seek job/follower t --to end --apply
	grep -q 'to undo: .* --to 0:0,1:0 --apply$' seek.err
	stop_broker
}

removed_records_are_neither_a_target_nor_skipped() {
	begin
	seek job/directory t/0 --to 2 --apply
	logbroker trim t/0 --all --apply >out
	echo 10 | logbroker produce t/0
	leaves_files 8 'choose one from 9 to 10' job/directory t/0 --to 8 --apply
	leaves_files 0 'nothing to move' job/directory t/0 --since 1h --apply
	seek job/directory t/0 --to earliest --apply
	shows '0 2 9 0 0'
	has_status 1 grep 'to undo' seek.err
	[ "$(xargs <job/directory/0)" = 9 ]
	echo 0:2,1:3 >job/follower
	seek job/follower t --to end --apply
	grep -q 'to undo: .* --to 0:9,1:3 --apply$' seek.err
	stop_broker
}

only_moved_partitions_get_a_fingerprint() {
	begin
	printf '%05000d\n' 0 | logbroker produce t/0
	for path in "${kinds[@]}"; do
		seek "$path" t --to end --apply
	done
	grep -qxE '0:10:5000:[0-9a-f]{8},1:9' job/follower
	[ "0:$(xargs <job/directory/0),1:$(cat job/directory/1)" = "$(cat job/follower)" ]
	[ "$(cut -d ' ' -f 1-3 job/checkpoint.fingerprints)" = '0 9 5000' ]
	[ ! -e job/follower.fingerprints ]
	stop_broker
}

a_damaged_record_gives_no_fingerprint() {
	begin
	seek job/directory t/0 --to 2 --apply
	printf x | dd of=data/t-0/00000000000000000000.log bs=1 seek=17 conv=notrunc status=none
	seek job/follower t/0 --to 2 --apply
	[ "$(cat job/follower)" = 0:2,1:9 ]
	seek job/directory t/0 --to 2 --apply
	[ "$(xargs <job/directory/0)" = 2 ]
	stop_broker
}

# The records 1 to 9 are three hours old, and fill a segment of t/0. It has three more from now.
begin_with_old_records() {
	shift_clock $((-3 * 3600))
	topics+=$'\n[log]\nsegment_bytes = 1KiB'
	begin
	stop_broker
	shift_clock 0
	start_broker
	seq -f %0990g 3 | logbroker produce --batch-records 1 t/0
}

to_moves_forward_and_back_to_a_time() {
	local when
	begin_with_old_records
	for path in "${kinds[@]}"; do
		seek "$path" t --to 0:2,01:05 --apply
		leaves_files 0 'give --to a date with a time' "$path" t --since 1h
		for when in "$(date -d -1hour '+%F %R')" "$(date -ud -1hour +%FT%TZ)" "$(date -d -1hour +@%s)"; do
			seek "$path" t --to "$when"
			shows '0 2 9 0 7 1 5 9 0 4'
		done
		seek "$path" t/0 --to "$when" --apply
		[ "$(offsets_of "$path")" = '9 5' ]
		seek "$path" t --to @0 --apply
		[ "$(offsets_of "$path")" = '0 0' ]
	done
	leaves_files 2 'in the future' job/follower t --to "$(date -d +1hour +@%s)" --apply
	leaves_files 2 "--to '2026-31-01T10:00': must be a date with a time" job/follower t --to 2026-31-01T10:00 --apply
	leaves_files 2 'a date with a time' job/follower t --to 2026-01-31 --apply
	leaves_files 2 'takes the position' job/follower t --at-most "$when" --apply
}

a_position_that_looks_like_a_time_is_explained() {
	begin
	leaves_files 0 '--to 01:05 means partition 1, offset 5; a time needs its date' job/follower t --to 01:05
	leaves_files 8 '--to 14:05 means partition 14, offset 5; a time needs its date' job/follower t --to 14:05
	leaves_files 8 '--to 1:30 means partition 1, offset 30;' job/follower t --to 1:30 --apply
	for position in 1:5 1:60 24:05 0:05,1:05; do
		seek job/follower t --to $position || :
		has_status 1 grep 'needs its date' seek.err
	done
	seek job/follower t --to 01:05 --apply
	grep -q 'means partition 1' seek.err
	[ "$(offsets_of job/follower)" = '9 5' ]
	stop_broker
}

to_adds_the_partitions_that_a_position_lacks() {
	topics='t = 5' begin
	seq 5 | logbroker produce t/3
	logbroker trim t/3 --all --apply >out
	seq 2 | logbroker produce t/3
	seq 4 | logbroker produce t/4
	chown 12345:54321 job/directory/topic 2>/dev/null || :
	chmod 640 job/directory/topic
	for path in "${kinds[@]}"; do
		leaves_files 0 'nothing to move' "$path" t --at-most 0:9,1:9,2:0,3:7,4:4 --apply
		leaves_files 0 'to move 1 partition,' "$path" t/3 --to earliest
		seek "$path" t/3 --to earliest --apply
		shows '3 5 5 0 0'
		seek "$path" t/3 --to 6 --apply
		shows '3 5 6 0 1'
		seek "$path" t --to end --apply
		[ "$(offsets_of "$path")" = '9 9 0 7 4' ]
		[ ! -s topics.err ]
	done
	[ "$(cat job/directory/topic)" = 't 5' ]
	[ "$(stat -c '%u %g %a' job/directory/{topic,2,3,4} | uniq | sed 's/.* //')" = 640 ]
	grep -qxE '0:9,1:9,2:0,3:7:1:[0-9a-f]{8},4:4:1:[0-9a-f]{8}' job/follower
	stop_broker
}

a_directory_gains_no_file_while_a_consumer_adds_some() {
	topics='t = 3' begin
	exec 4>job/directory/lock
	flock 4
	leaves_files 9 'stop it' job/directory t --to earliest --apply
	stop_broker
}

a_follower_of_a_wide_topic_gains_only_named_partitions() {
	topics='t = 130' begin
	leaves_files 0 'nothing to move' job/follower t --to end --apply
	leaves_files 2 'at most 128 partitions' job/follower t --to "$(seq -s , -f %g:0 2 129)" --apply
	seek job/follower t/129 --to 0 --apply
	[ "$(cat job/follower)" = 0:9,1:9,129:0 ]
	stop_broker
}

a_time_whose_records_are_removed_gives_a_warning() {
	begin_with_old_records
	seek job/follower t --since 4h
	has_status 1 grep warning seek.err
	logbroker trim --before 9 --apply t/0 >trim.err 2>&1
	seek job/follower t --to end --apply
	seek job/follower t --since 4h
	[ "$(grep -c 'warning: t/0 .* offsets below 9' seek.err)" -eq "$(grep -c warning seek.err)" ]
	grep -q warning seek.err
}

a_place_that_is_a_time_moves_like_its_offset() {
	begin
	echo 0:@0,1:@0 >job/follower
	echo 1 >job/follower.partitions
	leaves_files 0 'nothing to move' job/follower t --at-most 0:5,1:5 --apply
	seek job/follower t/0 --to earliest --apply
	[ "$(cat job/follower)" = 0:0,1:@0 ]
	stop_broker
}

a_job_keeps_its_own_partitions() {
	begin
	logbroker consume --checkpoint job/odd t/1 >out 2>&1
	seek job/odd t --at-most 0:2,1:7 --apply
	[ "$(offsets_of job/odd)" = '- 7' ]
	seek job/odd t --to 8 --apply
	[ "$(logbroker consume --allow-pipe --checkpoint job/odd t/1)" = 9 ]
	leaves_files 0 'nothing to move' job/odd t --to end --apply
	leaves_files 2 'has no position for t/0' job/odd t --to 0:1,1:1 --apply
	stop_broker
}

a_position_from_another_log_does_not_stay() {
	begin
	for path in "${kinds[@]}"; do
		seek "$path" t --to 0:6,1:6 --apply
	done
	replace_log
	for path in "${kinds[@]}"; do
		[ "$(offsets_of "$path")" = '6 6' ]
		[ "$(grep -o 't/.: position 6 is from another log' topics.err)" = 't/0: position 6 is from another log' ]
		leaves_files 8 'would stay' "$path" t --at-most 0:6,1:1 --apply
		leaves_files 8 'would stay' "$path" t --at-most 1:1 --apply
		seek "$path" t --to 1:5 --apply
		leaves_files 8 'would stay' "$path" t --at-most 0:7,1:1 --apply
	done
	seek job/checkpoint t --at-most 0:4,1:9 --apply
	shows '0 6 4 - - 1 5 5 0 0'
	has_status 1 grep 'to undo' seek.err
	seek job/follower t/0 --to 6 --apply
	seek job/directory t --since 1h --apply
	grep -q 'after a restore, use --at-most' seek.err
	logbroker topics "${kinds[@]/#/--checkpoint=}" t >out 2>topics.err
	[ ! -s topics.err ]
	echo 0:99,1:9 >job/follower
	leaves_files 8 'would stay' job/follower t --at-most 1:1 --apply
	stop_broker
}

topics_needs_no_right_to_read() {
	begin
	seek job/checkpoint t/0 --to 6 --apply
	topics+=$'\n[topic t]\nallow_read = none' replace_log
	logbroker topics --checkpoint job/checkpoint >out 2>topics.err
	echo damaged >job/checkpoint.fingerprints
	logbroker topics --checkpoint job/checkpoint >out 2>>topics.err
	[ ! -s topics.err ]
	leaves_files 3 ACCESS_DENIED job/follower t/0 --to 6 --apply
	stop_broker
}

a_closed_partition_does_not_move() {
	begin
	stop_broker
	rm data/t-1/*.log
	start_broker
	leaves_files 3 't/1 is closed' job/directory t --to earliest --apply
	seek job/directory t --to 0:1 --apply
	stop_broker
}

a_held_partition_does_not_move() {
	begin
	exec 4<job/checkpoint 5<job/follower.lock 6<job/directory/1
	flock 4
	flock 5
	flock 6
	for path in "${kinds[@]}"; do
		leaves_files 9 'stop it' "$path" t --to earliest --apply
		leaves_files 0 'preview' "$path" t --to earliest
	done
	seek job/directory t --to 0:1 --apply
	rm job/follower.lock
	seek job/follower t --to earliest --apply
	grep -q 'cannot tell whether its follower runs' seek.err
	[ "$(echo job/follower*)" = job/follower ]
	stop_broker
}

owners_and_modes_stay() {
	local files=(job/checkpoint job/follower job/directory/0) before
	begin
	chown 12345:54321 "${files[@]}" 2>/dev/null || :
	chmod 640 "${files[@]}"
	before=$(stat -c '%u %g %a' "${files[@]}" job/checkpoint)
	for path in "${kinds[@]}"; do
		seek "$path" t/0 --to 1 --apply
	done
	[ "$(stat -c '%u %g %a' "${files[@]}" job/checkpoint.fingerprints)" = "$before" ]
	stop_broker
}

# nothing_is_written_through_a_link LN_OPTION
nothing_is_written_through_a_link() {
	begin
	echo 9 >other
	for name in checkpoint.new checkpoint.fingerprints.new follower.seek directory/1; do
		ln -f "$1" "$PWD/other" job/$name
	done
	seek job/checkpoint t/0 --to 1 --apply
	seek job/follower t/0 --to 1 --apply
	if [ "$1" = -s ] || [ $EUID -eq 0 ]; then
		leaves_files 2 'link; replace it' job/directory t --to earliest --apply
	fi
	[ "$(cat other)" = 9 ]
	ln -s directory job/link
	seek job/link t/0 --to 1 --apply
	if chown -h 12345 job/link 2>/dev/null; then
		leaves_files 2 'no link of another user' job/link/. t/0 --to 2 --apply
	fi
	stop_broker
}

a_link_to_the_file_stays_a_link() {
	begin
	for name in checkpoint follower; do
		ln -s job/$name $name
		seek $name t/0 --to 1 --apply
		[ -L $name ]
		[ "$(offsets_of job/$name)" = '1 9' ]
		[ "$(echo $name*)" = $name ]
	done
	exec 5<job/follower.lock
	flock 5
	leaves_files 9 'stop it' follower t --to earliest --apply
	if chown -h 12345 checkpoint 2>/dev/null; then
		leaves_files 2 'no link of another user' checkpoint t/0 --to 2 --apply
	fi
	stop_broker
}

# seek_with_fault CALL FAULT NUMBER PATH: returns 1 if seek has fewer of those calls.
seek_with_fault() {
	status=0
	{ ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o trace -e "trace=$1" -e "inject=$1:$2:when=$3" \
	    logbroker seek --checkpoint "$4" t --at-most 0:2,1:3 --apply >out || status=$?; } 2>seek.err
	grep -qE 'INJECTED|killed by' trace
}

# repeating_finishes_an_interrupted_move FAULT CALL...
repeating_finishes_an_interrupted_move() {
	local status call number faults
	begin
	for path in "${kinds[@]}"; do
		faults=0
		for call in "${@:2}"; do
			for ((number = 1; ; number++, faults++)); do
				seek "$path" t --to 0:7,1:8 --apply
				seek_with_fault "$call" "$1" $number "$path" || break
				[ "$status" -ne 0 ]
				[[ $(offsets_of "$path") == [72]\ [83] ]]
				[ ! -s topics.err ]
				[ "$(offsets_of "$path")" = '7 8' ] || grep -q 'to undo: .* --to 0:7,1:8 --apply$' seek.err
				seek "$path" t --at-most 0:2,1:3 --apply
				[ "$(offsets_of "$path")" = '2 3' ]
			done
		done
		[ $faults -ge 4 ]
	done
	stop_broker
}

restore_prints_the_position_of_each_topic() {
	topics=$'t = 11\nt-1 = 1' begin
	logbroker backup copy >out
	logbroker restore copy restored >out 2>restore.err
	[ "$(sed -n 's/^logbroker: position of //p' restore.err | xargs)" = "t: 0:9,1:9$(printf ,%d:0 {2..10}) t-1: 0:0" ]
	stop_broker
}

check a_preview_counts_records_and_writes_nothing
check a_mistake_changes_nothing
check a_note_of_since_stays_and_is_no_position
check the_printed_command_undoes_the_move
check removed_records_are_neither_a_target_nor_skipped
check only_moved_partitions_get_a_fingerprint
check a_damaged_record_gives_no_fingerprint
check to_moves_forward_and_back_to_a_time
check a_position_that_looks_like_a_time_is_explained
check to_adds_the_partitions_that_a_position_lacks
check a_directory_gains_no_file_while_a_consumer_adds_some
check a_follower_of_a_wide_topic_gains_only_named_partitions
check a_time_whose_records_are_removed_gives_a_warning
check a_place_that_is_a_time_moves_like_its_offset
check a_job_keeps_its_own_partitions
check a_position_from_another_log_does_not_stay
check topics_needs_no_right_to_read
check a_closed_partition_does_not_move
check a_held_partition_does_not_move
check owners_and_modes_stay
check nothing_is_written_through_a_link -s
check nothing_is_written_through_a_link -P
check a_link_to_the_file_stays_a_link
check restore_prints_the_position_of_each_topic
if strace -o /dev/null true 2>/dev/null; then
	check repeating_finishes_an_interrupted_move signal=KILL write pwrite64 /^ftruncate /^fchown fchmod fsync /^rename
	check repeating_finishes_an_interrupted_move error=ENOSPC pwrite64 /^ftruncate fsync /^rename
else
	skip 'strace cannot run here' repeating_finishes_an_interrupted_move
fi
finish
