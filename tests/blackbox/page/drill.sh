#!/bin/bash
# Runs drill.js as root, and writes screenshots to BUILD/screenshots. It gets its own network, /run and /var/lib, so the
# manual's commands run with their default ports and paths.
#
#   tests/blackbox/page/drill.sh BUILD    CHROMIUM names the browser; the default is chromium in PATH
set -euo pipefail
here=$(dirname "$0")
LOGBROKER_BUILD=$(realpath "${1:?usage: $0 BUILD}")
CHROMIUM=$(command -v "${CHROMIUM:-chromium}") || { echo "error: no browser; install chromium or set CHROMIUM" >&2; exit 1; }
export LOGBROKER_BUILD CHROMIUM
"$here/tools.sh"
"$here/../../manual/alerts/fetch.sh" prometheus
PATH=$LOGBROKER_BUILD:$PATH:${XDG_CACHE_HOME:-$HOME/.cache}/logbroker
unset LOGBROKER_ADDR LOGBROKER_CONTROL
# All processes end with the PID namespace.
# shellcheck disable=SC2016 # the inner shell expands it
unshare --mount --net --pid --mount-proc --kill-child bash -ec '
	ip link set lo up
	mount -t tmpfs run /run
	mount -t tmpfs lib /var/lib
	timeout 300 node "$0"' "$here/drill.js"
echo '100%: Checks: 1, Failures: 0, Errors: 0'
