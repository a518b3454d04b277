#!/bin/bash
# usage: fetch.sh promtool|prometheus
# Puts the program into ~/.cache/logbroker, unless it is there or on PATH. Installing Debian's package would start a server, so
# this only unpacks it. Private package lists replace missing or old ones.
set -u
name=$1 cache=${XDG_CACHE_HOME:-$HOME/.cache}/logbroker
PATH=$PATH:$cache command -v "$name" >/dev/null && exit
scratch=$(mktemp -d) || exit
trap 'rm -rf "$scratch"' EXIT
apt=(apt-get -qq -o "Dir::State::Lists=$scratch/lists" -o "Dir::Cache=$scratch")
mkdir -p "$cache" "$scratch/lists/partial" && cd "$scratch" || exit
apt-get -qq download prometheus || { "${apt[@]}" update && "${apt[@]}" download prometheus; }
dpkg-deb --fsys-tarfile prometheus_*.deb | tar x "./usr/bin/$name" &&
    mv "usr/bin/$name" "$cache/$name.$$" && mv "$cache/$name.$$" "$cache/$name" && exit
echo "error: cannot unpack $name from Debian's package prometheus into $cache; put $name on PATH" >&2
exit 1
