#!/bin/bash
# The version is set in configure.ac, and VERSION comes from the makefile. Everything else must agree with it.
# shellcheck disable=SC2317 # check calls the functions
set -u
srcdir=$(realpath "${srcdir:-.}")
# shellcheck source=tests/kit/shell.sh
. "$srcdir/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$srcdir/tests/kit/skip.sh"

program_prints_the_version() {
	[[ "$("$1" --version) " == *" $VERSION "* ]]
}

# file_starts_with FILE TEXT
file_starts_with() {
	[[ $(head -n 1 "$srcdir/$1") == "$2"* ]]
}

# dpkg derives the dependencies of other programs from these versions.
each_symbol_names_a_released_version() {
	sed -n 's/^logbroker (\(.*\)) .*/\1/p' "$srcdir/debian/changelog" | sort -u >released
	awk '/^ / { print $2 }' "$srcdir/debian/liblogbroker0.symbols" | sort -u | comm -23 - released | diff /dev/null -
}

# The installation adds the version to the .Os line.
each_page_leaves_its_version_open() {
	{ grep -Lx '\.Os' "$srcdir"/man/*.[1-8] || :; } | diff /dev/null -
}

# file_installs_this_version FILE: its command names the packages by their version.
file_installs_this_version() {
	grep -q "apt install .*_${VERSION}_" "$srcdir/$1"
}

the_way_back_names_the_previous_release() {
	local previous
	previous=$(sed -n 's/^logbroker (\(.*\)) .*/\1/p' "$srcdir/debian/changelog" | sed -n 2p)
	file_has man/logbroker-operations.7 "allow-downgrades ./*_${previous}_"
}

# file_has FILE TEXT
file_has() {
	grep -qF "$2" "$srcdir/$1"
}

echo "Running suite(s): version"
for program in logbroker logsupervisor logworker; do
	check program_prints_the_version $program
done
[ "$WITH_GATEWAY" = no ] || check program_prints_the_version loggateway
if [ "$WITH_KAFKA" = no ]; then
	skip "$without_kafka" program_prints_the_version
else
	check program_prints_the_version logbroker-kafka
fi
check file_starts_with debian/changelog "logbroker ($VERSION) "
check file_starts_with NEWS "logbroker $VERSION"
check file_installs_this_version README.md
check file_installs_this_version man/logbroker-operations.7
check file_installs_this_version NEWS
check the_way_back_names_the_previous_release
check file_has client/python/pyproject.toml "version = \"$VERSION\""
check file_has client/node/package.json "\"version\": \"$VERSION\""
check file_has client/node/README.md "logbroker-$VERSION.tgz"
check file_has client/go/conn.go "= \"$VERSION\""
for language in python go node; do
	check cmp "$srcdir/COPYING" "$srcdir/client/$language/COPYING"
done
check each_symbol_names_a_released_version
check each_page_leaves_its_version_open
finish
