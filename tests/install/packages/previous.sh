#!/bin/bash
# previous.sh DIRECTORY: builds the packages of the newest release there, once, for the tests of an upgrade. Needs the git history.
# Their version ends with ~released, so they are older than today's packages even before the version is raised.
set -euo pipefail
top=$(realpath "$(dirname "$0")/../../..")
commit=$("$top/tests/kit/last_release.sh")
mkdir -p "${1:?usage: $0 DIRECTORY}"
cd "$1"

[ ! -e "built-$commit" ] || exit 0
rm -rf source built* ./*.deb
mkdir source
git -C "$top" archive "$commit" | tar -xC source
sed -i '1s/)/~released)/' source/debian/changelog
# nostrip also skips dwz, which fails after clang.
(cd source && autoreconf -i && ./configure -q --without-kafka && DEB_BUILD_OPTIONS='noautodbgsym noopt nostrip terse' make -s deb)
mv source/*.deb .
rm -rf source
touch "built-$commit"
