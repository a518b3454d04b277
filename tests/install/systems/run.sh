#!/bin/bash
# run.sh SYSTEM DIRECTORY: runs ./quickstart and ./runtests in a fresh root from debootstrap, below DIRECTORY. Needs root.
# Start it at the top of a clone. The root stays after a failure, and the base of Debian 13 always. SYSTEM is one of:
#
#   container  Debian 13 on overlayfs, as root with a container's default rights, in /root; it has no GCC 16
#   unstable   Debian unstable as an ordinary user, with Ubuntu's coreutils, _FORTIFY_SOURCE and rule for user namespaces
#   bookworm   Debian 12 as root, in /root; ./runtests systems leaves this one out
#
# shellcheck disable=SC2317 # the functions are called by name
set -euo pipefail
PATH=$PATH:/usr/sbin
here=$(realpath "$(dirname "$0")")
system=${1:-}
if [[ $# -ne 2 || ! $system =~ ^(container|unstable|bookworm)$ || $EUID -ne 0 ]]; then
	echo "usage, as root: $0 container|unstable|bookworm DIRECTORY" >&2
	exit 64
fi
directory=$(realpath -m "$2/$system")
root=$directory/root
base=$directory/base.tar

enter() {
	"$here/enter.sh" "$directory" timeout 45m "$@"
}

pack_base() {
	[ -e "$base" ] || "$here/../container/base.sh" "$base" "$1"
}

# make_root CLONE: unpacks the base, and copies the files that git does not ignore into that directory of it.
make_root() {
	clone=$1
	mkdir -p "$root$clone"
	tar -C "$root" --numeric-owner -xf "$base"
	git ls-files -z --cached --others --exclude-standard | tar --null --ignore-failed-read -cT - | tar -C "$root$clone" -xo
	printf '127.0.0.1 localhost\n::1 localhost\n' >"$root/etc/hosts"
	printf '#!/bin/sh\nexit 101\n' | install /dev/stdin "$root/usr/sbin/policy-rc.d"
}

# run_both_commands [WRAPPER...]
run_both_commands() {
	enter "$@" env -C "$clone" LOGBROKER_TEST_START="${LOGBROKER_TEST_START:-0}" sh -c './quickstart && ./runtests' |
	    tee "$directory/output"
	echo "| $system: $(tail -n 1 "$directory/output")"
}

# A package that has lost its name is our fault, not the archive's.
skip_broken_archive() {
	local output=$directory/output
	if grep -qsE 'Unable to locate package|no installation candidate' "$output" && ! grep -q 'Failed to fetch' "$output"; then
		exit 1
	fi
	echo "SKIPPED $system: the archive of Debian unstable is broken; the log has the error"
	exit 0
}

try_container() {
	base=${directory%/*}/trixie-$(sha256sum <"$here/../container/base.sh" | cut -c-12).tar
	pack_base trixie
	make_root /root/logbroker
	mkdir "$directory"/{upper,work}
	cc -D_GNU_SOURCE -static -o "$root/usr/local/bin/confine" "$here/confine.c"
	run_both_commands confine
}

try_unstable() {
	local coreutils=/usr/lib/cargo/bin/coreutils
	pack_base sid || skip_broken_archive
	make_root /home/user/logbroker
	# The index of unstable expires after a week, and a mirror may be older. apt still checks its signature.
	echo 'Acquire::Check-Valid-Until "false";' >"$root/etc/apt/apt.conf.d/old-mirror"
	enter sh -c "$clone/runtests --packages && apt-get install -y --no-install-recommends passwd rust-coreutils" 2>&1 |
	    tee "$directory/output" || skip_broken_archive
	enter test -x $coreutils/tail
	enter sh -c 'useradd --user-group user && chown -R user: /home/user && chmod 750 /home/user'
	# Tests set LD_PRELOAD themselves.
	cc -D_GNU_SOURCE -shared -fPIC -o "$root/usr/local/lib/no_uid_map.so" "$here/no_uid_map.c"
	echo /usr/local/lib/no_uid_map.so >"$root/etc/ld.so.preload"
	run_both_commands setpriv --reuid user --regid user --clear-groups \
	    env HOME=/home/user PATH=$coreutils:/usr/bin CPPFLAGS=-D_FORTIFY_SOURCE=3
}

try_bookworm() {
	pack_base bookworm
	make_root /root/logbroker
	run_both_commands
}

rm -rf --one-file-system "$directory"
"try_$system"
rm -rf --one-file-system "$directory"
echo '100%: Checks: 1, Failures: 0, Errors: 0'
