#!/bin/bash
# The broker, a single backup and a restore refuse a disk that is not mounted. A service refuses a durable topic in memory.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
if [ "${1:-}" != isolated ] && unshare -rm mount --bind /dev/null /etc/fstab 2>/dev/null; then
	exec unshare -rm bash "$0" isolated
fi
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"

# list_mount DIRECTORY [SOURCE 'TYPE OPTIONS']: replaces /etc/fstab in this namespace.
list_mount() {
	local point=$PWD/$1 source=${2:-none}
	printf '%s\n' '#' 'none / ext4 defaults' 'none none swap sw' \
	    "${source// /\\040} ${point// /\\040} ${3:-ext4 nofail}" >"$scratch/fstab"
}

unmount_at_the_end() {
	mounted=("$PWD/$1" "${mounted[@]}")
	trap 'jobs -p | xargs -r kill -KILL 2>/dev/null || :; umount -l "${mounted[@]}"' EXIT
}

# in_memory DIRECTORY [SOURCE]: until the end of the check.
in_memory() {
	mkdir -p "$1"
	mount -t tmpfs "${2:-none}" "$1"
	unmount_at_the_end "$1"
}

# bind_directory SOURCE [DIRECTORY]: until the end of the check. ReadWritePaths= binds a directory onto itself.
bind_directory() {
	mkdir -p "$@"
	mount --rbind "$1" "${2:-$1}"
	unmount_at_the_end "${2:-$1}"
}

# configure DATA_DIR [LINE...]
configure() {
	printf '%s\n' '[broker]' 'listen = 127.0.0.1:0' 'http = off' 'control = control.sock' "data_dir = $1" 'workers = 1' \
	    '[topics]' 't = 2' "${@:2}" >broker.ini
}

has_started_or_ended() {
	grep -q '^ready:' broker.err || [ ! -e "/proc/$broker" ]
}

# Replaces a background shell. With $is_unit, it names that process as systemd does.
launch_supervisor() {
	[ -z "${is_unit:-}" ] || export SYSTEMD_EXEC_PID=$BASHPID
	exec logsupervisor "$@"
}

# start_exits STATUS [OPTION...]: a broker that becomes ready is stopped.
start_exits() {
	[ $# -gt 1 ] || set -- "$1" -f broker.ini
	: >broker.err
	launch_supervisor "${@:2}" &>broker.err &
	broker=$!
	await has_started_or_ended
	! grep -q '^ready:' broker.err || kill "$broker"
	has_status "$1" wait "$broker"
}

# check_exits STATUS
check_exits() {
	has_status "$1" logsupervisor -t -f broker.ini &>check.err
}

# both_say TEXT: the start and the check.
both_say() {
	grep -qF -- "$1" broker.err
	grep -qF -- "$1" check.err
}

# a_missing_disk_is_refused MOUNT_POINT DATA_DIR
a_missing_disk_is_refused() {
	mkdir -p 'my disk/old'
	ln -s 'my disk' link
	list_mount "$1"
	configure "$2"
	start_exits 1
	check_exits 1
	both_say "$PWD/${1%/} is in /etc/fstab, but is not mounted"
	both_say "$PWD/${1%/}/no-mount"
	[ -z "$(find . -name lock)" ]
	in_memory "$1"
	mkdir -p 'my disk/old'
	start_exits 0
	check_exits 0
}

# is_refused_for MOUNT_POINT
is_refused_for() {
	check_exits 1
	grep -qF "$PWD/$1 is in /etc/fstab, but is not mounted" check.err
}

# the_printed_command_mounts_the_disk SPELLING_IN_FSTAB DATA_DIR
the_printed_command_mounts_the_disk() {
	mkdir -p "var/it's mine"
	ln -s var link
	list_mount "$1" none 'tmpfs nofail'
	configure "$PWD/$2"
	is_refused_for "var/it's mine"
	eval "$(sed -n 's/.*; run \(mount .*\)\. If that line.*/\1/p' check.err)"
	unmount_at_the_end "var/it's mine"
	start_exits 0
}

# a_sandbox_hides_no_missing_disk WRITABLE_PATH [SOURCE 'TYPE OPTIONS']
a_sandbox_hides_no_missing_disk() {
	mkdir -p mnt/disk/data other
	list_mount mnt/disk "${@:2}"
	configure mnt/disk/data
	bind_directory "$1"
	is_refused_for mnt/disk
	bind_directory "$1"
	start_exits 1
	grep -q 'is not mounted' broker.err
	[ ! -e mnt/disk/data/lock ]
	bind_directory other mnt/disk
	bind_directory "$1"
	start_exits 0
}

# a_bind_of_the_same_file_system_is_a_mount OPTION: people bind a directory onto itself to add options.
a_bind_of_the_same_file_system_is_a_mount() {
	configure disk/data
	bind_directory disk
	list_mount disk "$PWD/other" "none $1"
	mkdir other
	is_refused_for disk
	list_mount disk "$PWD/disk" "none $1,noexec"
	check_exits 0
}

# NFS shows the inner export as a directory of the outer one's file system.
a_network_mount_inside_another_is_a_mount() {
	in_memory nas "$1"
	mkdir nas/inner
	configure nas/inner/data
	list_mount nas/inner "$1/inner" 'nfs nofail'
	is_refused_for nas/inner
	bind_directory nas/inner
	check_exits 0
	list_mount nas/inner /dev/sdb1
	is_refused_for nas/inner
}

# A container's volume comes from any directory, whatever the image's fstab says.
a_volume_counts_as_the_disk() {
	list_mount disk /dev/sdb1
	configure disk/data
	bind_directory volumes/disk disk
	check_exits 0
}

a_disk_below_a_stale_line_is_accepted() {
	list_mount old
	in_memory old/disk
	configure old/disk/data
	start_exits 0
	configure old/data
	is_refused_for old
}

# ProtectHome=tmpfs hides the mount point, and BindPaths= shows a directory of its disk.
a_disk_below_the_tmpfs_of_a_sandbox_is_accepted() {
	list_mount home/disk
	in_memory home
	bind_directory real/backups home/disk/backups
	start_broker
	logbroker backup home/disk/backups/copy >/dev/null
	[ -d real/backups/copy/t-0 ]
	stop_broker
}

# strace fails each look into the directory, as systemd does for an automount whose server is away.
# Two checks resolve the path: whether it is inside data_dir, and whether its disk is mounted.
each_check_starts_a_failing_automount_once() {
	start_broker
	mkdir nas
	list_mount nas
	has_status 1 strace -o calls -e trace=/^readlink -e inject=/^readlink:error=ENODEV -P "$PWD/nas/a" \
	    -E ASAN_OPTIONS=detect_leaks=0 logbroker backup "$PWD/nas/a/b/c" 2>backup.err
	[ "$(grep -c ENODEV calls)" -eq 2 ]
	stop_broker
}

# The old copy has more partitions, which would be an error that systemd does not retry.
an_old_copy_below_the_mount_point_is_refused() {
	mkdir disk
	configure disk/data
	start_exits 0
	sed -i 's/^t = 2/t = 1/' broker.ini
	list_mount disk
	start_exits 1
	grep -q 'is not mounted' broker.err
}

other_mount_points_do_not_count() {
	local point
	mkdir disk
	configure disk/data
	for point in dis disk2 disk/data/below; do
		list_mount $point
		check_exits 0
	done
}

the_file_no_mount_overrules_the_table() {
	mkdir disk
	touch disk/no-mount
	list_mount disk
	configure disk
	start_exits 0
	check_exits 0
}

a_single_backup_refuses_a_missing_disk() {
	start_broker
	mkdir disk
	list_mount disk
	has_status 1 logbroker backup disk/copy 2>backup.err
	grep -qF "$PWD/disk is in /etc/fstab, but is not mounted" backup.err
	[ ! -e disk/copy ]
	in_memory disk
	logbroker backup disk/copy >/dev/null
	stop_broker
}

a_restore_refuses_a_missing_disk() {
	start_broker
	logbroker backup copy >/dev/null
	stop_broker
	mkdir disk
	list_mount disk
	has_status 1 logbroker restore copy disk/data 2>restore.err
	grep -qF "$PWD/disk is in /etc/fstab, but is not mounted" restore.err
	[ ! -e disk/data ]
}

a_backup_and_a_restore_ignore_no_mount() {
	start_broker
	echo one | logbroker produce t/0
	mkdir disk restored
	touch {disk,restored}/no-mount
	list_mount disk
	logbroker backup disk >/dev/null
	logbroker restore disk restored &>restore.err
	[ "$(logbroker dump --framing lines restored/t-0)" = one ]
	ls {disk,restored}/no-mount >/dev/null
	stop_broker
}

# only_a_service_refuses PATH: which is in memory.
only_a_service_refuses() {
	local text="topic 't' is durable, but $1 is in memory"
	start_exits 0
	NOTIFY_SOCKET=$PWD/notify check_exits 0
	both_say "$text"
	NOTIFY_SOCKET=$PWD/notify start_exits 1
	grep -F "$text" broker.err | grep -q 'visibility = written'
	printf '%s\n' '[topic t]' 'visibility = written' >>broker.ini
	NOTIFY_SOCKET=$PWD/notify start_exits 0
	check_exits 0
	has_status 1 grep -q 'in memory' broker.err check.err
}

a_service_refuses_a_data_dir_in_memory() {
	in_memory memory
	configure memory/data
	check_exits 0
	grep -q 'memory/data is in memory' check.err
	only_a_service_refuses memory/data
}

a_service_refuses_a_partition_in_memory() {
	in_memory memory
	mkdir "$disk/data" memory/t-1
	ln -s "$disk/data" data
	configure data
	check_exits 0
	has_status 1 grep -q 'in memory' check.err
	ln -s "$PWD/memory/t-1" data
	only_a_service_refuses data/t-1
}

a_service_refuses_a_partition_that_is_a_mount_in_memory() {
	mkdir "$disk/mounted"
	ln -s "$disk/mounted" data
	configure data
	in_memory data/t-1
	only_a_service_refuses data/t-1
}

dev_may_run_in_memory() {
	in_memory memory
	TMPDIR=$PWD/memory NOTIFY_SOCKET=$PWD/notify start_exits 0 --dev --listen 127.0.0.1:0
	has_status 1 grep -q 'in memory' broker.err
}

# The socket does not exist, so each attempt to notify leaves a warning.
an_inherited_notify_socket_makes_no_service() {
	in_memory memory
	configure memory/data
	export NOTIFY_SOCKET=$PWD/notify
	SYSTEMD_EXEC_PID=$$ start_exits 0
	grep -q 'ignoring NOTIFY_SOCKET.* exec' broker.err
	has_status 1 grep -q 'cannot be notified' broker.err
	is_unit=yes start_exits 1
	grep -q 'is in memory' broker.err
}

dev_notifies_only_its_own_manager() {
	export TMPDIR=$PWD NOTIFY_SOCKET=$PWD/notify
	start_exits 0 --dev
	has_status 1 grep -q 'cannot be notified' broker.err
	SYSTEMD_EXEC_PID=$$ start_exits 0 --dev
	has_status 1 grep -q 'cannot be notified' broker.err
	is_unit=yes start_exits 0 --dev
	grep -q 'cannot be notified' broker.err
}

if [ "${1:-}" != isolated ]; then
	skip 'cannot replace /etc/fstab in a mount namespace' medium.sh
	finish
	exit
fi
mounted=()
disk=$(mktemp -d -p /var/tmp)
trap 'rm -rf "$scratch" "$disk"' EXIT
touch "$scratch/fstab"
mount --bind "$scratch/fstab" /etc/fstab

check a_missing_disk_is_refused 'my disk' 'my disk/data'
check a_missing_disk_is_refused 'my disk/' 'my disk'
check a_missing_disk_is_refused 'my disk' link/old/data
check a_missing_disk_is_refused absent absent
check the_printed_command_mounts_the_disk "var//it's mine" "var/it's mine/data"
check the_printed_command_mounts_the_disk "./var/./it's mine/.//" "var//it's mine//data"
check the_printed_command_mounts_the_disk "link/it's mine" "link/it's mine/data"
check a_sandbox_hides_no_missing_disk mnt
check a_sandbox_hides_no_missing_disk mnt/disk
check a_sandbox_hides_no_missing_disk mnt/disk/data
check a_sandbox_hides_no_missing_disk mnt/disk nas:/export 'nfs nofail'
check a_sandbox_hides_no_missing_disk mnt/disk /dev/sdb1 'btrfs subvol=data'
check a_bind_of_the_same_file_system_is_a_mount bind
check a_bind_of_the_same_file_system_is_a_mount rbind
check a_network_mount_inside_another_is_a_mount nas:/export
check a_network_mount_inside_another_is_a_mount //nas/share
check a_volume_counts_as_the_disk
check a_disk_below_a_stale_line_is_accepted
check a_disk_below_the_tmpfs_of_a_sandbox_is_accepted
if strace -o /dev/null true 2>/dev/null; then
	check each_check_starts_a_failing_automount_once
else
	skip 'strace cannot run' each_check_starts_a_failing_automount_once
fi
check an_old_copy_below_the_mount_point_is_refused
check other_mount_points_do_not_count
check the_file_no_mount_overrules_the_table
check a_single_backup_refuses_a_missing_disk
check a_restore_refuses_a_missing_disk
check a_backup_and_a_restore_ignore_no_mount
check a_service_refuses_a_data_dir_in_memory
if [ "$(stat -f -c %T "$disk")" != tmpfs ]; then
	check a_service_refuses_a_partition_in_memory
	check a_service_refuses_a_partition_that_is_a_mount_in_memory
else
	skip '/var/tmp is in memory' a_service_refuses_a_partition_in_memory
fi
check dev_may_run_in_memory
check an_inherited_notify_socket_makes_no_service
check dev_notifies_only_its_own_manager
finish
