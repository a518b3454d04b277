#!/bin/bash
# Makes the archives of data format 2, which tests/install/earlier/old_data.sh opens. Needs the package faketime.
# Run it on two processors, if necessary with taskset.
#
#   LOGBROKER_BUILD=/path/to/a/build/of/COMMIT tests/vectors/format2/make.sh COMMIT
#
# Their broker has two workers. The folder auto/ has stopped.tar.gz and killed.tar.gz from a broker with `workers = auto`.
#
# stopped.tar.gz and killed.tar.gz hold what those of format 1 hold, and:
#
#   by_time           reads by time, and the first and last offset that the release served for each
#   data/*.journal    only in killed.tar.gz; the crc32c logs lack offsets 86 and 87 in their segments, as after a power cut
#
# backup.tar.gz holds:
#
#   backup/           a backup of the logs in stopped.tar.gz, made when they ended at offset 75
#   backup.expected   every record that they had then
#   backup.by_time    the reads by time, as the release served them from a restored copy
#
# continuous.tar.gz, since 1.11.0, holds:
#
#   pieces/           a continuous backup with each kind of entry but M: points at the offsets 55, 75 and 85
#   state/, data/     the writer's state and the logs at the last point, and topics.ini
#   first_point       the name of the first piece, and first_expected, its records
#   expected, by_time, job/    the records, the reads by time and a checkpoint's directory at the last point
#
# checkpoint.tar.gz holds position, a checkpoint of file_crc32c_all at offset 50, and the files that the release keeps beside it.
#
# shellcheck disable=SC2317,SC2119 # check calls the functions; consume_all needs no options
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/vectors/logs.sh
. "$here/../logs.sh"
archives=$here/${1:?usage: $0 COMMIT}

libfaketime=$(faketime now printenv LD_PRELOAD) || exit 1

# The marks lie in the past of every machine that runs the tests, and far from the times of the files.
supervisor_at_hour() {
	TZ=UTC FAKETIME="@2025-01-01 ${hour:?}:00:00" FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1 FAKE_UTIME=0 \
	    LD_PRELOAD=$libfaketime exec logsupervisor "$@"
}

# start_at_hour HOUR SETTINGS
start_at_hour() {
	hour=$1 topics=$2 supervisor=supervisor_at_hour start_broker
}

# produce_batches FIRST LAST: two batches fill a segment.
produce_batches() {
	for first in $(seq "$1" 5 "$2"); do
		produce "$first" $((first + 4)) forced
	done
}

# Each hour begins in the middle of a segment, so only a time mark can find it.
produce_for_three_hours() {
	start_at_hour 10 "$(print_topics)"
	produce_batches 0 54
	stop_broker
	start_at_hour 11 "$(print_topics)"
	produce_batches 55 74
	await_retention 30
	stop_broker
	print_topics | grep -v retention_ >topics.ini
	start_at_hour 12 "$(<topics.ini)"
	logbroker backup backup >backup.err
	consume_all >backup.expected
	produce_batches 75 84
	stop_broker
}

# A worker creates its journal after many small flushes. The segment size of warm_up gives it room for all later records.
# With `workers = auto`, releases up to 1.13.0 put warm_up_too into a second worker. Later ones start only one.
has_journals() {
	local workers
	workers=$(sed -n 's/^ready:.* workers=\([0-9]*\).*/\1/p' broker.err)
	seq 2 | logbroker produce -a forced warm_up
	seq 2 | logbroker produce -a forced warm_up_too
	compgen -G 'data/worker-0.*.journal' >/dev/null && compgen -G "data/worker-$((workers - 1)).*.journal" >/dev/null
}

# Leaves the logs as a power cut can: a kill alone keeps the unflushed records in the page cache, and so in the segments.
journal_and_kill() {
	printf 'warm_up = 2\nwarm_up_too = 2\n%s\n' "$(<topics.ini)" >topics.ini
	printf '[topic %s]\nsegment_bytes = 128KiB\n' warm_up warm_up_too >>topics.ini
	start_at_hour 12 "$(<topics.ini)"
	await has_journals
	produce 85 85 forced # the first flush of a log bypasses the journal
	mkdir flushed
	cp --parents data/*crc32c*-0/*80.log flushed # plain logs use no journal
	produce 86 86 forced
	produce 87 87 forced
	consume_all >expected
	signal_broker STOP
	kill_broker
	flock data/lock true
	cp -r flushed/data .
}

# answer_by_time DIRECTORY: lets the release read by time from a copy of this data directory.
answer_by_time() (
	mkdir copy
	cp -a "$1" copy/data
	cd copy || return
	topics=$(<../topics.ini) start_broker
	read_all_by_time
	stop_broker
	rm -r "$PWD"
)

make_stopped_backup_and_checkpoint() {
	produce_for_three_hours
	start_at_hour 12 "$(<topics.ini)"
	produce 85 87 written
	consume_all >expected
	logbroker consume --checkpoint position -n 50 file_crc32c_all >/dev/null
	stop_broker
	pack checkpoint position*
	answer_by_time data >by_time
	pack stopped data topics.ini expected by_time
	logbroker restore backup restored >restore.err 2>&1
	answer_by_time restored >backup.by_time
	pack backup backup backup.expected backup.by_time
}

# A worker empties its journal after some seconds. If a slow machine got that far, old_data.sh fails; run this again.
make_killed() {
	produce_for_three_hours
	journal_and_kill
	answer_by_time data >by_time
	pack killed data topics.ini expected by_time
}

send_point_with_job() {
	send_point --checkpoint "$PWD/job" --exclude scratch
}

# The second hour turns retention on, and removes a position file.
make_continuous() {
	mkdir job
	{ echo 'scratch = 1'; print_topics | grep -v retention_; } >topics.ini
	start_at_hour 10 "$(<topics.ini)"
	produce_batches 0 54
	echo 0:17 >job/removed
	send_point_with_job
	basename pieces/*/*/*.point >first_point
	consume_all >first_expected
	stop_broker
	start_at_hour 11 "$(echo 'scratch = 1'; print_topics)"
	produce_batches 55 74
	await_retention 30
	rm job/removed
	send_point_with_job
	stop_broker
	start_at_hour 12 "$(<topics.ini)"
	produce_batches 75 84
	logbroker consume --checkpoint job/position -n 50 file_crc32c_all >/dev/null
	send_point_with_job
	consume_all >expected
	stop_broker
	logbroker restore pieces restored >restore.err 2>&1
	answer_by_time restored >by_time
	pack continuous pieces state data topics.ini first_point first_expected expected by_time job
}

check make_stopped_backup_and_checkpoint
check make_killed
[[ $(logbroker backup -h) != *--continuous* ]] || check make_continuous
archives+=/auto
LOGBROKER_TEST_WORKERS=auto check make_stopped_backup_and_checkpoint
LOGBROKER_TEST_WORKERS=auto check make_killed
rm "$archives"/{backup,checkpoint}.tar.gz # they do not depend on the placement
finish
