# shellcheck shell=bash
# Sourced in place of shell.sh by the tests that run the tool as a user types it.
#
# A check's standard output and standard error go to files, which `printed` and `said` examine. A check also fails if it prints
# anything else, if a worker dies, if the broker does not stop cleanly at the end, or if a sanitizer reports an error.

# shellcheck source=tests/kit/shell.sh
. "$(dirname "${BASH_SOURCE[0]}")/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "${BASH_SOURCE[0]}")/skip.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "${BASH_SOURCE[0]}")/wallclock.sh"

check_wrapper=watch_check
topics=$'t = 1\nt2 = 2'
# shellcheck disable=SC2034 # scripts that work with any placement go back to it
usual_workers=${LOGBROKER_TEST_WORKERS:-2}
LOGBROKER_TEST_WORKERS=1

watch_check() {
	local check_pid=$BASHPID address=unix:$PWD/sock broker='' worker_pids='' workers_may_die=''
	local stdout=$PWD/stdout stderr=$PWD/stderr.err
	exec </dev/null >>"$stdout" 2>>"$stderr"
	trap 'echo "FAIL line $LINENO, called from ${BASH_LINENO[*]}: $BASH_COMMAND" >>"$stderr"' ERR
	end_hanging_check &
	"$@"
	printed
	[ -z "$broker" ] || stop
	has_no_sanitizer_report "$stderr"
}

# The limit grows with the same variables as that of a Check test.
end_hanging_check() {
	read -r -t $((120 * ${CK_TIMEOUT_MULTIPLIER:-1} * ${LOGBROKER_TEST_SCALE:-1})) <> <(:) || :
	echo 'FAIL the check has timed out' >&2
	kill "$check_pid"
}

# has_no_sanitizer_report FILE
has_no_sanitizer_report() {
	[[ ! $(<"$1") =~ Sanitizer|runtime\ error|Assertion ]] || { cat "$1" >&2 && false; }
}

# printed [LINE...]: the check has printed exactly these lines since the last call.
# shellcheck disable=SC2120 # the tests pass the lines
printed() {
	local text='' expected=''
	[ $# -eq 0 ] || printf -v expected '%s\n' "$@"
	if IFS= read -r -d '' text <"$stdout" || [ "$text" != "$expected" ]; then
		printf '%s' "$expected" | diff -a - "$stdout" >&2
	fi
	: >"$stdout"
}

# said TEXT: the check's standard error contains the text.
said() {
	[[ $(<"$stderr") == *"$1"* ]]
}

# has_lines COUNT PATTERN FILE: so many lines match the pattern.
has_lines() {
	[ "$(grep -c -e "$2" "$3" || :)" -eq "$1" ]
}

# positions_are OFFSETS: the checkpoint in the file "cp" has these offsets, with a blank between two.
positions_are() {
	[ "$(sed -n 's/^partition [0-9]* //p' cp | xargs)" = "$1" ]
}

# preloading LIBRARY COMMAND...: the library is in tests/faults.
preloading() {
	LD_PRELOAD=$build/tests/faults/$1 ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 "${@:2}"
}

# ---- the broker ----

# start [SETTING...]: starts the broker with $topics. The settings are those of the topic t, until the next start.
# shellcheck disable=SC2120 # the tests pass the settings
start() {
	local topics=$topics
	[ $# -eq 0 ] || printf -v topics '%s\n' "$topics" '[topic t]' "$@"
	start_broker
	worker_pids=$(<"/proc/$broker/task/$broker/children")
}

# A check that replaces or kills a worker sets $workers_may_die.
stop() {
	[[ -n $workers_may_die || $(<"/proc/$broker/task/$broker/children") == "$worker_pids" ]]
	kill "$broker"
	await_stop
}

await_stop() {
	wait "$broker"
	broker=
	has_no_sanitizer_report broker.err
}

crash() {
	kill_broker
	broker=
	has_no_sanitizer_report broker.err
}

restart() {
	stop
	start
}

# ---- a clock that a stall does not move ----

# Starts the monotonic clock for `paced`. It runs at about the real speed, but only while all programs of the check sleep.
start_pacing() {
	local uptime
	read -r uptime _ </proc/uptime
	paced_ns=$((${uptime%.*} * 1000000000))
	printf '\1' >paced.clock
	truncate -s 24 paced.clock
	advance_paced_clock
	while sleep 0.04; do
		if other_programs_sleep; then
			advance_paced_clock
		fi
	done &
}

# Adds 50 ms to latest_ns in tests/kit/clockhold.h.
advance_paced_clock() {
	local bits bytes=''
	paced_ns=$((paced_ns + 50000000))
	for bits in {0..56..8}; do
		printf -v bytes '%s\\x%02x' "$bytes" $((paced_ns >> bits & 255))
	done
	printf %b "$bytes" | dd of=paced.clock bs=8 seek=1 iflag=fullblock conv=notrunc status=none
}

other_programs_sleep() {
	local child children=()
	read -ra children <"/proc/$check_pid/task/$check_pid/children" || :
	for child in "${children[@]}"; do
		[ "$child" -eq $BASHPID ] || is_asleep "$child" || return
	done
}

# paced COMMAND...: runs it on that clock, so that a stall of the machine causes no timeout.
# With $ORIGIN, the shell of --exec does not find the library. It could not load one that was built with a sanitizer.
paced() {
	CLOCKHOLD_FILE=$PWD/paced.clock LD_PRELOAD=\$ORIGIN/tests/faults/wallclock.so \
	    ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 "$@"
}
