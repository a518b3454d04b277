# shellcheck shell=bash
# Sourced by shell tests and benchmarks: a memory cgroup inside the caller's own, in cgroup v1 or v2. It needs root.

# make_memory_cgroup MIB: prints its directory, which the caller removes. Its processes cannot swap.
make_memory_cgroup() {
	local parent limit=memory.limit_in_bytes swap=memory.swappiness directory
	parent=/sys/fs/cgroup/memory$(sed -nE 's/^[0-9]+:(.*,)?memory(,[^:]*)?://p' /proc/self/cgroup)
	[ -d /sys/fs/cgroup/memory ] ||
	    parent=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup) limit=memory.max swap=memory.swap.max
	directory=$(mktemp -d "$parent/logbroker-XXXXXX") || return
	echo "$1M" >"$directory/$limit" || { rmdir "$directory"; return 1; }
	[ ! -e "$directory/$swap" ] || echo 0 >"$directory/$swap"
	echo "$directory"
}

# count_oom_kills DIRECTORY
count_oom_kills() {
	local file=$1/memory.events
	[ -e "$file" ] || file=$1/memory.oom_control
	sed -n 's/^oom_kill //p' "$file"
}

# evict_files FILE...: drops them from the page cache. A cgroup pays only for the pages that it reads from the disk.
evict_files() {
	local file
	sync "$@"
	for file; do
		dd if="$file" iflag=nocache count=0 status=none
	done
}
