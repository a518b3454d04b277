#!/bin/bash
# What the releases have stored (tests/vectors/format*/COMMIT) opens with the same offsets, bytes, times and log start.
# Today's libraries and tool continue from what the released libraries have saved (tests/vectors/positions).
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# Hundreds of flushes, and no check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"
# shellcheck source=tests/vectors/logs.sh
. "$(dirname "$0")/../../vectors/logs.sh"

unpack() {
	tar -xzf "$vectors/$1.tar.gz" --warning=no-timestamp --no-same-owner
}

unchanged() {
	:
}

bare() {
	find data -type f ! -name '*.log' -delete
}

padded() {
	bare
	truncate -s 4096 data/*/*.log
}

stop_without_errors() {
	stop_broker
	awk '$2 == "error" { print; exit 1 }' broker.err
}

# Waits up to a second for the workers' heartbeats.
stop_healthy() {
	logbroker status --check >status.err
	stop_without_errors
}

# has_times OLDEST NEWEST: these patterns match the times of each log, and both verbs give the same ones.
has_times() {
	local oldest newest
	for name in "${names[@]}"; do
		read -r oldest newest <<<"$(logbroker topics --times "$name" | awk '$2 == 0 { print $7, $8 }')"
		[[ $oldest =~ ^($1)$ && $newest =~ ^($2)$ ]]
		[ "$(logbroker consume --times "$name/0" | cut -f 1 | sed -n '1p; $p' | xargs)" = "$oldest $newest" ]
	done
}

# old_data_opens_whole ARCHIVE CHANGE: checks the start that converts the data, and the next start.
old_data_opens_whole() {
	local end
	unpack "$1"
	"$2"
	end=$(($(tail -n 1 expected | grep -oP '"offset":\K\d+') + 1))
	topics=$(<topics.ini)
	logbroker verify data >verify.err
	start_broker
	consume_all | cmp - expected
	[[ $1 == format1/* ]] || read_all_by_time | diff - by_time
	case $1 in
	format1/*) has_times - - ;;
	*/killed) has_times '2025-01-01T10:.*Z' '-|2025-01-01T12:.*Z' ;;
	*) has_times '2025-01-01T10:.*Z' '2025-01-01T12:.*Z' ;;
	esac
	for name in "${names[@]}"; do
		[ -s "data/$name-0/manifest" ]
		printf '%03000d\n' "$end" | tee -a added | logbroker produce -p 0 "$name"
	done
	stop_healthy
	start_broker
	consume_all --to "$end" | cmp - expected
	consume_all --from "$end" -o text | cmp - added
	stop_healthy
	logbroker verify data >verify.err
}

# Shows that the killed broker's archive tests the replay.
last_records_are_only_in_the_journal() {
	unpack "$1"
	rm data/*.journal
	topics=$(<topics.ini) start_broker
	consume_all | cmp - <(grep -v 'crc32c.*"offset":8[67],' expected)
	stop_broker
}

# Serves the backup in place of data/.
restore_and_start() {
	rm -rf data
	logbroker verify backup >verify.err
	logbroker restore backup data >restore.err 2>&1
	start_broker
}

old_backup_restores() {
	unpack "$1/backup"
	topics=$(tar -xzOf "$vectors/$1/stopped.tar.gz" topics.ini)
	restore_and_start
	consume_all | cmp - backup.expected
	read_all_by_time | diff - backup.by_time
	has_times '2025-01-01T10:.*Z' '2025-01-01T11:.*Z'
	stop_without_errors
}

# Plain records have no checksums, so only the checksums in backup.list can reveal this damage.
damage_in_an_old_backup_is_found() {
	local status=0
	unpack "$1/backup"
	printf x | dd of=backup/file_plain_all-0/00000000000000000000.log bs=1 seek=100 conv=notrunc status=none
	logbroker restore backup data 2>restore.err || status=$?
	[ $status -eq 6 ]
}

# The logs have 13 records more than the backup. Each takes 304 bytes, or 308 with a checksum.
old_backup_continues() {
	unpack "$1/backup"
	unpack "$1/stopped"
	topics=$(<topics.ini)
	start_broker
	logbroker backup backup >backup.err
	[ "$(grep -cE '(plain.*/0: .* 3952|crc32c.*/0: .* 4004) bytes copied$' backup.err)" -eq ${#names[@]} ]
	stop_without_errors
	restore_and_start
	consume_all | cmp - expected
	read_all_by_time | diff - by_time
	stop_without_errors
}

# old_checkpoint_resumes FOLDER LAST_OFFSET
old_checkpoint_resumes() {
	unpack "$1/checkpoint"
	unpack "$1/stopped"
	topics=$(<topics.ini) start_broker
	logbroker consume --allow-pipe --checkpoint position file_crc32c_all | cmp - <(seq -f %0300g 50 "$2")
	logbroker consume --allow-pipe --checkpoint position file_crc32c_all | cmp - /dev/null
	stop_without_errors
}

# Shows that the release's fingerprints are still read.
old_checkpoint_notices_a_different_log() {
	local status=0
	unpack "$1/checkpoint"
	topics='file_crc32c_all = 2' start_broker
	seq 60 | logbroker produce -p 0 file_crc32c_all
	logbroker consume --checkpoint position file_crc32c_all >consume.err 2>&1 || status=$?
	[ $status -eq 8 ]
	stop_without_errors
}

# restore_point [OPTION...]: serves a point of the continuous backup in place of data/.
restore_point() {
	rm -r data
	logbroker restore "$@" pieces data >restore.err 2>&1
	topics=$(<topics.ini) start_broker
}

old_continuous_backup_restores() {
	unpack "$1/continuous"
	restore_point --positions positions
	consume_all | cmp - expected
	read_all_by_time | diff - by_time
	diff -r job "$(find positions -name job)"
	stop_without_errors
	restore_point --at "$(<first_point)"
	consume_all | cmp - first_expected
	stop_without_errors
}

old_continuous_backup_continues() {
	local folder
	unpack "$1/continuous"
	folder=$(ls pieces)
	topics=$(<topics.ini) start_broker
	produce 85 87 written
	consume_all >expected
	send_point --keep 36500d
	[ "$(ls pieces)" = "$folder" ]
	stop_without_errors
	restore_point
	consume_all | cmp - expected
	stop_without_errors
}

# check_continuous_backup FOLDER
check_continuous_backup() {
	if [ "${WITH_ZSTD:-yes}" = no ]; then
		skip 'built without libzstd' old_continuous_backup_{restores,continues}
		return
	fi
	check old_continuous_backup_restores "$1"
	check old_continuous_backup_continues "$1"
}

# check_release COMMIT DATA_FORMAT
check_release() {
	local folder=format$2/$1
	check old_data_opens_whole "$folder/stopped" unchanged
	check old_data_opens_whole "$folder/killed" unchanged
	if [ "$2" -eq 1 ]; then
		check old_data_opens_whole "$folder/killed" bare
		check old_data_opens_whole "$folder/stopped" padded
		check old_checkpoint_resumes "$folder" 84
		return
	fi
	check last_records_are_only_in_the_journal "$folder/killed"
	check old_backup_restores "$folder"
	check damage_in_an_old_backup_is_found "$folder"
	check old_backup_continues "$folder"
	check old_checkpoint_resumes "$folder" 87
	check old_checkpoint_notices_a_different_log "$folder"
}

# check_whole_topics FOLDER: the data of `workers = auto` opens with that placement, and with spread topics.
check_whole_topics() {
	local workers
	for workers in auto 2; do
		LOGBROKER_TEST_WORKERS=$workers check old_data_opens_whole "$1/stopped" unchanged "workers=$workers"
		LOGBROKER_TEST_WORKERS=$workers check old_data_opens_whole "$1/killed" unchanged "workers=$workers"
	done
	LOGBROKER_TEST_WORKERS=auto check last_records_are_only_in_the_journal "$1/killed"
}

# Unpacks the positions of each release since 1.3.0 into a folder of its own, and lists them in $positions.
unpack_positions() {
	local commit
	sed -n '/^1\.3\.0 /,$p' "$vectors/../releases" | while read -r _ commit _; do
		mkdir "$commit"
		(cd "$commit" && unpack "positions/$commit")
	done
	positions=(*/*/*.next)
	positions=("${positions[@]%.next}")
}

# old_positions_continue_in LANGUAGE: whichever language has saved them.
old_positions_continue_in() {
	unpack_positions
	start_for_positions 12 12 12
	run_readers open "$1" "${positions[@]}"
	[ ! -s stderr ]
	stop_without_errors
}

the_tool_reads_old_positions() {
	local path
	unpack_positions
	start_for_positions 12 12 12
	for path in "${positions[@]}"; do
		logbroker seek --checkpoint "$path" t --to end >preview 2>seek.err
		awk '$1 ~ /^[0-9]/ { print $1, $2 }' preview | diff - "$path.next"
	done
	stop_without_errors
}

check_positions() {
	local language lack scratch=$scratch/positions
	mkdir "$scratch"
	if [ ! -x "$build/loggateway" ]; then
		skip 'built without the gateway' the_tool_reads_old_positions old_positions_continue_in
		return
	fi
	check the_tool_reads_old_positions
	for language in python go node; do
		if lack=$("$vectors/../kit/runtimes.sh" python3 "${language/python/python3}"); then
			check old_positions_continue_in $language
		else
			skip "$lack" "old_positions_continue_in $language"
		fi
	done
}

# check_every_second_release FIRST
check_every_second_release() {
	local scratch=$scratch/$1
	mkdir "$scratch"
	while read -r version commit format; do
		check_release "$commit" "$format" </dev/null
		if [ "$version" = 1.8.0 ]; then # the last release in which `workers = auto` spread each topic
			LOGBROKER_TEST_WORKERS=auto check old_data_opens_whole "format2/$commit/killed" unchanged workers=auto
		fi </dev/null
		if printf '%s\n' 1.9.0 "$version" | sort -CV; then
			check_whole_topics "format$format/$commit/auto" </dev/null
		fi
		if printf '%s\n' 1.11.0 "$version" | sort -CV; then
			check_continuous_backup "format$format/$commit" </dev/null
		fi
	done <<<"$(grep '^[^#]' "$vectors/../releases" | sed -n "$1~2p")"
	finish
}

# In one process, these checks would outlast all other tests with the sanitizers.
check_every_second_release 1 &
odd=$!
check_every_second_release 2 &
even=$!
check_positions
finish
status=$?
wait $odd || status=1
wait $even && exit $status
