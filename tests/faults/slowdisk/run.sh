#!/bin/bash
# Runs a broker on ext4 on a throttled block device, and prints a row for each case. It needs root, /dev/fuse and a loop device.
#
#   LOGBROKER_BUILD=DIR tests/faults/slowdisk/run.sh [CASE...]
#
#   RATExN          a backlog into N partitions on a disk of RATE MB/s; by default 10 and 50 MB/s with 1, 4 and 64
#   drop            the same with four partitions, on a fast disk that drops to 10 MB/s
#   stall           status --check reports a stalled disk, and recovers
#   retry           a producer with --retry is slowed, and each record arrives once
#   http            large POSTs get no 503 for being slow, and delay no other topic; needs curl
#   reserved-topic  reserved blocks do not refuse the records of another topic
#   reserved-dd     reserved blocks do not refuse the file of another program
#   mapped-CASE     one of the first five with write_mode = mapped, and the same limits
#   bytes-FS        the disk's bytes for each stored byte in both write modes, on a fast disk with ext4, xfs or btrfs
#
# case.sh and bytes.sh have the cases and their limits, and figures.jq explains the columns.
# LOGBROKER_TEST_KEEP=1 keeps the logs and samples.
set -u
here=$(dirname "$(realpath "$0")")
LOGBROKER_BUILD=$(realpath "${LOGBROKER_BUILD:-.}")
export LOGBROKER_BUILD
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$here/../../kit/skip.sh"
# shellcheck source=tests/faults/slowdisk/disk.sh
. "$here/disk.sh"

end_case() {
	{ jobs -pr | xargs -r kill -KILL; wait; } 2>/dev/null
	release_disk .
}

clean_up() {
	trap '' INT TERM HUP
	end_case
	if [ -n "${LOGBROKER_TEST_KEEP:-}" ]; then
		echo "logs and samples are in $scratch"
	else
		rm -rf "$scratch"
	fi
}

# In the background, because the shell handles no signal while a command runs in the foreground.
run_case() {
	mkdir "$scratch/$((checks += 1))-$1" && cd "$scratch/$checks-$1" || exit
	TMPDIR=$PWD setpriv --pdeathsig KILL unshare --mount --pid --mount-proc --kill-child "$here/case.sh" "$1" &
	if ! wait $!; then
		echo "$0:1:F:slowdisk:$1:0: failed"
		failures=$((failures + 1))
	fi
	end_case
}

[ $# -gt 0 ] || set -- {,mapped-}{{10,50}x{1,4,64},drop,stall,retry,http} reserved-{topic,dd} bytes-{ext4,xfs,btrfs}
for name; do
	[[ $name =~ ^((mapped-)?([1-9][0-9]*x[1-9][0-9]*|drop|stall|retry|http)|reserved-(topic|dd)|bytes-(ext4|xfs|btrfs))$ ]] ||
	    { echo "$0: unknown case '$name'; the top of this file lists the cases" >&2; exit 64; }
done
[ -x "$build/logsupervisor" ] || { echo "$0: $build has no logsupervisor; set LOGBROKER_BUILD" >&2; exit 64; }
if ! can_make_disks; then
	skip 'needs root, /dev/fuse and loop devices' "$@"
	finish
	exit
fi

cd "$scratch" || exit
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
compile_disk || exit
echo '|                 power cut, s  unflushed   dd   rate  disk   stop  quiet written  quiet forced  producer  failed'
echo '| case            oldest  lost     max, s  MB/s   /dd  bytes     s  median   max   median   max   wait, s  checks'
for name; do
	run_case "$name"
done
finish
