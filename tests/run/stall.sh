#!/bin/bash
# Runs a command, and stops its processes at random for up to a second. It finds tests that depend on the machine's speed.
#   tests/run/stall.sh SECONDS COMMAND...    SECONDS is the mean time between two stops of one process
#
# It needs root and the freezer of cgroup v1. SIGSTOP would not do, because tests stop and continue processes themselves.
set -u
group=$(mktemp -d "/sys/fs/cgroup/freezer$(sed -n 's/^[0-9]*:freezer://p' /proc/self/cgroup)/logbroker-XXXXXX") || exit

stall_process() {
	local frozen=$group/$1 pid
	! grep -q '^State:.T' "/proc/$1/status" || return	# A stopped worker would seem to wait for its disk.
	mkdir "$frozen" && echo FROZEN >"$frozen/freezer.state" || return
	echo "$1" >"$frozen/cgroup.procs" && sleep "$((RANDOM % 1000))e-3"
	until rmdir "$frozen"; do
		for pid in $(<"$frozen/cgroup.procs"); do echo "$pid" >"$group/cgroup.procs"; done
	done
} 2>/dev/null

(echo $BASHPID >"$group/cgroup.procs" && exec env --default-signal=INT,QUIT "${@:2}") &
command=$! stops=0
trap 'wait; rmdir "$group"; echo "stall.sh: $stops stops" >&2' EXIT
while sleep 0.1 && kill -0 $command 2>/dev/null; do
	for pid in $(<"$group/cgroup.procs"); do
		[ $((RANDOM % (10 * $1))) -eq 0 ] || continue
		stall_process "$pid" &
		stops=$((stops + 1))
	done
done
wait $command
