#!/bin/bash
# Installs the languages from conda-forge, and the tools of their users, into DIRECTORY. It does nothing if they are there.
#
#   tests/installs/tools.sh DIRECTORY
set -eu
script=$(realpath "$0")
mkdir -p "${1:?usage: $0 DIRECTORY}"
cd "$1"
cmp -s "$script" installed && exit
if ! command -v micromamba >/dev/null; then
	echo 'error: micromamba is missing; this part needs it to install old and new versions of Python, Node.js and Go' >&2
	exit 1
fi
rm -rf installed {python,node,go}-* wheels mypy npm

create() {
	micromamba create -y -q -p "$PWD/$1" -c conda-forge "${@:2}"
}

create python-oldest python=3.9.23
create python-newest python=3.15.1
create node-oldest nodejs=18.3.0
create node-18.20 nodejs=18.20.5
create node-newest nodejs=26.10.0
create go-newest go-nocgo=1.26.3
ln -s /usr/lib/go-1.19 go-oldest
# The cases have no network, so pip takes the package's build backend from this folder.
python3 -m pip download -q --disable-pip-version-check -d wheels flit_core==3.12.0
python3 -m pip install -q --disable-pip-version-check --target mypy mypy==2.5.0
npm install --prefix npm --ignore-scripts --no-audit --no-fund --loglevel=error \
    esbuild@0.28.2 typescript@5.9.3 @types/node@18.19.130
cp "$script" installed
