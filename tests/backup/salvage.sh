#!/bin/bash
# Runs the recipes of BACKUP AND REPAIR in logbroker-operations(7), two of logbroker-backup(7) and one of logbroker-consumers(7),
# as printed and with typos.
# tests/gateway/clients/recipes.sh runs those for a library's consumer.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
manual=$(realpath "$(dirname "$0")/../../man/logbroker-operations.7")
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

systemctl() {
	touch "$top/$1"
}

runuser() {
	"${@:4}"
}

# type_recipe SECTION [EDIT]: runs the section's commands after this edit with sed. As in a terminal, a failure stops nothing.
type_recipe() {
	local top=$PWD
	sed -nE "/^\.Ss $1/,/^\.S[sh] /{ s/^(\.Dl )?# //p; /^ /p }" "$manual" |
	    sed -e 's/\\e$/\\/' -e "s/\\\\(aq/'/g" -e "${2:-}" \
	    -e "s|/var/tmp|$PWD|; s|/backup/logbroker|$PWD/backup|; s|/var/lib/logbroker|$PWD/data|g; s|/srv/job|$PWD|" \
	    -e "s/logbroker:/$(id -u)/" >recipe
	[ -s recipe ]
	rm -f start
	(trap - ERR; set +e; eval "$(<recipe)"; echo $? >"$top/status") </dev/null >recipe.err 2>&1
}

sum_files() {
	find data/*/ pos* -type f -exec cksum {} + | sort
}

# changes_nothing SECTION EDIT
changes_nothing() {
	sum_files >sums
	type_recipe "$@"
	sum_files | diff sums -
}

# fill_log [WRITE_MODE]: each of the 35 records contains its offset. The checkpoint pos is at offset 0.
fill_log() {
	topics=$'events = 2\n[log]\nsegment_bytes = 1KiB\nwrite_mode = '${1:-file}
	start_broker
	logbroker consume --checkpoint pos events >/dev/null
	seq -f %092g 0 34 | logbroker produce -a forced --batch-records 5 --linger 20s events/0
	seq -f %092g 100 109 | logbroker produce -a forced events/1
}

log_is_whole() {
	logbroker consume events/0 | cmp - <(seq -f %092g 0 34)
}

# flip_bit OFFSET BYTE: segments hold ten records of 100 bytes.
flip_bit() {
	local file at=$(($1 % 10 * 100 + $2))
	printf -v file data/events-0/%020d.log $(($1 - $1 % 10))
	printf %b "\\0$(printf %o $(($(od -An -tu1 -j$at -N1 "$file") ^ 2)))" | dd of="$file" bs=1 seek=$at conv=notrunc status=none
}

# other_records_keep_their_offsets OFFSET BYTE [WRITE_MODE]
other_records_keep_their_offsets() {
	fill_log "${3:-}"
	stop_broker
	flip_bit "$1" "$2"
	type_recipe 'Drop a damaged record'
	[ -e start ]
	start_broker
	seq -f %092g 35 36 | logbroker produce -a forced events/0
	logbroker backup backup >backup.err
	stop_broker
	rm -r data
	logbroker restore backup data >restore.err 2>&1
	logbroker verify data >verify.err
	start_broker
	[ "$1" -eq 0 ] || logbroker consume -n "$1" events/0 | cmp - <(seq -f %092g 0 $(($1 - 1)))
	logbroker consume --from $(($1 + 1)) events/0 | cmp - <(seq -f %092g $(($1 + 1)) 36)
	stop_broker
}

name_segment() {
	printf data/events-0/%020d.log "$1"
}

shorten() {
	truncate -s 350 "$1"
}

# accept_loss SPOILER BASE...: of the offsets 0 to 54. The directory good keeps the segments. The log then grows to offset 59.
accept_loss() {
	topics=$'events = 1\n[log]\nsegment_bytes = 1KiB'
	start_broker
	seq -f %092g 0 54 | logbroker produce -a forced --batch-records 5 --linger 20s events
	stop_broker
	mkdir good
	cp -a data good
	for base in "${@:2}"; do
		"$1" "$(name_segment "$base")"
	done
	has_status 6 logbroker repair --apply data >repair.err 2>&1
	start_broker
	seq -f %092g 55 59 | logbroker produce -a forced events
	stop_broker
}

# an_accepted_loss_is_undone STATUS SPOILER BASE [BASE_THAT_STAYS_LOST]: verify gives STATUS; a file before the log is no damage.
an_accepted_loss_is_undone() {
	local verdict=$1
	shift
	accept_loss "$@"
	cp -a "good/$(name_segment "$2")" data/events-0
	has_status "$verdict" logbroker verify data >verify.err
	grep -q "$(name_segment "$2").*Undo an accepted loss" verify.err
	type_recipe 'Undo an accepted loss'
	[ -e start ]
	start_broker
	for base in 0 10 20 30 40 50; do
		[ $base = "${3:-}" ] || logbroker consume --from $base -n 10 events/0 | cmp - <(seq -f %092g $base $((base + 9)))
	done
	stop_broker
}

# verify_says_how_to_salvage_a_stray_copy NAME STATUS
verify_says_how_to_salvage_a_stray_copy() {
	accept_loss rm 0
	cp "good/$(name_segment 0)" "$1"
	has_status "$2" logbroker verify data >verify.err
	grep -q "$1.*logbroker dump" verify.err
	mv "$1" .
	logbroker dump --framing lines "${1##*/}" 2>dump.err | cmp - <(seq -f %092g 0 9)
}

# The typos name a missing path, an intact partition and an intact segment.
a_segment_is_restored_after_mistyped_repairs() {
	local section typo
	fill_log
	logbroker backup backup >backup.err
	stop_broker
	flip_bit 3 50
	for section in 'Restore a segment' 'Drop a damaged record'; do
		for typo in s/events-0/event-0/ s/events-0/events-1/; do
			changes_nothing "$section" $typo
			[ ! -e start ]
		done
	done
	changes_nothing 'Restore a segment' s/00.log/10.log/
	changes_nothing 'Undo an accepted loss' s/events-0/event-0/
	type_recipe 'Undo an accepted loss' s/events-0/events-1/
	type_recipe 'Restore a segment'
	[ -e start ]
	start_broker
	logbroker consume events/1 | cmp - <(seq -f %092g 100 109)
	log_is_whole
	stop_broker
}

a_drop_is_undone() {
	fill_log
	logbroker backup backup >backup.err
	stop_broker
	flip_bit 3 50
	type_recipe 'Drop a damaged record'
	mv "$(name_segment 4)" .
	type_recipe 'Restore a segment'
	type_recipe 'Undo an accepted loss'
	[ -e start ]
	start_broker
	log_is_whole
	stop_broker
}

# The job reads up to the damage, and the recipe moves it to offset 14.
a_job_gets_past_a_damaged_record() {
	local manual=${manual%-*}-consumers.7 section='Get past a damaged record' typo
	fill_log
	stop_broker
	flip_bit 13 50
	start_broker
	has_status 6 logbroker consume --checkpoint pos events/0 >out 2>job.err
	changes_nothing "$section"
	for typo in s/14/41/ s/pos/post/ s/events/event/ 's|/0||'; do
		changes_nothing "$section" "$typo; s/$/ --apply/"
		[ "$(<status)" -ne 0 ]
	done
	type_recipe "$section" 's/$/ --apply/'
	logbroker consume --checkpoint pos events/0 >>out
	seq -f %092g 0 34 | sed 14d | cmp - out
	stop_broker
}

# "Accept a lost segment" is the other recipe without its option.
a_job_gets_past_a_lost_segment() {
	fill_log
	logbroker consume --checkpoint pos -n 10 events/0 >out
	stop_broker
	rm "$(name_segment 10)"
	changes_nothing 'Drop a damaged record' 's/--drop-damaged//; s/events-0/events-1/'
	[ ! -e start ]
	type_recipe 'Drop a damaged record' s/--drop-damaged//
	[ -e start ]
	grep -q 'seek .*--to 20' recipe.err
	start_broker
	manual=${manual%-*}-consumers.7 type_recipe 'Get past a damaged record' 's/14/20 --apply/'
	logbroker consume --checkpoint pos events/0 >>out
	seq -f %092g 0 34 | sed 11,20d | cmp - out
	stop_broker
}

# After a failed cd, the recipe must not copy the files of the current directory.
a_damaged_backup_gives_its_records() {
	fill_log
	logbroker backup backup >backup.err
	stop_broker
	mv data/events-1 .
	rm -r data/* backup/backup.list
	type_recipe 'Use a damaged backup' 's|/backup/logbroker|&s|'
	[ ! -e data/events-1 ]
	type_recipe 'Use a damaged backup'
	[ "$(<status)" -eq 0 ]
	start_broker
	log_is_whole
	stop_broker
}

# The typo is another partition's descriptor.
a_deleted_active_segment_is_recovered() {
	local section='Recover a deleted active segment' pid descriptor other
	LOGBROKER_TEST_WORKERS=1 fill_log
	pid=$(pgrep -P "$broker")
	rm "$(name_segment 30)"
	type_recipe "$section" "s/PID/$pid/; /fd=/,\$d"
	descriptor=$(sed -n '1s/.* \([0-9]*\) -> .*/\1/p' recipe.err)
	other=$(find "/proc/$pid/fd" -lname '*/events-1/*.log' -printf %f -quit)
	type_recipe "$section" "s/PID/$pid/; s|/N;|/$other;|"
	grep -q 'same file' recipe.err
	type_recipe "$section" "s/PID/$pid/; s|/N;|/$descriptor;|"
	kill_broker
	start_broker
	log_is_whole
	stop_broker
}

# Simultaneous forced writes to several partitions use the worker journal.
write_the_secret_to_the_journal() {
	printf '%s:hunter2\n' {1..40} | logbroker produce -a forced --batch-records 1 --key-delim : events
	grep -qs hunter2 data/*.journal
}

fill_log_with_a_secret() {
	topics='events = 8'
	LOGBROKER_CONTROL=$PWD/control.sock # the recipe changes the directory
	LOGBROKER_TEST_WORKERS=1 start_broker
	logbroker consume --checkpoint pos events >/dev/null
	{ seq -f %092g 0 34; echo hunter2; } | logbroker produce -a forced events/0
	printf 'two\nlines\377' | logbroker produce -a forced --framing none events/0
	erase='s/orders/events/; s/read -r secret/& <<<hunter2/'
}

a_secret_is_erased() {
	fill_log_with_a_secret
	await write_the_secret_to_the_journal
	printf 'events/%s\n' {1..7} | xargs -n 1 logbroker trim --all --apply >trim.err 2>&1
	logbroker consume --checkpoint pos events/0 >out
	type_recipe 'Erase a secret' "$erase"
	has_status 1 grep -rl hunter2 data
	has_status 1 compgen -G 'tmp.*'
	logbroker consume events/0 | cmp - <(seq -f %092g 0 34; printf 'two\nlines\377\n')
	echo next | logbroker produce events/0
	[ "$(logbroker consume --allow-pipe --checkpoint pos events/0)" = next ]
	stop_broker
}

# After the typos come a full disk, a producer that still runs, and an export that ends at a damaged record.
a_failed_erasure_trims_nothing() {
	local mishap
	fill_log_with_a_secret
	for mishap in s/hunter2/hunter3/ 's/hunter2/""/' s/events/event/ s/part=0/part=/ s/part=0/part=8/ \
	    's|>all|>/dev/full|' 's|>new|& >/dev/full|' 's,^ls ,echo late | logbroker produce events/0; &,'; do
		type_recipe 'Erase a secret' "$erase; $mishap"
		logbroker consume --from 0 -n 35 events/0 | cmp - <(seq -f %092g 0 34)
	done
	flip_bit 9 50
	type_recipe 'Erase a secret' "$erase; s/hunter2/00008/"
	[ -e "$(name_segment 0)" ]
	stop_broker
}

# one_topic_is_restored EDIT [BACKUP_OPTION...]: the name of the other topic begins like a partition's directory.
one_topic_is_restored() {
	local manual=${manual/operations/backup} section='Restore one topic' edit="s/rclone:vault:first/backup/; $1" typo
	topics=$'orders = 2\norders-1 = 1'
	start_broker
	seq 5 | logbroker produce -a forced orders/1
	logbroker backup "${@:2}" backup >backup.err 2>&1 &
	if [ $# -gt 1 ]; then
		await compgen -G 'backup/*/*' >/dev/null
		kill $!
	fi
	wait $!
	seq 6 9 | logbroker produce orders/1
	seq 3 | logbroker produce orders-1
	logbroker consume --checkpoint pos orders >out 2>job.err
	stop_broker
	for typo in s/=orders/=order/ 's/restore backup/&s/'; do
		changes_nothing "$section" "$edit; $typo"
		[ ! -e stop ]
	done
	touch data/worker-0.1.journal
	changes_nothing "$section" "$edit"
	rm data/worker-0.1.journal
	type_recipe "$section" "$edit"
	[ -e start ]
	start_broker
	logbroker seek --checkpoint pos orders --apply --at-most "$(sed -n 's/.*position of orders: //p' recipe.err)" >seek.err 2>&1
	echo 6 | logbroker produce orders/1
	[ "$(logbroker consume --allow-pipe --checkpoint pos orders)" = 6 ]
	logbroker consume orders | cmp - <(seq 6)
	logbroker consume orders-1 | cmp - <(seq 3)
	stop_broker
}

# A mount needs root, so lost+found shows that the directory itself stays.
a_mount_point_is_emptied_for_a_restore() {
	local manual=${manual/operations/backup}
	fill_log
	logbroker backup backup >backup.err
	stop_broker
	mkdir data/lost+found data/.hidden
	type_recipe 'Restore into a mount point'
	ls -d data/lost+found data.old.*/events-0 >/dev/null
	logbroker restore backup data >restore.err 2>&1
	start_broker
	log_is_whole
	stop_broker
}

check a_secret_is_erased
check a_failed_erasure_trims_nothing
check one_topic_is_restored 's/--at [^ ]*//'
check one_topic_is_restored 's/2027/2099/' --continuous --state state
check a_mount_point_is_emptied_for_a_restore
check a_segment_is_restored_after_mistyped_repairs
check a_drop_is_undone
check a_job_gets_past_a_damaged_record
check a_job_gets_past_a_lost_segment
check a_damaged_backup_gives_its_records
check a_deleted_active_segment_is_recovered
check an_accepted_loss_is_undone 0 rm 0
check an_accepted_loss_is_undone 0 rm 0 10
check an_accepted_loss_is_undone 0 rm 0 30
check an_accepted_loss_is_undone 6 shorten 20 40
check an_accepted_loss_is_undone 6 shorten 50
check verify_says_how_to_salvage_a_stray_copy "$(name_segment 0).bak" 0
check verify_says_how_to_salvage_a_stray_copy "$(name_segment 25)" 6
check verify_says_how_to_salvage_a_stray_copy "$(name_segment 99)" 6
for offset in 0 10 13 19 30 32 34; do
	check other_records_keep_their_offsets $offset 50
done
check other_records_keep_their_offsets 13 1 # the record's length field
check other_records_keep_their_offsets 32 1
check other_records_keep_their_offsets 32 50 mapped
finish
