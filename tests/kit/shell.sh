# shellcheck shell=bash
# Sourced by the shell tests that run a broker. They start in the build directory; each check runs in a directory of its own.

build=${LOGBROKER_BUILD:-$PWD}
scratch=$(realpath "$(mktemp -d)")
trap 'rm -rf "$scratch"' EXIT
checks=0
failures=0
export LC_ALL=C LOGBROKER_CONTROL=control.sock
unset NOTIFY_SOCKET SYSTEMD_EXEC_PID
PATH=$build:$PATH

# check FUNCTION [ARGUMENT...]: one test. Its first failing command fails it. A kit may set $check_wrapper, which then calls it.
check() {
	[[ ${LOGBROKER_TEST_OMIT:-} != *" $1 "* && ${LOGBROKER_TEST_ONLY:-$1} == "$1" ]] || return 0
	local directory=$scratch/$((checks += 1)) status
	mkdir "$directory"
	(
		set -eEo pipefail
		trap 'echo "FAIL line $LINENO: $BASH_COMMAND"' ERR
		trap 'kill -KILL $(jobs -p) 2>/dev/null || :' EXIT
		cd "$directory"
		[ ! -p /dev/stdout ] || exec >"$directory.out"	# With a checkpoint, the tool refuses to inherit a pipe to a pager.
		${check_wrapper:+"$check_wrapper"} "$@"
	)
	status=$?
	[ ! -e "$directory.out" ] || cat "$directory.out"
	if [ $status -ne 0 ]; then
		tail -n 10 "$directory"/*.err 2>/dev/null
		echo "$0:1:F:shell:$*:0: failed"
		failures=$((failures + 1))
	fi
	rm -rf "$directory"
}

# Prints the sums as Check does.
finish() {
	[[ $checks -gt 0 || -z ${LOGBROKER_TEST_OMIT:-}${LOGBROKER_TEST_ONLY:-} ]] || return 0	# All its checks are left out.
	echo "$((100 * (checks - failures) / checks))%: Checks: $checks, Failures: $failures, Errors: 0"
	[ $failures -eq 0 ]
}

# await COMMAND...: repeats it until it succeeds, for two minutes at most. A long wait polls less often, to spare the processors.
await() {
	local deadline=$((SECONDS + 120)) polls=0
	until "$@"; do
		[ $SECONDS -lt $deadline ] || return 1
		sleep "0.0$((++polls < 5 ? 1 : 5))"	# With a short `read -t`, bash 5.2 can block random signals.
	done
}

# has_status STATUS COMMAND...: fails at any other status, also at 0.
has_status() {
	local status=0
	"${@:2}" || status=$?
	[ "$status" -eq "$1" ]
}

# terminate_first_process PID: sends SIGTERM to the child of this "unshare -pf", and expects the status of that signal.
terminate_first_process() {
	local status=0
	kill "$(pgrep -P "$1")"
	await test ! -e "/proc/$1"
	wait "$1" || status=$?
	[ $status -eq 143 ]
}

# Starts $supervisor (default: this build's) with $topics (default: t in four partitions) and $broker_keys.
# $LOGBROKER_TEST_WORKERS is the value of `workers` (default: 2).
# The first start takes a free port. Later starts keep it, which is safe on a loopback address that no other test uses.
start_broker() {
	address=${address:-127.$((BASHPID / 65536 + 1)).$((BASHPID / 256 % 256)).$((BASHPID % 256)):0}
	printf '[broker]\nlisten = %s\nhttp = off\ncontrol = %s\ndata_dir = %s\nworkers = %s\n%s\n[topics]\n%s\n' \
	    "$address" "$PWD/control.sock" "$PWD/data" "${LOGBROKER_TEST_WORKERS:-2}" "${broker_keys:-}" \
	    "${topics:-t = 4}" >broker.ini
	: >broker.err
	"${supervisor:-logsupervisor}" -f broker.ini 2>>broker.err 3>&- &
	broker=$!
	await read_ready_address
	export LOGBROKER_ADDR=$address
}

# Sets $address from the broker's ready line. It starts no process, because hundreds of checks poll with it.
read_ready_address() {
	local pattern=$'(^|\n)ready: listen=([^ \n]*)'
	[[ $(<broker.err) =~ $pattern ]] && address=${BASH_REMATCH[2]}
}

# signal_broker SIGNAL: to the supervisor and its workers at once, as systemd sends it.
signal_broker() {
	local workers=()
	read -ra workers 2>/dev/null <"/proc/$broker/task/$broker/children" || :
	kill "-$1" "$broker" "${workers[@]}" 2>/dev/null || :
}

# close_running_partition NAME: removes its segments and kills the broker's children. They are frozen first, or a worker could
# notice the removal, and fail the partition instead.
close_running_partition() {
	local children
	read -ra children <"/proc/$broker/task/$broker/children" || :
	kill -STOP "${children[@]}"
	rm "data/$1"/*.log
	kill -KILL "${children[@]}"
	await eval "logbroker topics -o jsonl 2>report.err | grep -q '\"status\":\"closed\"'"
}

stop_broker() {
	signal_broker TERM
	wait "$broker"
}

# Killed workers can hold the lock a little longer than their supervisor lives.
kill_broker() {
	signal_broker STOP	# or a worker could see its supervisor die, and stop cleanly
	{ signal_broker KILL; wait "$broker" || :; } 2>/dev/null
	[ ! -e data/lock ] || await flock -n data/lock true
}
