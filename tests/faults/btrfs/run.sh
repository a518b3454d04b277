#!/bin/bash
# Backs up a broker whose btrfs fills. After a snapshot, even an overwrite of the manifest needs a free block.
# Also measures what a small append writes there, and checks subvolumes against fstab.
# It needs root and a loop device.
#
#   LOGBROKER_BUILD=DIR tests/faults/btrfs/run.sh
#
# shellcheck disable=SC2317 # functions are called by name
set -u
here=$(dirname "$(realpath "$0")")
LOGBROKER_BUILD=$(realpath "${LOGBROKER_BUILD:-.}")
export LOGBROKER_BUILD
PATH+=:/usr/sbin:/sbin

# In namespaces of its own, the processes, mounts and loop devices end with the script.
if [ $$ -ne 1 ] && [ -w /dev/loop-control ] && unshare --mount --pid --fork true; then
	exec unshare --mount --pid --mount-proc --kill-child "$0"
fi
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$here/../../kit/skip.sh"

# mount_disk SIZE
mount_disk() {
	truncate -s "$1" image
	mkfs.btrfs -q image >/dev/null
	mkdir disk
	mount -o loop image disk
	trap 'jobs -p | xargs -r kill -KILL 2>/dev/null; umount -l disk' EXIT
	mkdir disk/data
	ln -s disk/data data
}

# A flush releases space that was only reserved, so filling the disk takes several rounds.
fill_disk() {
	local size
	for size in 1M 4k 4k 4k; do
		dd if=/dev/zero of=disk/filler bs=$size oflag=append conv=notrunc 2>/dev/null || :
		sync -f disk
	done
}

free_space() {
	rm disk/filler
	sync -f disk
}

restart() {
	free_space
	stop_broker
	start_broker
}

crash() {
	kill_broker
	free_space
	start_broker
}

keep_running() {
	free_space
	await test -e data/t-0/manifest
}

# a_backup_goes_on_after_a_full_disk STEP: the step frees space.
a_backup_goes_on_after_a_full_disk() {
	mount_disk 256M
	start_broker
	seq 30000 | logbroker produce --ack forced t
	logbroker backup backup >backup.err 2>&1
	btrfs -q subvolume snapshot -r disk disk/snapshot
	fill_disk
	logbroker trim --before 20000 --apply t/0 >trim.err 2>&1
	test -e data/t-0/manifest.outdated
	cp broker.err full.err
	logbroker backup backup >early.err 2>&1 || echo "exit $?" >>early.err
	grep -q 'check the free disk space' early.err
	grep -qx 'exit 6' early.err
	"$1"
	seq 30001 31000 | logbroker produce --ack forced --retry t
	logbroker backup backup >backup.err 2>&1
	grep -q 't-0/manifest: the disk is full; renamed it to manifest.outdated' full.err
	logbroker consume t >expected
	stop_broker
	rm data
	logbroker restore backup data >restore.err 2>&1
	start_broker
	logbroker consume t | cmp - expected
	[ "$(tail -n 11000 expected)" = "$(seq 20001 31000)" ]
	stop_broker
}

has_journal() {
	logbroker bench produce -a forced -n 400 --batch-records 1 --in-flight 8 t >bench.err 2>&1
	compgen -G 'data/*.journal' >/dev/null
}

start_with_journal() {
	mount_disk 4G
	topics='t = 8' LOGBROKER_TEST_WORKERS=1 start_broker
	await has_journal
}

the_journal_is_not_copied_on_write() {
	local journal
	start_with_journal
	for journal in data/*.journal; do
		lsattr -l "$journal" | grep -q No_COW
	done
	stop_broker
}

count_written_kib() {
	awk '{ print int($7 / 2) }' "/sys/block/$(basename "$(findmnt -no SOURCE disk)")/stat"
}

# Each append waits for the previous one, so each has a flush of its own.
a_small_append_writes_little() {
	local appends=500 before kib
	start_with_journal
	sync -f disk
	before=$(count_written_kib)
	logbroker bench produce -a forced -n $appends --batch-records 1 --in-flight 1 -p 0 t >bench.err 2>&1
	kib=$((($(count_written_kib) - before) / appends))
	echo "| btrfs: $kib KiB for each append"
	[ $kib -le 100 ]
	stop_broker
}

# judge_mount STATUS: checks the data_dir disk/point/data.
judge_mount() {
	printf '[broker]\ndata_dir = disk/point/data\n[topics]\nt = 1\n' >broker.ini
	has_status "$1" unshare --mount sh -c 'mount --bind fstab /etc/fstab && logsupervisor -t -f broker.ini' &>check.err
	[ "$1" -eq 0 ] || grep -q 'is not mounted' check.err
}

# a_subvolume_is_a_mount NAME: the subvolume "point" is mounted onto its own place.
a_subvolume_is_a_mount() {
	mount_disk 128M
	btrfs -q subvolume create "disk/$1"
	mkdir -p disk/point
	echo "LABEL=disk ${PWD// /\\040}/disk/point btrfs subvol=$1" >fstab
	judge_mount 1
	mount -o "subvol=$1" "$(findmnt -no SOURCE disk)" disk/point
	judge_mount 0
}

# The subvolume has its own st_dev. ReadWritePaths= also makes it a mount point.
a_subvolume_below_a_missing_disk_is_no_mount() {
	mount_disk 128M
	mkdir disk/point
	btrfs -q subvolume create disk/point/data
	echo "LABEL=other ${PWD// /\\040}/disk/point btrfs subvol=data" >fstab
	judge_mount 1
	mount --bind disk/point/data disk/point/data
	judge_mount 1
	mount --rbind disk/point disk/point
	judge_mount 1
}

check_on_btrfs() {
	if [ $$ -eq 1 ] && { grep -qw btrfs /proc/filesystems || modprobe -q btrfs; }; then
		check "$@"
	else
		skip 'needs root, loop devices and a kernel with btrfs' "$*"
	fi
}

topics=$'t = 1\n[topic t]\nsegment_bytes = 64KiB'
for step in restart crash keep_running; do
	check_on_btrfs a_backup_goes_on_after_a_full_disk $step
done
check_on_btrfs the_journal_is_not_copied_on_write
check_on_btrfs a_small_append_writes_little
check_on_btrfs a_subvolume_is_a_mount other
check_on_btrfs a_subvolume_is_a_mount point
check_on_btrfs a_subvolume_below_a_missing_disk_is_no_mount
finish
