#!/bin/bash
# run.sh BUILD: the tests of the Node.js library that the table of cases cannot express. They use node from PATH.
set -euo pipefail
PATH=$(realpath "${1:?usage: $0 BUILD}"):$PATH
# ./runtests reads failures and sums in the format of Check.
timeout 300 node --test --test-reporter=tap "$(dirname "$0")"/*.test.mjs | awk '
	{ print (/^ *not ok/ ? "FAIL " : "") $0 }
	/^# tests / { tests = $3 }
	/^# pass / { printf "%d%%: Checks: %d, Failures: %d, Errors: 0\n", 100 * $3 / tests, tests, tests - $3 }'
