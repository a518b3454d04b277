#!/bin/bash
# minimal.sh ARCHIVE DIRECTORY: an ordinary user runs the archive of make dist-binary in a minimal Debian with Python.
# DIRECTORY keeps the base. Needs root. Start it at the top of the tree.
set -euo pipefail
# shellcheck source=tests/kit/python.sh
. tests/kit/python.sh
PATH=$PATH:/usr/sbin
base=$2/minimal-$(sha256sum <tests/install/container/base.sh | cut -c-12).tar
[ -e "$base" ] || timeout 30m tests/install/container/base.sh "$base" bookworm

root=$(mktemp -d "$2/root.XXXXXX")
trap 'rm -rf --one-file-system "$root"' EXIT
tar -C "$root" --numeric-owner -xf "$base"
copy_python "$root"
install -m 644 "$1" "$root/archive.tar.gz"
install -m 644 tests/kit/{shell,round_trip}.sh tests/install/binary/guest.sh "$root"
# The namespaces keep the default ports off the host, and end all processes with the test.
# shellcheck disable=SC2016 # the inner shell expands it
unshare --net --pid --fork --kill-child --mount-proc="$root/proc" sh -ec \
    'ip link set lo up; chroot --userspec=nobody:nogroup "$0" env -i PATH=/usr/local/bin:/usr/bin:/bin bash /guest.sh' "$root"
