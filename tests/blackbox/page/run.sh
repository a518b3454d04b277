#!/bin/bash
# Tests the live page in headless Chromium, and writes screenshots to BUILD/screenshots.
#
#   tests/blackbox/page/run.sh BUILD    CHROMIUM names the browser; the default is chromium in PATH
set -euo pipefail
here=$(dirname "$0")
LOGBROKER_BUILD=$(realpath "${1:?usage: $0 BUILD}")
CHROMIUM=$(command -v "${CHROMIUM:-chromium}") || { echo "error: no browser; install chromium or set CHROMIUM" >&2; exit 1; }
export LOGBROKER_BUILD CHROMIUM
"$here/tools.sh"
# ./runtests reads failures and sums in the format of Check.
timeout 600 node --test --test-reporter=tap "$here"/*.test.js | awk '
	{ print (/^ *not ok/ ? "FAIL " : "") $0 }
	/^# tests / { tests = $3 }
	/^# pass / { printf "%d%%: Checks: %d, Failures: %d, Errors: 0\n", 100 * $3 / tests, tests, tests - $3 }'
