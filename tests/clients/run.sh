#!/bin/bash
# Tests loggateway with real clients, which it installs into build/clients. The pieces run side by side.
#
#   tests/clients/run.sh BUILD [PIECE...]    the piece NAME is NAME.sh; by default all run
set -u
here=$(dirname "$0")
LOGBROKER_BUILD=$(realpath "${1:?usage: $0 BUILD [PIECE...]}")
export LOGBROKER_BUILD
shift
[ $# -gt 0 ] || set -- conformance different-log examples libraries nginx syslog-ng topic tutorial web
reports=$(mktemp -d) || exit 1
trap 'rm -rf "$reports"' EXIT

for piece; do
	{ "$here/$piece.sh" || touch "$reports/.failed"; } >"$reports/$piece" 2>&1 &
done
wait
cat "$reports"/*
[ ! -e "$reports/.failed" ]
