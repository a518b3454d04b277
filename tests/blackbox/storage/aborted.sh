#!/bin/bash
# After ext4 has aborted its journal, a flush can return 0 and store nothing. The part cuts shows that on a real thin volume.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

# on_ext4 COMMAND...: faults/aborted_preload.c explains the variables.
on_ext4() {
	LD_PRELOAD=$build/tests/faults/aborted.so ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 "$@"
}

# abort_after_one_record [VARIABLE=VALUE]
abort_after_one_record() {
	[ $# -eq 0 ] || export "${1?}"
	on_ext4 start_broker
	echo first | logbroker produce -a forced t/0
	touch aborted
}

an_append_is_refused() {
	abort_after_one_record "$1"
	echo second | has_status 3 logbroker produce -a forced t/0 2>produce.err
	grep -q STORAGE_FAILURE produce.err
	kill_broker
}

a_record_that_appears_later_is_not_counted_as_refused() {
	abort_after_one_record
	echo second | has_status 3 logbroker produce -a forced t/0 2>produce.err
	grep -q ' 0 refused, 1 sent without an answer' produce.err
	grep -q 'may or may not be in the log' produce.err
	kill_broker
	start_broker
	[ "$(logbroker consume t/0 | xargs)" = 'first second' ]
	stop_broker
}

an_append_is_acknowledged() {
	abort_after_one_record "$1"
	echo second | logbroker produce -a forced t/0
	stop_broker
}

an_append_to_a_segment_without_a_durable_name_is_refused() {
	topics=$'t = 1\n[log]\nsegment_bytes = 64KiB'
	abort_after_one_record ABORTED_ONLY=directories
	printf '%040000d\n' 2 | logbroker produce -a forced t/0
	printf '%040000d\n' 3 | has_status 3 logbroker produce -a forced t/0 2>produce.err
	kill_broker
}

# the_tool_fails WORD...: only the tool's file system is aborted. The same command then succeeds on an intact one.
the_tool_fails() {
	start_broker
	echo first | logbroker produce -a forced t/0
	logbroker backup saved >backup.err 2>&1
	touch aborted
	if on_ext4 logbroker "$@" >output 2>tool.err; then
		false
	fi
	grep -q 'Read-only file system' tool.err
	rm aborted
	on_ext4 logbroker "$@" >output 2>tool.err
	stop_broker
}

topics='t = 1'
for setting in ABORTED_ERROR={EROFS,EIO} ABORTED_MOUNT=remounted; do
	check an_append_is_refused "$setting"
done
for setting in ABORTED_ERROR={EACCES,EPERM,ENOTSUP} ABORTED_MOUNT={xfs,nfs,read-only}; do
	check an_append_is_acknowledged "$setting"
done
check an_append_to_a_segment_without_a_durable_name_is_refused
check the_tool_fails backup another
check the_tool_fails restore saved restored
check the_tool_fails consume --checkpoint position t
check a_record_that_appears_later_is_not_counted_as_refused
finish
