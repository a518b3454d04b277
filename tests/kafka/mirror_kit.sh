# shellcheck shell=bash
# Sourced by the tests of mirror, status and verify.

# shellcheck source=tests/kafka/mock.sh
. "$(dirname "${BASH_SOURCE[0]}")/mock.sh"

# start_both PARTITIONS [KEY=VALUE...]: the mock cluster, and a broker with topic t and these [log] settings.
start_both() {
	topics=$(printf '%s\n' "t = $1" "${2:+[log]}" "${@:2}")
	start_mock 1
	start_broker
}

# append PARTITION: each line of standard input becomes a flushed record.
append() {
	logbroker produce t -p "$1" -a forced >/dev/null 2>produce.err
}

# put_in_kafka VALUE...
put_in_kafka() {
	local value
	for value; do
		mock produce t 0 "$value"
	done
}

# start_mirror ARGUMENT...
start_mirror() {
	: >mirror.err
	logbroker-kafka mirror -F kafka.conf "$@" 2>>mirror.err &
	mirror=$!
}

# mirror_ends CODE PATTERN
mirror_ends() {
	local code=0
	await test ! -d "/proc/$mirror"
	wait "$mirror" || code=$?
	[ $code -eq "$1" ] && grep -q "$2" mirror.err
}

# gives CODE PATTERN VERB [OPTION...]: the verb exits with the code, and prints the pattern.
gives() {
	local code=0
	timeout 120 logbroker-kafka "${@:3}" -F kafka.conf t >verb.err 2>&1 || code=$?
	[ $code -eq "$1" ] && grep -q "$2" verb.err
}

has_no_lag() {
	gives 0 LAG status || { sleep 0.2 && false; }
}

await_copy() {
	await grep -q mirroring mirror.err
	await has_no_lag
	gives 0 equal verify
}

run_and_stop() {
	"$@"
	[ -z "${broker:-}" ] || kill_broker
}

# Like check, but in the background, because each start of a mirror waits for a second. End with finish_together.
together=()
check_together() {
	{ check run_and_stop "$@"; [ "$failures" -eq 0 ]; } &
	together+=($!)
	checks=$((checks + 1))
}

finish_together() {
	local job
	for job in "${together[@]}"; do
		wait "$job" || failures=$((failures + 1))
	done
	finish
}
