#!/bin/bash
# Installs the libraries outside the checkout as their users do, and checks the message that an older runtime gets.
# The library for Node.js also runs under Bun and Deno.
# It needs root. tools.sh installs the languages into BUILD/../installs, and cases.sh has the cases.
#
#   tests/libraries/installs/run.sh BUILD [PATTERN]    a case has a name like node:bundle; by default all run
set -eu
here=$(realpath "$(dirname "$0")")
build=$(realpath "${1:?usage: $0 BUILD [PATTERN]}")
if [ "$(id -u)" -ne 0 ]; then
	echo 'error: this part needs root, to mount folders and to act as an ordinary user' >&2
	exit 1
fi
"$here/tools.sh" "${build%/*}/installs"

# The mounts in this directory end with the namespace, before it is removed.
scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
chmod 755 "$scratch"
make -s -C "$build" install-data DESTDIR="$scratch/package" pkgdatadir=/usr/share/logbroker >/dev/null
export PATH=$PATH:/usr/sbin:/sbin
env -C "$scratch" setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --kill-child "$here/cases.sh" "$build" "${2:-*}"
