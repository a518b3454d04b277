#!/bin/bash
# Data directories of the first release (tests/vectors/format1) open with the same offsets, bytes and log start.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# Hundreds of flushes, and no check needs a disk.
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

archives=$(cd "$(dirname "$0")/../vectors/format1" && pwd)
names=({file,mapped}_{crc32c,plain}_{all,retention})

unchanged() {
	:
}

bare() {
	find data -type f ! -name '*.log' -delete
}

padded() {
	bare
	truncate -s 4096 data/*/*.log
}

consume_all() {
	for name in "${names[@]}"; do
		logbroker consume -o jsonl "$@" "$name/0"
	done
}

stop_without_errors() {
	logbroker status --check >status.err
	stop_broker
	awk '$2 == "error" { print; exit 1 }' broker.err
}

# old_data_opens_whole ARCHIVE CHANGE: at the start that converts it, and at the next one.
old_data_opens_whole() {
	tar -xzf "$archives/$1.tar.gz" --warning=no-timestamp --no-same-owner
	"$2"
	topics=$(<topics.ini)
	logbroker verify data >verify.err
	start_broker
	consume_all | cmp - expected
	for name in "${names[@]}"; do
		[ -s "data/$name-0/manifest" ]
		printf '%03000d\n' 85 | tee -a added | logbroker produce -p 0 "$name"
	done
	stop_without_errors
	start_broker
	consume_all --to 85 | cmp - expected
	consume_all --from 85 -o text | cmp - added
	stop_without_errors
	logbroker verify data >verify.err
}

check old_data_opens_whole stopped unchanged
check old_data_opens_whole killed unchanged
check old_data_opens_whole killed bare
check old_data_opens_whole stopped padded
finish
