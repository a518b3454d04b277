#!/bin/bash
# Installs the languages from conda-forge, and Bun, Deno and the tools of their users from npm and pip, into DIRECTORY.
# The current Go is the one on PATH. The script does nothing if the tools are there.
#
#   tests/libraries/installs/tools.sh DIRECTORY
set -eu
script=$(realpath "$0")
mkdir -p "${1:?usage: $0 DIRECTORY}"
cd "$1"
cmp -s "$script" installed && exit
if ! command -v micromamba >/dev/null; then
	echo 'error: micromamba is missing; this part needs it to install current and older versions of Python, Node.js and Go' >&2
	exit 1
fi
rm -rf installed {python,node,go,bun,deno}{,-*} wheels mypy npm

create() {
	micromamba create -y -q -p "$PWD/$1" -c conda-forge "${@:2}"
}

create python python=3.15.1
create node nodejs=26.10.0
ln -s "$(go env GOROOT)" go
# The libraries must refuse these. Python and Node.js are old enough to reject newer syntax.
create python-older python=3.9.23
create node-older nodejs=18.20.5
create go-older go-nocgo=1.26.3
# The cases have no network, so pip takes the package's build backend from this folder.
python3 -m pip download -q --disable-pip-version-check -d wheels flit_core==4.2.0
python3 -m pip install -q --disable-pip-version-check --target mypy mypy==2.5.0
npm install --prefix npm --ignore-scripts --no-audit --no-fund --loglevel=error \
    esbuild@0.28.2 typescript@7.1.2 @types/node@26.6.13

# install_runtime NAME PACKAGE VERSION PROGRAM
install_runtime() {
	npm install --prefix "$1" --ignore-scripts --no-audit --no-fund --loglevel=error "$2@$3"
	mkdir "$1/bin"
	ln -sr "$1/node_modules/$2/$4" "$1/bin"
}

processor=$(node -p process.arch)
install_runtime bun "@oven/bun-linux-${processor/arm64/aarch64}" 1.5.0 bin/bun
install_runtime deno "@deno/linux-$processor-glibc" 2.9.10 deno
cp "$script" installed
