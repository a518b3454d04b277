#!/bin/bash
# Runs the campaign of readers.py, which gets this script's arguments.
#
# shellcheck disable=SC2317 # check calls the function
set -u
here=$(cd "$(dirname "$0")" && pwd)
# Thousands of flushes, and no check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$here/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$here/../kit/skip.sh"

no_failure_or_signal_makes_a_reader_skip_a_record() {
	local namespace=()
	[ "${1:-}" != --disks ] || namespace=(unshare -m)
	topics=$(printf '%s = 3\n' {exec,batch,all}-{consume,follow}-{sh,python} file-{consume,follow}) start_broker
	"${namespace[@]}" python3 "$here/readers.py" "$@"
	stop_broker
}

can_make_disks() {
	[[ -w /dev/loop-control && -x /sbin/mkfs.ext4 ]] && unshare -m true 2>/dev/null
}

echo "Running suite(s): readers"
if ! lack=$("$here/../kit/runtimes.sh" python3); then
	skip "$lack" no_failure_or_signal_makes_a_reader_skip_a_record
elif [ "${1:-}" = --disks ] && ! can_make_disks; then
	skip 'needs root, loop devices and mkfs.ext4' no_failure_or_signal_makes_a_reader_skip_a_record
else
	check no_failure_or_signal_makes_a_reader_skip_a_record "$@"
fi
finish
