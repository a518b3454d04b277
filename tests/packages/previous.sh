#!/bin/bash
# previous.sh DIRECTORY: builds the packages of the previous release there, once, for the tests of an upgrade.
# Needs the git history.
set -euo pipefail
commit=c4b929b
top=$(realpath "$(dirname "$0")/../..")
mkdir -p "${1:?usage: $0 DIRECTORY}"
cd "$1"
! grep -qsx $commit built || exit 0

rm -rf source ./*.deb
mkdir source
git -C "$top" archive $commit | tar -xC source
(cd source && autoreconf -i && ./configure -q --without-kafka && make -s deb)
mv source/*.deb .
rm -rf source
echo $commit >built
