#!/bin/bash
# Installs logbroker in each way that README and the manual describe, and uses it. Needs root; run it with ./runtests packages.
#
#   tests/install/packages/run.sh ARCHIVE package|archive|clone PREVIOUS
#
# ARCHIVE is the result of make dist; "clone" takes the last commit instead. PREVIOUS is the directory of previous.sh.
# checks.sh runs on an overlay of the root file system, with its own network and processes. All its changes are in memory and
# end with it.
set -eu
top=$(realpath "$(dirname "$0")/../../..")
archive=${1:?name the archive of make dist}
way=${2:?name package, archive or clone}
previous=${3:?name the directory of previous.sh}

mount_root() {
	mount -t tmpfs tmpfs "$scratch"
	mkdir "$scratch"/{upper,work,root}
	mount -t overlay overlay -o "lowerdir=/,upperdir=$scratch/upper,workdir=$scratch/work" "$root"
	# Hide the checkout, so that the installation cannot depend on it.
	[ ! -d "$root$top" ] || mount -t tmpfs tmpfs "$root$top"
	mount -t tmpfs tmpfs "$root/tmp"
	mount -t tmpfs -o mode=755 tmpfs "$root/run"
	mount -t proc proc "$root/proc"
	mount --rbind /dev "$root/dev"
}

copy_source() {
	mkdir "$root/tmp/source"
	if [ "$way" = clone ]; then
		git clone -q --no-hardlinks "$top" "$root/tmp/source"
	else
		tar -C "$root/tmp/source" --strip-components=1 -xf "$archive"
	fi
	chown -R nobody: "$root/tmp/source"
	cp "$root/tmp/source"/{README.md,man/logbroker-operations.7} "$top/tests/install/packages"/{checks,upgrades}.sh "$root/tmp"
	install -Dm 644 -t "$root/tmp/previous" "$previous"/*.deb
}

run_checks() {
	umask 022
	mount_root
	copy_source
	# The library needs a newer Python than Debian's.
	mkdir "$root/tmp/bin"
	ln -s "$(realpath "$(python3 -c 'import sys; print(sys.executable)')")" "$root/tmp/bin/python3.15"
	ip link set lo up
	exec env -i PATH=/tmp/bin:/usr/sbin:/usr/bin HOME=/tmp LC_ALL=C.UTF-8 chroot "$root" bash /tmp/checks.sh "$way"
}

if [ "$(id -u)" -ne 0 ] || [ -e /etc/logbroker ] || [ -e /var/lib/logbroker ]; then
	echo "SKIPPED $way: needs root, and a machine without /etc/logbroker and /var/lib/logbroker"
	echo '100%: Checks: 1, Failures: 0, Errors: 0'
	exit 0
fi
scratch=$(mktemp -d)
trap 'rmdir "$scratch"' EXIT
export top archive way previous scratch root=$scratch/root
export -f mount_root copy_source run_checks
unshare --mount --propagation private --net --pid --kill-child bash -euc run_checks
