#!/bin/bash
# Makes stopped.tar.gz and killed.tar.gz: data directories of the first release, which tests/blackbox/old_data.sh opens.
# They are archives because the clean-stop marker refers to modification times, which git does not keep.
#
#   LOGBROKER_BUILD=/path/to/a/build/of/8d33f30 tests/vectors/format1/make.sh
#
#   data/          a topic for each write mode and record format, with and without retention; partition 1 is empty
#   topics.ini     their settings, without retention
#   expected       every record with its offset, as that release served it
#
# shellcheck disable=SC2317 # check calls the functions
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"

names=({file,mapped}_{crc32c,plain}_{all,retention})

print_topics() {
	printf '%s = 2\n' "${names[@]}"
	printf '[log]\nsegment_bytes = 4KiB\nindex_interval_bytes = 1024\nretention_check_interval = 20ms\n'
	for name in "${names[@]}"; do
		IFS=_ read -r mode format keeps <<<"$name"
		printf '[topic %s]\nwrite_mode = %s\nrecord_format = %s\n' "$name" "$mode" "$format"
		[ "$keeps" = all ] || echo 'retention_bytes = 12KiB'
	done
}

# produce FIRST LAST ACK
produce() {
	for name in "${names[@]}"; do
		seq -f '%0300g' "$1" "$2" | logbroker produce -a "$3" -p 0 "$name"
	done
}

# make_archive NAME COMMAND: the command ends the broker.
make_archive() {
	topics=$(print_topics) start_broker
	for first in {0..70..5}; do
		produce "$first" $((first + 4)) forced
	done
	await eval '! compgen -G "data/*retention-0/00000000000000000020.log" >/dev/null'
	stop_broker
	print_topics | grep -v retention_ >topics.ini
	topics=$(<topics.ini) start_broker
	produce 75 79 forced
	produce 80 84 written
	for name in "${names[@]}"; do
		logbroker consume -o jsonl "$name/0"
	done >expected
	"$2"
	tar --format=posix --pax-option=delete=atime,delete=ctime --owner=0 --group=0 --numeric-owner --sort=name \
	    -c data topics.ini expected | gzip -9n >"$here/$1.tar.gz"
}

check make_archive stopped stop_broker
check make_archive killed kill_broker
finish
