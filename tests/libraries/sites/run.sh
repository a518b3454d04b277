#!/bin/bash
# Serves five web sites through restarts and outages of their broker; run.py has the rules. It installs the servers into
# BUILD/../sites, and needs python3.14 with its shared library for uWSGI, and root or user namespaces.
#
#   tests/libraries/sites/run.sh BUILD [MISHAP...]    by default all mishaps, in about three minutes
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
# uWSGI embeds Python, and conda-forge's 3.15 has no library for that. So it gets 3.14, and a copy that accepts this version.
[ -x "$tools/uwsgi/bin/uwsgi" ] ||
    { python3.14 -m venv "$tools/uwsgi" && "$tools/uwsgi/bin/pip" install -q --disable-pip-version-check uwsgi==2.0.31; }
cp -r "$here/../../../client/python/logbroker" "$tools/uwsgi"
sed -i 's/< (3, 15)/< (3, 14)/' "$tools/uwsgi/logbroker/__init__.py"
ln -sf ../uwsgi/bin/uwsgi "$tools/bin"
export UWSGI_HOME=$tools/uwsgi UWSGI_PYTHONPATH=$tools/uwsgi
env -C "$here" go build -buildvcs=false -o "$tools/bin/go-site"

scratch=$(mktemp -d)
trap 'rm -rf "$scratch"' EXIT
isolate=(setpriv --pdeathsig KILL unshare --net --mount --pid --mount-proc --kill-child)
[ "$(id -u)" -eq 0 ] || isolate+=(--map-root-user)
export PATH=$build:$tools/bin:$PATH:/usr/sbin:/sbin PYTHONDONTWRITEBYTECODE=1
export PYTHONPATH=$here:$here/../../../client/python
env -C "$scratch" "${isolate[@]}" python3 "$here/run.py" "$@"
