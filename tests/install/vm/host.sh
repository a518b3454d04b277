# shellcheck shell=bash
# What run.sh, backup.sh and stop.sh share. They set $here.

# shellcheck source=tests/install/vm/machine.sh
. "${here:?}/machine.sh"

PATH=$PATH:/usr/sbin
image=${XDG_CACHE_HOME:-$HOME/.cache}/logbroker/vm-$(sha256sum <"$here/image.sh" | cut -c-12)
checks=0

# Makes the image unless it exists, and the directory $work.
prepare_work() {
	[ -d "$image" ] || timeout 30m "$here/image.sh" "$image"
	work=$(mktemp -d -t logbroker-vm.XXXXXX)
}

# Copies a package as first-NAME.deb, and repacks it with a higher version as next-NAME.deb.
add_package() {
	local name
	name=$(dpkg-deb -f "$1" Package)
	[[ $name != *-dbgsym ]] || return 0
	cp "$1" "$work/first-$name.deb"
	dpkg-deb -R "$1" "$work/$name"
	sed -i -E 's/^Version: .*/&+next/; s/\(= [^)]*/&+next/g' "$work/$name/DEBIAN/control"
	dpkg-deb --root-owner-group -Znone -b "$work/$name" "$work/next-$name.deb" >/dev/null
}

# add_previous DIRECTORY: copies the packages of tests/install/packages/previous.sh as previous-NAME.deb.
add_previous() {
	local package
	for package in "$1"/*.deb; do
		cp "$package" "$work/previous-$(dpkg-deb -f "$package" Package).deb"
	done
}

# check COMMAND...: runs one test, and reports a failure in Check's format.
check() {
	checks=$((checks + 1))
	echo "== $SECONDS s: $*"
	"$@" && return
	echo "$0:${BASH_LINENO[0]}:F:vm:$*:0: see above; the guest's files are in $work"
	guest show_journal || true
	echo "$((100 - 100 / checks))%: Checks: $checks, Failures: 1, Errors: 0"
	exit 1
}
