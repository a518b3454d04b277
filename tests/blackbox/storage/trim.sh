#!/bin/bash
# logbroker trim against a running broker. test_trim.c has the cases with a waiting request, and test_journal_life.c those with
# a journal.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# No check needs a disk.
[[ ! -w /dev/shm || $(stat -f -c '%a * %S' /dev/shm) -lt $((1 << 30)) ]] || export TMPDIR=/dev/shm
# shellcheck source=tests/backup/backup_kit.sh
. "$(dirname "$0")/../../backup/backup_kit.sh"

topics='t = 1'
LOGBROKER_TEST_WORKERS=$usual_workers
ten_records='segment_bytes = 1KiB'

# says STATUS TEXT ARGUMENT...: expects both from logbroker trim. Its output stays in trim.err.
says() {
	has_status "$1" logbroker trim "${@:3}" >trim.err 2>&1
	grep -qF -- "$2" trim.err
}

# preview_says TEXT ARGUMENT...: with any status.
preview_says() {
	[[ $(logbroker trim "${@:2}" 2>&1 || :) == *"$1"* ]]
}

# has_segments COUNT
has_segments() {
	local segments=(data/t-0/*.log)
	[[ -e ${segments[0]} && ${#segments[@]} -eq $1 ]]
}

# whole_segments_go_and_offsets_continue [SETTING]
whole_segments_go_and_offsets_continue() {
	start "$ten_records" "$@"
	put 0 34
	says 0 't/0: would remove offsets 0 to 19 (2 segments, 2000 bytes); offsets 20 to 28 stay' t --before 29
	says 0 'would remove offsets 0 to 34 (4 segments, 3500 bytes)' t --all
	holds 0 34
	has_segments 4
	says 0 '"limit":29,"old_start":0,"new_start":20,"segments":2,"bytes":2000}' t/0 --before 29 --apply -o json
	says 0 'nothing to remove' t --before 29 --apply
	says 0 'nothing to remove' t --before 3 --apply
	holds 20 34
	says 0 'removed offsets 20 to 29 (1 segment, 1000 bytes); offsets 30 to 33 stay' t --before 34 --apply
	says 0 'removed offsets 30 to 34 (1 segment, 500 bytes); the log starts at offset 35' t --before 35 --apply
	ls data/t-0/*.log
	printed data/t-0/00000000000000000035.log
	says 0 'nothing to remove' t --all --apply
	has_lines 1 'trim of t/0: removed 2 segments with 2000 bytes' broker.err
	has_lines 0 'retention removes' broker.err
	crash
	start "$ten_records" "$@"
	put 35 36
	holds 35 36
	[ "$(logbroker consume --from 36 t/0)" -eq 36 ]
}

a_doubtful_limit_removes_nothing() {
	local limit name
	topics=$'t = 1\nu = 2' start "$ten_records"
	put 0 19
	says 2 'needs either' t --apply
	says 2 'needs either' t --all --before 5 --apply
	says 2 'its own offsets' u --before 0 --apply
	says 2 'in the future' t --before tomorrow --apply
	for limit in 21 1769868300; do
		says 8 'beyond the end, 20' t --before $limit --apply
	done
	for limit in 1769868300.5 -5 +5 ' 1769868300' 9223372036854775808 ''; do
		says 2 digits t --before "$limit" --apply
	done
	for name in v t/1; do
		says 3 "partition '$name'" $name --all --apply
	done
	for name in t/ t/x 't&all=1'; do
		says 2 'is not TOPIC' "$name" --all --apply
	done
	holds 0 19
}

# The records of the last second may be younger than "now", as far as the time marks show.
a_time_removes_nothing_younger() {
	local between
	start "$ten_records"
	put 0 4
	between=$(date +%s.%N)
	put 5 19
	says 0 'nothing to remove' t --before "@$between" --apply
	await preview_says '0 to 19' t --before now
	put 20 24
	between=$(date +%s.%N)
	put 25 34
	says 0 'removed offsets 0 to 19' t --before "@$between" --apply
	holds 20 34
}

# With two busy partitions, a large append runs on a thread and may end after the trim has begun.
all_records_go_beside_running_appends() {
	local load
	topics='t = 2' LOGBROKER_TEST_WORKERS=1 start
	logbroker bench produce t --record-size 1000 --batch-records 500 --rate 100000 --duration 1h >/dev/null 2>&1 &
	load=$!
	await preview_says 'would remove' t --all
	for _ in {1..30}; do
		says 0 'starts at' t --all --apply
		has_lines 2 'starts at' trim.err
	done
	kill -KILL $load
}

# Status 9 means that the partition is busy.
trim_unless_busy() {
	status=0
	logbroker trim t --all --apply >late.err 2>&1 || status=$?
	[ $status -ne 9 ]
}

# Holds the flushes, and begins a trim in the background. A preview is refused as busy only after that trim has begun.
# The preview may win the race, so the trim retries.
begin_held_trim() {
	local status
	let_flushes hold
	{ await trim_unless_busy && exit "$status"; } &
	held_trim=$!
	await preview_says busy t --all
}

# held_trim_fails TEXT
held_trim_fails() {
	has_status 3 wait "$held_trim"
	grep -q "$1" late.err
}

fail_the_flush_of_the_log_start() {
	let_flushes fail
	says 3 'cannot flush the new log start' t --before 10 --apply
}

fail_the_roll() {
	let_flushes fail
	says 3 'read-only after a disk error' t --all --apply
	says 3 'read-only' t --all
}

kill_the_worker() {
	begin_held_trim
	kill -KILL "${worker_pids%% *}"
	held_trim_fails 'worker is down'
}

replace_the_worker() {
	begin_held_trim
	logbroker restart-worker 0 >restart.err 2>&1 &
	held_trim_fails replaced
}

# a_mishap_is_reported_and_the_trim_can_be_repeated FUNCTION
a_mishap_is_reported_and_the_trim_can_be_repeated() {
	start_with_bad_disk "$ten_records"
	workers_may_die=yes
	put 0 14
	"$1"
	let_flushes work
	await logbroker trim t --all --apply >out
	put 15 16
	holds 15 16
	has_segments 1
}

a_stop_fails_a_running_trim() {
	start_with_bad_disk
	put 0 14
	begin_held_trim
	kill "$broker"
	held_trim_fails stopping
	let_flushes work
	await_stop
}

a_closed_partition_makes_the_trim_partial() {
	local topics='t = 2'
	start
	seq 3 | logbroker produce t/0
	seq 3 | logbroker produce t/1
	stop
	rm "data/t-1/$first"
	start
	says 3 'is closed' t/1 --all --apply
	says 7 't/1: the partition is closed' t --all --apply
	grep -q 't/0: removed offsets 0 to 2' trim.err
	says 7 '"partition":1,"done":false,"why"' t --all --apply -o json
}

a_running_backup_stays_valid() {
	start "$ten_records"
	put 0 34
	interrupt_at '*.log*' 'env -u LD_PRELOAD logbroker trim t --before 30 --apply >trim.err' backup b
	grep -q 'removed offsets 0 to 29' trim.err
	tool restore b r
	grep -q 'end 35,' out
	logbroker verify r >out
	logbroker trim t --all --apply >out
	put 35 36
	tool backup b
	tool restore b s
	grep -q 'end 37,' out
	logbroker verify s >out
}

use_all_space() {
	has_status 1 cat /dev/zero >data/ballast
}

use_all_inodes() {
	local count=0
	while touch data/ballast$count; do
		count=$((count + 1))
	done
}

# fill_disk FUNCTION [SETTING...]: starts a broker on a small disk, appends 1,000 records, and lets the function use the rest.
fill_disk() {
	mount_tmpfs data size=1m,nr_inodes=20,mode=0750
	start "${@:2}"
	put 0 999
	"$1"
}

takes_records_again() {
	put 1000 1499
	holds 1000 1499
}

# a_trim_frees_a_full_disk SEGMENTS FUNCTION [SETTING...]
a_trim_frees_a_full_disk() {
	fill_disk "${@:2}"
	says 0 "removed offsets 0 to 999 ($1" t --all --apply
	takes_records_again
}

a_trim_of_the_only_segment_needs_a_free_inode() {
	fill_disk use_all_inodes
	says 3 'cannot be sealed' t --all --apply
	holds 0 999
	rm data/ballast0
	says 0 'to 999' t --all --apply
	takes_records_again
}

if [ "${1:-}" = mounts ]; then
	check a_trim_frees_a_full_disk '1 segment' use_all_space
	check a_trim_frees_a_full_disk '1 segment' use_all_space 'write_mode = mapped' 'segment_bytes = 128KiB'
	check a_trim_frees_a_full_disk '2 segments' use_all_inodes 'segment_bytes = 60000'
	check a_trim_of_the_only_segment_needs_a_free_inode
	finish
	exit
fi

check whole_segments_go_and_offsets_continue
check whole_segments_go_and_offsets_continue 'write_mode = mapped'
check whole_segments_go_and_offsets_continue 'visibility = written'
check whole_segments_go_and_offsets_continue 'retention_bytes = 1MiB'
check a_doubtful_limit_removes_nothing
check a_time_removes_nothing_younger
check all_records_go_beside_running_appends
check a_mishap_is_reported_and_the_trim_can_be_repeated fail_the_flush_of_the_log_start
check a_mishap_is_reported_and_the_trim_can_be_repeated fail_the_roll
check a_mishap_is_reported_and_the_trim_can_be_repeated kill_the_worker
check a_mishap_is_reported_and_the_trim_can_be_repeated replace_the_worker
check a_stop_fails_a_running_trim
check a_closed_partition_makes_the_trim_partial
check a_running_backup_stays_valid
run_mounting_checks a_trim_frees_a_full_disk a_trim_of_the_only_segment_needs_a_free_inode
status=$?
finish && exit $status
