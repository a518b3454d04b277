# shellcheck shell=bash
# Sourced by the tests of backup, restore and trim. See also kit/tool.sh.
#
# shellcheck disable=SC2034 # the tests and kit/tool.sh use the variables

# shellcheck source=tests/kit/tool.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit/tool.sh"

first=00000000000000000000.log
die="kill -9 \$PPID"	# a command for interrupt_at

# A segment holds ten records of `put`.
start_with_small_segments() {
	start 'segment_bytes = 1KiB' 'retention_check_interval = 10ms'
}

# put FIRST LAST: produces these numbers to t durably. With checksums, each takes 100 bytes.
put() {
	seq -f %092g "$1" "$2" | logbroker produce -a forced --batch-records 5 --linger 20s t
}

# holds FIRST LAST: t has exactly these records.
holds() {
	logbroker consume t | cmp - <(seq -f %092g "$1" "$2")
}

reload() {
	workers_may_die=yes
	logbroker reload >out
}

# interrupt_at CALL COMMAND ARGUMENT...: runs logbroker with tests/faults/interrupt_preload.c. Its output goes to the file "out".
interrupt_at() {
	INTERRUPT_AT=$1 INTERRUPT_WITH=$2 preloading interrupt.so logbroker "${@:3}" >out
}

# tool ARGUMENT...: the same without an interruption.
tool() {
	interrupt_at 0 : "$@"
}

# copied START END BYTES: the tool's last run has reported this for t/0.
copied() {
	grep ^t/0 out
	printed "t/0: start $1, end $2, $3 bytes copied"
}

# fails STATUS ARGUMENT...: the tool exits with this status, and reports no copy of t/0.
fails() {
	has_status "$1" tool "${@:2}"
	has_lines 0 ^t/0 out
}

# switch_to BACKUP: restarts the broker on a restored and verified copy.
switch_to() {
	stop
	rm -r data
	tool restore "$1" data
	logbroker verify data >&2
	start
}

# flip FILE POSITION: changes one bit, and keeps the time of the file.
flip() {
	local byte
	touch -r "$1" stamp
	printf -v byte '\\x%02x' $(($(od -An -tu1 -j"$2" -N1 "$1") ^ 2))
	printf %b "$byte" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
	touch -r stamp "$1"
}

# list_unflushed DIRECTORY: prints each name in it that has no fsync in the file "flushed".
list_unflushed() {
	local name
	find "$1" -printf '%f\n' | while read -r name; do
		grep -qx "fsync $name" flushed || echo "$name"
	done
}

# Prints the kinds of calls in the file "calls", without repetitions in a row.
summarize_calls() {
	cut -d ' ' -f 1 calls | uniq | xargs
}

supervisor_with_bad_disk() {
	BADSYNC_FILE=$PWD/badsync LD_PRELOAD=$build/tests/faults/badsync.so \
	    ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 exec logsupervisor "$@"
}

# start_with_bad_disk [SETTING...]
start_with_bad_disk() {
	supervisor=supervisor_with_bad_disk start "$@"
}

# let_flushes hold|fail|work: see tests/faults/badsync.c.
let_flushes() {
	printf %s "$1" >badsync.next
	mv badsync.next badsync
}

# run_mounting_checks NAME...: runs this script with the argument "mounts" in a mount namespace, or skips these checks.
run_mounting_checks() {
	local unshare=(unshare --mount)
	[ $EUID -eq 0 ] || unshare+=(--map-root-user)
	if "${unshare[@]}" true; then
		"${unshare[@]}" bash "$0" mounts
	else
		skip 'cannot mount' "$@"
	fi
}

# mount_tmpfs DIRECTORY OPTIONS: until the end of the check.
mount_tmpfs() {
	mounted=$PWD/$1
	mkdir "$1"
	mount -t tmpfs -o "$2" none "$1"
	trap 'kill -KILL $(jobs -p) 2>/dev/null || :; umount -l "$mounted"' EXIT
}
