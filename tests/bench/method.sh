# shellcheck shell=bash
# Runs rows and prints their tables. README describes the BENCH_ variables.
#
# A row is a function row_NAME that runs in a directory and a subshell of its own. It passes its sides to `alternate` and
# prints the samples with `show`. A side is a command that prints lines of "KEY VALUE". The first error ends the row.
set -u
export LC_ALL=C
# shellcheck source=tests/kit/cgroup.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit/cgroup.sh"
# shellcheck source=tests/faults/slowdisk/disk.sh
. "$(dirname "${BASH_SOURCE[0]}")/../faults/slowdisk/disk.sh"

rounds=${BENCH_ROUNDS:-5}
seconds=${BENCH_SECONDS:-3}
long_seconds=${BENCH_LONG:-40}
# shellcheck disable=SC2034 # for the rows with Kafka, which looks a quarter slower after only 30 s
warmup_s=${BENCH_WARMUP:-120}
read -r ms long_ms < <(awk -v short="$seconds" -v long="$long_seconds" 'BEGIN { printf "%d %d\n", short * 1000, long * 1000 }')
build=$(realpath "${BENCH_BUILD:-.}")
before_build=${BENCH_BEFORE:+$(realpath -m "$BENCH_BEFORE")}
PATH=$PWD/tests/bench:$build:$PATH

fail() {
	echo "bench: $*" >&2
	exit 1
}

need() {
	local program
	for program; do
		type -P "$program" >/dev/null || fail "$program is missing; see tests/bench/README"
	done
}

need_disk() {
	case $(stat -f -c %T .) in
	tmpfs | ramfs) fail "$row needs a disk, but ${scratch%/*} is in memory; set BENCH_DIR" ;;
	esac
}

# limit_memory MIB: puts the rest of the row into a memory cgroup. Returns 1 if it cannot make one.
limit_memory() {
	make_memory_cgroup "$1" >"$scratch/cgroup" 2>/dev/null && echo 0 >"$(<"$scratch/cgroup")/cgroup.procs"
}

# Killed processes take a moment to leave the cgroup.
remove_cgroup() {
	local deadline=$((SECONDS + 30))
	[ -s "$scratch/cgroup" ] || return 0
	until rmdir "$(<"$scratch/cgroup")" 2>/dev/null || [ $SECONDS -ge $deadline ]; do
		sleep 0.01
	done
	rm "$scratch/cgroup"
}

# A row has one disk, or one for each side.
release_disks() {
	local directory
	for directory in "$scratch/${row:-}"{,/side-*}; do
		release_disk "$directory"
	done
}

# await_line PID FILE PATTERN: waits until the process has written a matching line to the file.
await_line() {
	local deadline=$((SECONDS + 300))
	until grep -qs "$3" "$2"; do
		[[ -d /proc/$1 && $SECONDS -lt $deadline ]] || grep -qs "$3" "$2" || fail "no '$3' in $2: $(tail -n 5 "$2")"
		sleep 0.01
	done
}

# kill_tree PID...: kills child processes and their descendants. A stopped supervisor cannot replace its workers.
kill_tree() {
	local pid child
	for pid; do
		kill -STOP "$pid" || continue
		for child in $(pgrep -P "$pid"); do
			kill_tree "$child"
		done
		kill -KILL "$pid" || :
		wait "$pid" || :
	done 2>/dev/null
}

kill_jobs() {
	# shellcheck disable=SC2046 # one word for each pid
	kill_tree $(jobs -p)
}

# alternate SIDE...: runs each side once per round, in reverse order in every second round. A side is "COMMAND" or
# "NAME: COMMAND", and is split into words. Without a name it has its number, from 1.
alternate() {
	local round turn side name
	: >samples
	for ((round = 0; round < rounds; round++)); do
		for ((turn = 1; turn <= $#; turn++)); do
			name=$((round % 2 ? $# + 1 - turn : turn))
			side=${!name}
			[[ $side != *:\ * ]] || name=${side%%: *}
			${side#*: } >sample
			sed "s/^/$name /" sample >>samples
		done
	done
}

# summarize SIDE: prints the median, minimum and maximum of the current key.
summarize() {
	awk -v side="$1" -v key="$key" '$1 == side && $2 == key && $3 ~ /^-?[0-9]/ { print $3 }' samples | sort -g |
	    awk -v rounds="$rounds" -v divisor="$divisor" '{ value[NR] = $1 / divisor } END {
		if (NR != rounds) exit 1
		print (value[int((NR + 1) / 2)] + value[int(NR / 2) + 1]) / 2, value[1], value[NR]
	    }' || fail "side $1 of $row did not report $key in every round"
}

# find_highest SIDE...: prints the side with the highest median of the current key.
find_highest() {
	local side
	for side; do
		echo "$(summarize "$side") $side"
	done | sort -g | awk 'END { print $4 }'
}

title() {
	printf '\n%s: %s\n' "$row" "$*"
}

# figure KEY UNIT [DIVISOR]: selects what `show` prints.
figure() {
	key=$1 unit=$2 divisor=${3:-1}
}

# show SIDE LABEL [BASELINE_SIDE [GOAL]]: a goal such as '>=0.9x' limits the ratio, and one such as '<=50' the median.
# With $every_round, the latter limits the maximum.
show() {
	local values baseline=0
	values=$(summarize "$1")
	[ -z "${3:-}" ] || baseline=$(summarize "$3")
	awk -v label="$2" -v unit="$unit" -v goal="${4:-}" -v every_round="${every_round:-}" '
	    function digits(x) { return sprintf(x >= 99.95 || x == 0 ? "%.0f" : x >= 9.995 ? "%.1f" :'\
' x >= 0.1 ? "%.2f" : "%.3f", x) }
	    {
		ratio = $4 > 0 ? $1 / $4 : 0
		reached = goal ~ /x/ ? ratio : every_round ? $3 : $1
		limit = substr(goal, 3) + 0
		if (goal != "")
			goal = sprintf("%-7s %s", goal, (goal ~ /^>/ ? reached >= limit : reached <= limit) ? "met" : "missed")
		line = sprintf("  %-23s %6s %-6s %-11s %5s  %s", label, digits($1), unit, digits($2) "-" digits($3),
		    $4 > 0 ? digits(ratio) : "", goal)
		sub(/ +$/, "", line)
		print line
	    }' <<<"$values $baseline"
}

describe_machine() {
	echo "$(nproc) x $(lscpu | sed -n '/^Model name/ { s/.*: *//p; q }')," \
	    "$(awk '/^MemTotal/ { printf "%.0f", $2 / 2 ^ 20 }' /proc/meminfo) GiB, $(uname -srm)"
	df --output=fstype,source "$scratch" | awk 'NR == 2 { print $1 " on " $2 ", TCP on loopback" }'
	echo "$(logbroker --version), rounds: $rounds of $seconds s${before_build:+, before: $before_build}"
}

# check_settings ROW...
check_settings() {
	[[ $rounds =~ ^[1-9][0-9]*$ && $seconds$long_seconds =~ ^[0-9.]+$ && $ms -gt 0 && $long_ms -ge 1000 ]] ||
	    fail "BENCH_ROUNDS must be a number such as 5, BENCH_SECONDS one such as 0.5, and BENCH_LONG at least 1"
	for row; do
		declare -F "row_$row" >/dev/null ||
		    fail "unknown row '$row' (known: $(compgen -A function row_ | cut -c 5- | sort -V | xargs))"
	done
	need "$build"/{logbroker,logsupervisor,logworker} "$PWD/tests/bench/probe" pgrep
	[ -z "$before_build" ] || need "$before_build"/{logbroker,logsupervisor,logworker}
}

# Sets scratch to a new directory, and memory_scratch to a name on tmpfs. Both are removed on exit.
make_scratch() {
	scratch=$(mktemp -d "$(realpath "${BENCH_DIR:-.}")/bench-XXXXXX") || exit 1
	memory_scratch=/dev/shm/${scratch##*/}
	trap 'kill_jobs; remove_cgroup; release_disks; rm -rf "$scratch" "$memory_scratch"' EXIT
	trap 'exit 1' INT TERM HUP
}

# run_rows ROW...: continues after a row that fails, and then returns 1. A missed goal is not a failure.
run_rows() {
	local status=0
	ulimit -n hard
	describe_machine | fold -s -w 73
	printf '\n%32s %-6s %-11s %5s  %s\n' median '' range ratio goal
	for row; do
		(
			set -eo pipefail
			trap kill_jobs EXIT
			mkdir "$scratch/$row"
			cd "$scratch/$row"
			"row_$row"
		) &
		wait $! || { title "not measured"; status=1; }
		remove_cgroup
		release_disks
		rm -rf "${scratch:?}/$row"
	done
	return $status
}
