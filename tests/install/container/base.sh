#!/bin/bash
# base.sh ARCHIVE SUITE [OPTION...]: packs a minimal Debian from this machine's apt source, in place of debian:SUITE-slim.
# The options go to debootstrap. Needs root.
set -euo pipefail

archive=$1
# shellcheck disable=SC2016 # apt expands the field
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p)
: "${mirror:?apt knows no Debian mirror; run apt-get update}"

mkdir -p "$(dirname "$archive")"
work=$(mktemp -d "$archive.XXXXXX")
trap 'rm -rf --one-file-system "$work"' EXIT
root=$work/root

# The namespace keeps debootstrap's mounts off the host, even after an interrupt.
unshare --mount debootstrap --variant=minbase "${@:3}" "$2" "$root" "$mirror"
rm -rf "$root"/var/cache/apt/{archives/*.deb,*.bin} "$root"/var/lib/apt/lists/* "$root"/usr/share/{doc,info,locale,man}/*
tar -C "$root" --numeric-owner -cf "$work/base.tar" .
mv "$work/base.tar" "$archive"
