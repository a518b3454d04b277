#!/bin/bash
# Serves five web sites through restarts and outages of their broker; run.py has the rules. It installs the servers into
# BUILD/../sites, and needs Debian's uwsgi_python3, and root or user namespaces.
#
#   tests/sites/run.sh BUILD [MISHAP...]    by default all mishaps, in about three minutes
set -eu
here=$(realpath "$(dirname "$0")")
build=$(realpath "${1:?usage: $0 BUILD [MISHAP...]}")
tools=${build%/*}/sites
shift

if ! cmp -s "$here/requirements.txt" "$tools/installed"; then
	rm -rf "$tools"
	python3 -m venv "$tools"
	"$tools/bin/pip" install -q --disable-pip-version-check -r "$here/requirements.txt"
	cp "$here/requirements.txt" "$tools/installed"
fi
env -C "$here" go build -buildvcs=false -o "$tools/bin/go-site"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
isolate=(setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --kill-child)
[ "$(id -u)" -eq 0 ] || isolate+=(--map-root-user)
export PATH=$build:$tools/bin:$PATH:/usr/sbin:/sbin PYTHONDONTWRITEBYTECODE=1
export PYTHONPATH=$here:$here/../examples:$here/../../client/python
env -C "$scratch" "${isolate[@]}" python3 "$here/run.py" "$@"
