#!/bin/bash
# enter.sh DIRECTORY COMMAND...: runs the command with DIRECTORY/root as its root directory. Needs root.
# If DIRECTORY/upper and DIRECTORY/work exist, they make that root an overlay.
#
# It mounts no directory of this machine there, so removing DIRECTORY cannot harm the machine.
# All mounts and processes end with the command.
set -eu
[ $$ -eq 1 ] || exec unshare --mount --propagation private --pid --fork --kill-child "$0" "$@"

cd "$1"
if [ -d upper ]; then
	mount -t overlay -o lowerdir=root,upperdir=upper,workdir=work overlay root
else
	mount --bind root root
fi
cd root

mount -t proc proc proc
mount --bind -o ro proc/sys proc/sys	# or a package's script changes this machine's kernel settings
mount -t sysfs -o ro sysfs sys
mount -t tmpfs -o mode=755 dev dev
cp -a /dev/{null,zero,full,random,urandom,tty,fd,stdin,stdout,stderr} dev
mkdir dev/pts dev/shm
mount -t devpts -o newinstance,ptmxmode=666 devpts dev/pts
ln -s pts/ptmx dev/ptmx
mount -t tmpfs -o size=64m shm dev/shm	# the size in a container

# After a mere chroot, the kernel refuses user namespaces.
pivot_root . .
umount -l .
cd /
# This shell stays the first process, and reaps orphans.
env -i PATH=/usr/local/bin:/usr/sbin:/usr/bin HOME=/root LANG=C.UTF-8 "${@:2}"
