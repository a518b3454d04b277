#!/bin/bash
# Makes stopped.tar.gz and killed.tar.gz: data directories of the first release, which tests/install/earlier/old_data.sh opens.
# They are archives because the clean-stop marker refers to modification times, which git does not keep.
#
#   LOGBROKER_BUILD=/path/to/a/build/of/COMMIT tests/vectors/format1/make.sh COMMIT
#
#   data/          a topic for each write mode and record format, with and without retention; partition 1 is empty
#   topics.ini     their settings, without retention
#   expected       every record with its offset, as that release served it
#
# checkpoint.tar.gz holds position, a checkpoint of file_crc32c_all at offset 50. That release kept no fingerprints.
#
# shellcheck disable=SC2317,SC2119 # check calls the functions; consume_all needs no options
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/vectors/logs.sh
. "$here/../logs.sh"
archives=$here/${1:?usage: $0 COMMIT}

# make_archive NAME COMMAND: the command ends the broker.
make_archive() {
	topics=$(print_topics) start_broker
	for first in {0..70..5}; do
		produce "$first" $((first + 4)) forced
	done
	await_retention 20
	stop_broker
	print_topics | grep -v retention_ >topics.ini
	topics=$(<topics.ini) start_broker
	produce 75 79 forced
	produce 80 84 written
	consume_all >expected
	"$2"
	pack "$1" data topics.ini expected
}

make_checkpoint() {
	topics=$(print_topics) start_broker
	for first in {0..50..5}; do
		produce "$first" $((first + 4)) forced
	done
	logbroker consume --checkpoint position -n 50 file_crc32c_all >/dev/null
	stop_broker
	pack checkpoint position*
}

check make_checkpoint
check make_archive stopped stop_broker
check make_archive killed kill_broker
finish
