#!/bin/bash
# Tests loggateway with real clients, which it installs into build/clients. The pieces run side by side.
#
#   tests/gateway/clients/run.sh BUILD [PIECE...]    the piece NAME is the executable NAME.sh; by default all run
set -u
here=$(dirname "$0")
LOGBROKER_BUILD=$(realpath "${1:?usage: $0 BUILD [PIECE...]}")
export LOGBROKER_BUILD
shift
# shellcheck disable=SC2046 # one word for each piece
[ $# -gt 0 ] || set -- $(find "$here" -maxdepth 1 -name '*.sh' ! -name run.sh -perm -u+x -printf '%f\n' | sed 's/\.sh$//' | sort)
reports=$(mktemp -d) || exit 1
trap 'rm -rf "$reports"' EXIT

for piece; do
	{ "$here/$piece.sh" || touch "$reports/.failed"; } >"$reports/$piece" 2>&1 &
done
wait
cat "$reports"/*
[ ! -e "$reports/.failed" ]
