#!/bin/bash
# image.sh DIRECTORY: makes a Debian 12 guest without logbroker, as DIRECTORY/disk and DIRECTORY/kernel. Needs root.
set -euo pipefail
# shellcheck source=tests/kit/python.sh
. "$(dirname "$0")/../../kit/python.sh"

image=$1
# The guest has no network, so this list includes the dependencies in debian/control.
packages=systemd-sysv,dbus,curl,libevent-dev,libhttp-parser2.9,libinih1,librdkafka1,libzstd1,rclone,openssh-server
# shellcheck disable=SC2016 # apt expands the field
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
: "${mirror:?apt knows no Debian mirror; run apt-get update}"

mkdir -p "$(dirname "$image")"
work=$(mktemp -d "$image.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root
mkdir "$work/image"

# The namespace keeps debootstrap's mounts off the host, even after an interrupt.
unshare --mount debootstrap --arch=amd64 --variant=minbase --include="$packages" bookworm "$root" "$mirror"

# pip needs flit_core to install the library.
copy_python "$root"
python3 -m pip download -q --disable-pip-version-check -d "$root/opt/wheels" flit_core==4.2.0
printf '[global]\nno-index = yes\nfind-links = /opt/wheels\n' >"$root/etc/pip.conf"

# The cloud kernel has NVMe and ext4 built in, so it needs no modules and no initrd.
kernel=$(chroot "$root" apt-cache depends linux-image-cloud-amd64 | sed -n 's/^ *Depends: //p')
chroot "$root" apt-get download -o APT::Sandbox::User=root "$kernel"
dpkg-deb --fsys-tarfile "$root"/linux-image-*.deb | tar xO --wildcards './boot/vmlinuz-*' >"$work/image/kernel"

rm -rf "$root"/linux-image-*.deb "$root"/var/cache/apt/{archives/*.deb,*.bin} "$root"/var/lib/apt/lists/* \
    "$root/etc/apt/sources.list" "$root/etc/resolv.conf"
# Only the test of the backup starts the SSH server.
rm "$root/etc/systemd/system/multi-user.target.wants/ssh.service"
echo guest >"$root/etc/hostname"
echo '127.0.0.1 localhost guest' >"$root/etc/hosts"
mke2fs -q -t ext4 -d "$root" "$work/image/disk" 4G
mv -T "$work/image" "$image"
