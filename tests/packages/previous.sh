#!/bin/bash
# previous.sh DIRECTORY: builds the packages of the earlier releases there, once, for the tests of an upgrade.
# DIRECTORY/versions lists them, oldest first. Needs the git history.
set -euo pipefail
top=$(realpath "$(dirname "$0")/../..")
current=$(dpkg-parsechangelog -l "$top/debian/changelog" -S Version)
mkdir -p "${1:?usage: $0 DIRECTORY}"
cd "$1"

# build_release COMMIT: builds without optimization, to save time.
build_release() {
	rm -rf source
	mkdir source
	git -C "$top" archive "$1" | tar -xC source
	(cd source && autoreconf -i && ./configure -q --without-kafka && DEB_BUILD_OPTIONS='noautodbgsym noopt terse' make -s deb)
	mv source/*.deb .
	rm -rf source
	echo "$1" >>built
}

: >versions
grep '^[0-9]' "$top/tests/releases" | while read -r version commit _; do
	packaging=$(git -C "$top" ls-tree "$commit" debian)	# the first release has none
	if [ -n "$packaging" ] && dpkg --compare-versions "$version" lt "$current"; then
		grep -qsx "$commit" built || build_release "$commit" </dev/null
		echo "$version" >>versions
	fi
done
[ -s versions ]
