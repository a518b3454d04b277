#!/bin/bash
# Backup and restore under load, on a full disk, for another user, on a terminal, and with edited lists.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/backup/backup_kit.sh
. "$(dirname "$0")/backup_kit.sh"

topics='t = 1'
LOGBROKER_TEST_WORKERS=$usual_workers

# The file "acked" has a line for every 50 acknowledged records.
count_acknowledged() {
	echo $(($(wc -l <acked) * 50))
}

# Produces until the file "go" is removed. Each record contains its offset.
produce_load() {
	local next
	while [ -e go ]; do
		next=$(count_acknowledged)
		put "$next" $((next + 49))
		echo >>acked
	done
}

# The backup has all records before the offset $promised. Leaves a restored copy in r, its records in "wanted", and its end in $end.
restores_what_was_promised() {
	local start
	rm -rf r
	tool restore b r
	IFS=' ,' read -r _ _ start _ end _ <out
	[ "$end" -ge "$promised" ]
	logbroker verify r >verify.err
	seq -f %092g "$start" $((end - 1)) >wanted
	logbroker dump --framing lines r/t-0 | cmp - wanted
}

# killed_backups_under_load_restore_what_was_acknowledged WRITE_MODE RECORD_FORMAT
killed_backups_under_load_restore_what_was_acknowledged() {
	local mode=("write_mode = $1" "record_format = $2") promised=200 round load end
	RANDOM=$seed
	start "${mode[@]}" 'segment_bytes = 2KiB' 'retention_bytes = 12KiB' 'retention_check_interval = 5ms'
	put 0 199
	seq 4 >acked
	tool backup b
	for ((round = 0; round < 3 * ${LOGBROKER_TEST_SCALE:-1}; round++)); do
		touch go
		produce_load &
		load=$!
		interrupt_at $((1 + RANDOM % 12)) "$die" backup b || [ $? -eq 137 ]
		restores_what_was_promised
		promised=$(count_acknowledged)
		interrupt_at $((1 + RANDOM % 6)) 'cp acked seen; while cmp -s acked seen; do sleep 0.01; done' backup b
		rm go
		wait $load
		restores_what_was_promised
	done
	stop
	rm -r data
	mv r data
	start "${mode[@]}"
	logbroker consume t | cmp - wanted
	echo next | logbroker produce t
	logbroker consume --from "$end" t/0
	printed next
}

a_full_destination_keeps_the_previous_backup() {
	start 'segment_bytes = 64KiB'
	mount_tmpfs b size=128k
	put 1 3
	logbroker backup b >out
	seq 20000 | logbroker produce -a forced t
	find b | sort >before
	has_status 1 logbroker backup b >out 2>backup.err
	grep -q 'cannot write b/t-0/.*No space left' backup.err
	find b | sort | diff - before
	tool restore b r
	copied 0 3 300
	mount -t tmpfs -o remount,size=4m none b
	logbroker backup b >out
	logbroker restore b b/r >out
	grep -q 'end 20003,' out
}

make_directory_of_another_user() {
	install -d -m 750 -o 4711 -g 4712 "$1"
}

root_restores_for_the_owner_of_the_directory() {
	start
	put 1 3
	tool backup b
	make_directory_of_another_user r
	umask 077
	tool restore b r
	find r -printf '%y %m %U:%G\n' | sort -u
	printed 'd 750 4711:4712' 'f 640 4711:4712'
	tool restore b new 2>restore.err
	grep -q 'belong to root' restore.err
}

root_backs_up_for_the_owner_of_the_directory() {
	start
	put 1 3
	make_directory_of_another_user b
	tool backup b
	cp -al b older
	put 4 5
	tool backup b
	find b older -printf '%U:%G\n' | sort -u
	printed 4711:4712
}

a_killed_repair_leaves_no_lock_of_root() {
	start
	put 1 3
	tool backup b
	make_directory_of_another_user r
	tool restore b r
	echo torn >>"r/t-0/$first"
	has_status 137 interrupt_at 'fsync *' "$die" repair --apply r/t-0
	stat -c %u:%g r/lock
	printed 4711:4712
}

a_removed_topic_stays_until_its_copy_is_removed() {
	topics=$'t = 1\nu = 1' start
	put 1 3
	tool backup b
	topics='u = 1' restart
	tool backup b 2>backup.err
	grep -q 'no longer serves t-0' backup.err
	tool restore b r
	copied 0 3 300
	flip "b/t-0/$first" 50
	has_status 6 tool backup b 2>backup.err
	grep -q '00.log is damaged' backup.err
	rm -r r b/t-0
	tool backup b
	tool restore b r
	[ ! -e r/t-0 ]
}

a_slow_or_failed_flush_is_reported() {
	start_with_bad_disk 'visibility = written' 'flush_interval = off'
	put 1 3
	seq 2 | logbroker produce t
	let_flushes hold
	has_status 7 tool backup --timeout 2s b 2>backup.err
	grep -q 'end 3,' out
	grep -q 't-0: .* lacks 2 .* offset 3.*--timeout' backup.err
	logbroker ping >out
	let_flushes fail
	has_status 7 tool backup --timeout 1h b 2>backup.err
	grep -q 'end 3,' out
	grep -q 't-0: .* lacks 2 .*has failed' backup.err
	let_flushes work
	crash
}

threads_flush_each_of_many_partitions() {
	topics='t = 24' start
	tool backup b
	has_lines 24 '^fsync t-' calls
	has_status 1 interrupt_at 'fsync t-20' false backup b
}

plain_records_are_checked_by_their_lengths() {
	start 'record_format = plain' 'segment_bytes = 1KiB'
	put 1 15
	tool backup b
	said 'record_format = plain'
	flip "data/t-0/$first" 3
	has_status 6 tool backup c
	flip "data/t-0/$first" 3
	flip data/t-0/*10.log 50
	put 16 16
	has_status 8 tool backup b 2>backup.err
	grep -q 'logbroker verify' backup.err
	has_lines 0 remove backup.err
}

progress_appears_only_on_a_terminal() {
	start
	tool backup a 2>backup.err
	[ ! -s backup.err ]
	export -f tool interrupt_at preloading
	build=$build SHELL=$BASH script -qec 'tool backup b' /dev/null >screen
	grep -q 'MiB copied' screen
}

# compute_crc32c TEXT
compute_crc32c() {
	local crc=$((0xffffffff)) i byte
	for ((i = 0; i < ${#1}; i++)); do
		printf -v byte %d "'${1:i:1}"
		crc=$((crc ^ byte))
		for _ in {1..8}; do
			crc=$((crc & 1 ? crc >> 1 ^ 0x82f63b78 : crc >> 1))
		done
	done
	echo $((crc ^ 0xffffffff))
}

# names_in_the_list_stay_inside_the_backup DIRECTORY FILE STATUS
names_in_the_list_stay_inside_the_backup() {
	local list
	printf -v list 'logbroker-backup 1 1\ndirectory %s - 0 0\nfile %s 0 0 0 0\n' "$1" "$2"
	mkdir -p t-0 b/t-0
	touch x t-0/x b/t-0/x
	echo "${list}sum $(compute_crc32c "$list")" >b/backup.list
	has_status "$3" tool restore b r
}

if [ "${1:-}" = mounts ]; then
	check a_full_destination_keeps_the_previous_backup
	finish
	exit
fi

seed=${LOGBROKER_TEST_SEED:-$RANDOM}
echo "backup: LOGBROKER_TEST_SEED=$seed"
check killed_backups_under_load_restore_what_was_acknowledged file crc32c
check killed_backups_under_load_restore_what_was_acknowledged mapped plain
for name in root_{restores,backs_up}_for_the_owner_of_the_directory a_killed_repair_leaves_no_lock_of_root; do
	if [ $EUID -eq 0 ]; then
		check "$name"
	else
		skip 'needs root' "$name"
	fi
done
check a_removed_topic_stays_until_its_copy_is_removed
check a_slow_or_failed_flush_is_reported
check threads_flush_each_of_many_partitions
check plain_records_are_checked_by_their_lengths
if script -qec true /dev/null </dev/null; then
	check progress_appears_only_on_a_terminal
else
	skip 'no pseudo-terminal' progress_appears_only_on_a_terminal
fi
check names_in_the_list_stay_inside_the_backup t-0 x 0
check names_in_the_list_stay_inside_the_backup .. x 6
check names_in_the_list_stay_inside_the_backup ../t-0 x 6
check names_in_the_list_stay_inside_the_backup . ../x 6
check names_in_the_list_stay_inside_the_backup . t-0/../../x 6
run_mounting_checks a_full_destination_keeps_the_previous_backup
status=$?
finish && exit $status
