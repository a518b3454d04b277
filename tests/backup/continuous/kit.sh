# shellcheck shell=bash
# Sourced by the tests of the continuous backup. A check's directory has the broker's "data", the writer's "state", the
# destination "dest", and "restored". The writer logs to writer.err, and other commands to out and command.err.
#
# shellcheck disable=SC2034,SC2120 # the tests use the variables, and pass the options
# No check needs a disk, but some need more than the 64 MiB of a container's /dev/shm.
[[ ! -w /dev/shm || $(stat -f -c '%a * %S' /dev/shm) -lt $((1 << 30)) ]] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"
# shellcheck source=tests/kit/wallclock.sh
. "$(dirname "$0")/../../kit/wallclock.sh"

if [ "${WITH_ZSTD:-yes}" = no ]; then
	skip 'built without libzstd' "${0##*/}"
	finish
	exit
fi

minute=60
hour=3600
day=86400
dest=dest
topics=$'t = 1\nu = 1'
broker_keys=$'[topic t]\nsegment_bytes = 1KiB'	# ten records of put
first_segment=data/t-0/00000000000000000000.log
launcher=()
LOGBROKER_TEST_WORKERS=1

# check_if CONDITION REASON FUNCTION...: runs the checks, or skips them if the function CONDITION fails.
check_if() {
	local name
	if "$1" &>/dev/null; then
		for name in "${@:3}"; do
			check "$name"
		done
	else
		skip "$2" "${@:3}"
	fi
}

# Makes the modes of files apply to the writer, also for root.
obey_modes() {
	[ $EUID -ne 0 ] || launcher=(setpriv '--bounding-set=-dac_override,-dac_read_search' --inh-caps=-all)
}

can_obey_modes() (
	obey_modes
	install -m 0 /dev/null "$scratch/closed" && "${launcher[@]}" true && ! "${launcher[@]}" cat "$scratch/closed"
)

# ---- records and files ----

# put FIRST LAST [TOPIC]: produces these numbers without a flush. With checksums, each takes 100 bytes.
put() {
	seq -f %092g "$1" "$2" | logbroker produce --batch-records 5 --linger 20s "${3:-t}"
}

# put_noise BYTES: appends one record to u that does not compress, and keeps it in the file "noise".
put_noise() {
	head -c "$1" /dev/urandom >noise
	logbroker produce --framing none u noise
}

# flip FILE POSITION: changes one bit, and keeps the time of the file.
flip() {
	touch -r "$1" stamp
	printf %b "$(printf '\\x%02x' $(($(od -An -tu1 -j"$2" -N1 "$1") ^ 2)))" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
	touch -r stamp "$1"
}

# pieces [FOLDER_NUMBER]: prints their paths in order.
pieces() {
	printf '%s\n' dest/*"${1:-}"-*Z-*/*/*
}

last_piece() {
	pieces "$@" | tail -n 1
}

has_point() {
	compgen -G "dest/00000$1-*/*/*.point${suffix:-}" >/dev/null
}

folders_are() {
	local names=(dest/0*)
	names=("${names[@]#dest/00000}")
	[ "${names[*]%%-*}" = "$*" ]
}

# time_of PIECE: as the tool prints it.
time_of() {
	sed -E 's/^[0-9]+-(....)(..)(..T..)(..)([0-9.]+Z).*/\1-\2-\3:\4:\5/' <<<"${1##*/}"
}

# describe DIRECTORY...: the output changes with any write there.
describe() {
	find "$@" -printf '%p %i %s %C@\n' | sort
}

# ---- commands ----

# exits STATUS ARGUMENT...: runs the tool.
exits() {
	has_status "$1" timeout 120 logbroker "${@:2}" >out 2>command.err
}

said() {
	grep -qE -- "$1" command.err
}

# restore STATUS [OPTION...]
restore() {
	rm -rf restored positions
	exits "$1" restore "${@:2}" "$dest" restored
}

# holds FIRST LAST [TOPIC]: the restored log has exactly these numbers, at the offsets at which put stored them.
holds() {
	grep -q "^${3:-t}/0: start $(($1 - 1)), end $2," out
	logbroker dump --framing lines "restored/${3:-t}-0" | cmp - <(seq -f %092g "$1" "$2")
}

# restores FIRST LAST [OPTION...]
restores() {
	restore 0 "${@:3}"
	holds "$1" "$2"
	logbroker verify restored >verify.err
}

serve_restored() {
	stop_broker
	rm -r data
	mv restored data
	start_broker
}

# ---- the writer ----

# launch_writer [OPTION...]: by default it has no timeout, because `pass` would trigger one.
launch_writer() {
	[[ $* == *--every* ]] || set -- --every 20ms "$@"
	[[ $* == *--timeout* ]] || set -- --timeout off "$@"
	truncate -s 0 reports writer.err
	truncate -s 24 monotonic
	REPORTS_FILE=$PWD/reports CLOCKHOLD_FILE=$PWD/monotonic WALLCLOCK_FILE=$PWD/clock \
	    LD_PRELOAD="$build/tests/faults/wallclock.so $build/tests/backup/continuous/reports.so" \
	    ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 \
	    "${launcher[@]}" logbroker backup --continuous --state state "$@" "$dest" 2>>writer.err &
	writer=$!
}

# start_writer [OPTION...]: returns after its first point.
start_writer() {
	launch_writer "$@"
	logs 'is up to date'
}

has_ended() {
	[ ! -e "/proc/$1" ]
}

# writer_exits STATUS
writer_exits() {
	await has_ended "$writer"
	has_status "$1" wait "$writer"
}

# stop_writer [STATUS]
stop_writer() {
	kill "$writer"
	writer_exits "${1:-0}"
}

kill_writer() {
	{ kill -KILL "$writer"; wait "$writer" || :; } 2>/dev/null
}

# back_up [OPTION...]: sends one point.
back_up() {
	start_writer --every 1h "$@"
	stop_writer
}

# Like back_up, but without a last round, which may send a further point if the broker has written an index meanwhile.
send_one_piece() {
	start_writer --every 1h
	kill_writer
}

succeeds_or_writer_ended() {
	"$@" || has_ended "$writer"
}

# eventually COMMAND...: like await, but fails as soon as the writer has ended.
eventually() {
	await succeeds_or_writer_ended "$@"
	kill -0 "$writer"
}

# logs PATTERN: waits for this line of the writer.
logs() {
	eventually grep -qE -- "$1" writer.err
}

logged_once() {
	[ "$(grep -cE -- "$1" writer.err)" -eq 1 ]
}

has_reported() {
	local lines
	mapfile lines <reports
	[ ${#lines[@]} -ge "$1" ]
}

# await_rounds [COUNT]: waits until so many further rounds have begun and ended. A first copy, and each piece of a long round,
# count as one more.
await_rounds() {
	eventually has_reported $(($(wc -l <reports) + ${1:-1} + 1))
}

# send FIRST LAST [TOPIC]: like put, and waits for a round.
send() {
	put "$@"
	await_rounds
}

# move_monotonic SECONDS: moves the writer's CLOCK_MONOTONIC, by offset_ns in tests/kit/clockhold.h.
move_monotonic() {
	local bits bytes=''
	passed_ns=$((${passed_ns:-0} + $1 * 1000000000))
	for bits in {0..56..8}; do
		printf -v bytes '%s\\x%02x' "$bytes" $((passed_ns >> bits & 255))
	done
	printf %b "$bytes" | dd of=monotonic bs=8 seek=2 iflag=fullblock conv=notrunc status=none
}

# The writer is quiet about a missing broker for its first half minute.
is_missing_its_broker() {
	move_monotonic 1
	grep -q 'the broker is unavailable' writer.err
}

# pass SECONDS: the same, and waits for a round.
pass() {
	move_monotonic "$1"
	has_ended "$writer" || await_rounds
}

# age_is -lt|-ge SECONDS: compares the age that the broker shows.
age_is() {
	local age
	age=$(curl -sS --unix-socket control.sock http://localhost/metrics | sed -n 's/^logbroker_backup_age_seconds //p')
	test "${age%.*}" "$1" "$2"
}

# problems_are [NAME...]: those that the broker shows.
problems_are() {
	[ "$(curl -sS --unix-socket control.sock http://localhost/metrics |
	    sed -n 's/^logbroker_backup_problem{name="\(.*\)"} 1$/\1/p' | xargs)" = "$*" ]
}

# The age of a late backup grows with the clock, although rounds run.
is_late() {
	await_rounds
	pass $((20 * minute))
	await_rounds
	age_is -ge $((20 * minute))
}

catches_up() {
	eventually age_is -lt $((20 * minute))
}

# await_folder NUMBER: until it has replaced its predecessor.
await_folder() {
	eventually has_point "$1"
	await_rounds
}
