#!/bin/bash
# Runs the campaign of readers.py, which gets this script's arguments.
#
# shellcheck disable=SC2317 # check calls the function
set -u
here=$(cd "$(dirname "$0")" && pwd)
# Thousands of flushes, and no check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$here/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$here/../kit/skip.sh"

no_failure_or_signal_makes_a_reader_skip_a_record() {
	topics=$(printf '%s = 3\n' {exec,batch,pipe}-{consume,follow}-{sh,python}) start_broker
	python3 "$here/readers.py" "$@"
	stop_broker
}

echo "Running suite(s): readers"
if lack=$("$here/../kit/runtimes.sh" python3); then
	check no_failure_or_signal_makes_a_reader_skip_a_record "$@"
else
	skip "$lack" no_failure_or_signal_makes_a_reader_skip_a_record
fi
finish
