#!/bin/bash
# Checks the arithmetic and the refusals of make bench, without measuring. Runs in the build directory.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$here/../kit/shell.sh"

# a_line_has_median_range_ratio_and_verdict GOAL VERDICT
a_line_has_median_range_ratio_and_verdict() {
	# shellcheck source=tests/bench/method.sh
	BENCH_ROUNDS=3 . "$here/method.sh"
	printf '%s\n' '1 n '{50,40,10} '2 n '{1000,90,200} '2 other 7' >samples
	figure n ms 10
	[ "$(show 2 label 1 "$1" | xargs)" = "label 20.0 ms 9.00-100 5.00 $1 $2" ]
}

# a_run_is_refused MESSAGE VARIABLE=VALUE...
a_run_is_refused() {
	local status=0
	env -C "$build" "${@:2}" "$here/goals.sh" >bench.err 2>&1 || status=$?
	[ $status -eq 1 ]
	grep -q "$1" bench.err
}

check a_line_has_median_range_ratio_and_verdict '>=5x' met
check a_line_has_median_range_ratio_and_verdict '>=6x' missed
check a_line_has_median_range_ratio_and_verdict '<=6x' met
check a_line_has_median_range_ratio_and_verdict '<=6' missed
check a_run_is_refused 'needs a disk' BENCH_ROWS=forced1 BENCH_DIR=/dev/shm
check a_run_is_refused 'unknown row' BENCH_ROWS=none
check a_run_is_refused 'must be a number' BENCH_ROUNDS=0
finish
