#!/bin/bash
# The broker's memory with full segments, with two workers. Prints a line for each figure. Hard links make the logs, so 5 GB
# in TMPDIR are enough. It needs the git history, from which it builds the last release, and root for the cases in a cgroup.
#
#   LOGBROKER_BUILD=DIR tests/blackbox/memory/run.sh [CASE...]
#
#   wide     1,000 partitions of 500 MiB that the last release wrote. It reads 64 KiB at 32 places in each,
#            and the last MiB of each; then it seals them, and reads at the 32 places again
#   quiet    32 partitions with 55 days of one record a second: a start, a FIND in each, and the compaction of 8 indexes
#   replay   in 128 MiB: 64 full partitions, half of them quiet ones that still get records; it reads every record
#   deep     in 128 MiB: one consume of every record in 4 partitions of 8 GiB
#
# "Heap" is the anonymous memory of the supervisor and its workers. "Peak" adds up the largest heap that each has had.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
top=$(realpath "$(dirname "$0")/../../..")
LOGBROKER_BUILD=$(realpath "${LOGBROKER_BUILD:-.}")
# shellcheck source=tests/kit/shell.sh
. "$top/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$top/tests/kit/skip.sh"
# shellcheck source=tests/kit/cgroup.sh
. "$top/tests/kit/cgroup.sh"
helper=${LOGBROKER_TEST_HELPER:-$build/tests/blackbox/memory/helper}
newest=$("$top/tests/kit/last_release.sh")
segment=00000000000000000000
full_records=512000	# of 1 KiB with the header
quiet_records=$((55 * 86400))
quiet_start=1600000000	# as in generate.h
address=127.0.0.1:0
cgroup=

# build_release COMMIT: builds only the broker, once.
build_release() (
	mkdir -p "$top/build/releases/$1" && cd "$top/build/releases/$1" || exit
	[ -e built-broker ] || {
		git -C "$top" archive "$1" | tar -x && autoreconf -i &&
		    CONFIG_SHELL=/bin/sh ./configure -q --disable-dependency-tracking CFLAGS=-O0 &&
		    make -s -j2 logsupervisor logworker && touch built-broker
	}
)

# need_full_log COMMIT: that release writes the log $scratch/COMMIT, once. Each record contains its offset.
need_full_log() {
	local address=$address
	[ ! -d "$scratch/$1" ] || return 0
	build_release "$1" >build.err 2>&1
	topics='t = 1' supervisor=$top/build/releases/$1/logsupervisor start_broker
	seq 1000000 $((1000000 + full_records - 1)) | sed "s/1/$(printf %01010d 0)/" | logbroker produce t
	stop_broker
	mv data/t-0 "$scratch/$1"
	rm -r data
}

# An index with so many small chunks is due for compaction.
need_quiet_log() {
	[ ! -d "$scratch/quiet" ] || return 0
	mkdir "$scratch/quiet"
	"$helper" generate "$scratch/quiet" $quiet_records 45000
}

# link_log DIRECTORY FIRST LAST: makes these partitions of t. Nothing may be appended to their segments.
link_log() {
	local partition others
	mapfile -t others < <(find "$1" -type f ! -name '*.log' ! -name '*.index')
	for partition in $(seq "$2" "$3"); do
		mkdir -p "data/t-$partition"
		ln "$1"/*.log "$1"/*.index "data/t-$partition"
		[ ${#others[@]} -eq 0 ] || cp "${others[@]}" "data/t-$partition"
	done
}

# start_full_broker PARTITIONS [SEGMENT_BYTES]: the default makes the segments full, so that an append starts a new one.
start_full_broker() {
	topics="t = $1"$'\n[log]\nsegment_bytes = '${2:-$((quiet_records * 108))} start_broker
	processes="$broker $(pgrep -P "$broker" | xargs)"
}

# sum_kib FILE KEY
sum_kib() {
	local pid
	for pid in $processes; do
		cat "/proc/$pid/$1"
	done | awk -v key="$2:" '$1 == key { sum += $2 } END { printf "%.0f\n", sum }'
}

# report MOMENT LIMIT_MIB: prints the figures, and notes a peak above the limit or a restarted worker. The case goes on.
report() {
	local heap peak
	if [ "$processes" != "$broker $(pgrep -P "$broker" | xargs)" ]; then
		echo "| $name: $1: a worker was restarted"
		return 1
	fi
	heap=$(sum_kib status RssAnon)
	peak=$(($(sum_kib status VmHWM) - $(sum_kib status RssFile)))
	awk -v what="$name: $1" -v heap="$heap" -v peak=$peak -v limit="$2" -v seconds=$SECONDS \
	    'BEGIN { printf "| %-52s %7.1f %7.1f %6d %6d\n", what, heap / 1024, peak / 1024, limit, seconds }'
	[ $peak -le $(($2 * 1024)) ] || echo "$1" >>over-the-limit.err
}

finish_case() {
	[ ! -e over-the-limit.err ]
	awk '$2 == "error" { print; exit 1 }' broker.err
	stop_broker
}

# consume_lines COUNT ARGUMENT...
consume_lines() {
	[ "$(logbroker consume "${@:2}" 2>>consume.err | wc -l)" -eq "$1" ]
}

case_wide() {
	need_full_log "$newest"
	link_log "$scratch/$newest" 0 999
	start_full_broker 1000
	report "start of 1,000, which read $(($(sum_kib io rchar) >> 20)) MiB" 32
	"$helper" sample "${address#*:}" 1000 $full_records 32
	consume_lines 1024000 --from $((full_records - 1024)) t
	report 'reads of the active segments' 64
	seq 1000 | logbroker produce t
	[ "$(find data -name '*.log' | wc -l)" -eq 2000 ]
	"$helper" sample "${address#*:}" 1000 $full_records 32
	report 'reads of the sealed segments' 64
	finish_case
}

# copy_quiet_end PARTITION: makes a segment that may get appends. The file is sparse: only its end has data.
copy_quiet_end() {
	mkdir "data/t-$1"
	cp "$scratch/quiet/$segment.index" "data/t-$1"
	dd if="$scratch/quiet/$segment.log" of="data/t-$1/$segment.log" bs=1M skip=488 seek=488 status=none
}

is_compacted() {
	[ "$(stat -c %s "data/t-$1/$segment.index")" -lt "$(stat -c %s "$scratch/quiet/$segment.index")" ]
}

# find_last SECONDS COUNT TARGET
find_last() {
	consume_lines "$2" --since "@$((quiet_start + quiet_records - $1))" "$3"
}

case_quiet() {
	local partition
	need_quiet_log
	link_log "$scratch/quiet" 8 31
	for partition in {0..7}; do
		copy_quiet_end "$partition"
	done
	start_full_broker 32 512MiB
	report "start of 32, which read $(($(sum_kib io rchar) >> 20)) MiB" 32
	find_last 100 3200 t
	report 'a FIND in each' 32
	for partition in {0..7}; do
		echo new | logbroker produce -a forced "t/$partition"
	done
	for partition in {0..7}; do
		await is_compacted "$partition"
		find_last 100 101 "t/$partition"
	done
	report 'compaction of 8 indexes' 32
	finish_case
}

run_limited_supervisor() {
	echo 0 >"$cgroup/cgroup.procs"
	exec logsupervisor "$@"
}

# start_limited_broker PARTITIONS
start_limited_broker() {
	kills=$(count_oom_kills "$cgroup")
	evict_files data/t-0/*.{log,index} "data/t-$(($1 - 1))"/*.{log,index}
	supervisor=run_limited_supervisor start_full_broker "$1"
}

finish_limited_case() {
	[ "$(count_oom_kills "$cgroup")" -eq "$kills" ]
	finish_case
}

# Writes about one record a second to each quiet partition. It begins when the replay has learned where the logs end.
write_slowly() {
	local partition
	await test -e replaying
	until [ -e replayed ]; do
		for partition in {0..31}; do
			echo slow | tee -a sent | logbroker produce "t/$partition"
		done
		sleep 1
	done
}

case_replay() {
	local writer
	need_full_log "$newest"
	need_quiet_log
	link_log "$scratch/quiet" 0 31
	link_log "$scratch/$newest" 32 63
	start_limited_broker 64
	report 'start of 64 in 128 MiB' 32
	write_slowly &
	writer=$!
	logbroker consume t | { read -rn 1; touch replaying; wc -l >count; }
	touch replayed
	wait $writer
	[ "$(<count)" -eq $((32 * (quiet_records + full_records))) ]
	consume_lines "$(wc -l <sent)" -p "$(seq -s , 0 31)" --from $quiet_records t
	report "replay of all, beside $(wc -l <sent) appends" 64
	finish_limited_case
}

# The 17 segments are links to one. A first broker builds their manifest and indexes.
case_deep() {
	local base
	need_full_log "$newest"
	mkdir -p data/t-0
	for base in $(seq 0 $full_records $((16 * full_records))); do
		ln "$scratch/$newest/$segment.log" "data/t-0/$(printf %020d "$base").log"
	done
	start_full_broker 1
	for base in $(seq 0 $full_records $((16 * full_records))); do
		consume_lines 1 --from $((base + full_records - 1)) -n 1 t/0
	done
	stop_broker
	link_log data/t-0 1 3
	start_limited_broker 4
	consume_lines $((4 * 17 * full_records)) t
	report 'consume of 4 x 8.3 GiB in 128 MiB' 16
	finish_limited_case
}

clean_up() {
	[ -z "$cgroup" ] || await rmdir "$cgroup" 2>/dev/null
	rm -rf "$scratch"
}

[ $# -gt 0 ] || set -- wide quiet replay deep
for name; do
	declare -F "case_$name" >/dev/null ||
	    { echo "$0: unknown case '$name'; the top of this file lists the cases" >&2; exit 64; }
done
[ -x "$helper" ] || { echo "$0: $helper is missing; run ./runtests memory" >&2; exit 64; }
trap clean_up EXIT
ulimit -n hard
cgroup=$(make_memory_cgroup 128)
printf '| %-52s %7s %7s %6s %6s\n' 'MiB, and seconds since the first case' heap peak limit time
for name; do
	if [[ $name != quiet ]] && ! git -C "$top" cat-file -e "$newest"; then
		skip 'no git history' "$name"
	elif [[ $name =~ replay|deep && -z $cgroup ]]; then
		skip 'cannot limit memory in a cgroup' "$name"
	else
		check "case_$name"
	fi
done
finish
