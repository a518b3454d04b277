# shellcheck shell=bash
# Sets up ext4 on the throttled block device of disk.c, for run.sh and the benchmarks.

disk_source=$(dirname "$(realpath "${BASH_SOURCE[0]}")")/disk.c
PATH+=:/usr/sbin:/sbin

can_make_disks() {
	[ -w /dev/fuse ] && [ -w /dev/loop-control ] && unshare --mount --pid --fork true 2>/dev/null
}

# Make does not build the program, so that the scripts also run against the build of an earlier release.
compile_disk() {
	"${CC:-gcc}" -std=c23 -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -o disk "$disk_source"
}

# start_disk MB_PER_S SIZE [SECONDS_PER_FLUSH [REQUESTS_PER_S]]: mounts the disk on data, still fast.
# The image is in memory, so the machine's disk does not matter. The caller has its own mount and PID namespaces, and
# compile_disk has run in the parent directory.
start_disk() {
	local loop setting
	mkdir data memory queue
	mount -t tmpfs -o size=100% none memory
	truncate -s "$2" memory/image
	mkfs.ext4 -q -b 4096 -m 0 -N 8192 -J size=32 -E lazy_itable_init=0,lazy_journal_init=0 memory/image
	touch device disk.err
	../disk memory/image device "${1}e6" "${4:-3000}" "${3:-0.001}" >disk.err 2>&1 &
	disk=$!
	until [ -s disk.err ]; do
		sleep 0.01
	done
	grep -qx ready disk.err
	renice -n -20 $disk >/dev/null || :	# a real disk does not wait for a processor
	losetup -f --show device >loop
	loop=$(<loop)
	# The default queue would hold many seconds of this disk's work.
	for setting in max_sectors_kb=256 nr_requests=16; do
		cat "/sys/block/${loop#/dev/}/queue/${setting%=*}" >"queue/${setting%=*}"
		echo "${setting#*=}" >"/sys/block/${loop#/dev/}/queue/${setting%=*}"
	done
	mount "$loop" data
	rmdir data/lost+found
}

slow_down() {
	kill -USR1 "$disk"
}

speed_up() {
	kill -USR2 "$disk"
}

# release_disk DIRECTORY: the disk's processes and mounts end with their namespaces. Only the loop device remains. That keeps
# the settings of its queue even when it is detached.
release_disk() {
	local file loop
	[ -s "$1/loop" ] || return 0
	loop=$(<"$1/loop")
	for file in "$1"/queue/*; do
		[ ! -s "$file" ] || cat "$file" >"/sys/block/${loop#/dev/}/queue/${file##*/}"
	done
	losetup -d "$loop"
	rm "$1/loop"
}
