#!/bin/bash
# usage: fetch.sh promtool|prometheus|prometheus-packages
# Puts the program into ~/.cache/logbroker, unless it is there or on PATH. The folder prometheus-packages there has all files of
# Debian's Prometheus, Alertmanager and node_exporter. Installing these packages would start servers, so this only unpacks them.
# Private package lists replace missing or old ones.
set -u
name=$1 cache=${XDG_CACHE_HOME:-$HOME/.cache}/logbroker
packages=(prometheus prometheus-alertmanager prometheus-node-exporter)
root=$cache/prometheus-packages

unpack_packages() {
	local apt=(apt-get -qq -o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch") package
	mkdir -p "$scratch/lists/partial" && cd "$scratch" || return
	apt-get -qq download "${packages[@]}" || { "${apt[@]}" update && "${apt[@]}" download "${packages[@]}"; }
	for package in "${packages[@]}"; do
		dpkg-deb -x "$package"_*.deb root || return
	done
	mv -T root "$root" || [ -d "$root" ]	# another run may have been faster
}

if [ -e "$cache/$name" ] || command -v "$name" >/dev/null; then
	exit 0
fi
mkdir -p "$cache" && scratch=$(mktemp -d -p "$cache") || exit
trap 'rm -rf "$scratch"' EXIT
if [ ! -d "$root" ] && ! unpack_packages; then
	echo "error: cannot unpack Debian's packages ${packages[*]} into $root" >&2
	exit 1
fi
[ -e "$cache/$name" ] || ln -sf "prometheus-packages/usr/bin/$name" "$cache"
