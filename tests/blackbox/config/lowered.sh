#!/bin/bash
# logsupervisor -t says how much a lowered retention limit would remove.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

# fill SETTING: starts a broker with this line in [log], and writes 1 MB to two of three partitions.
fill() {
	topics=$'t = 3\n[log]\n'$1 start_broker
	seq -f %01000g 1000 | logbroker produce t/0
	seq -f %01000g 1000 | logbroker produce t/1
}

# warns COUNT PATTERN
warns() {
	logsupervisor -t -f broker.ini >/dev/null 2>check.err
	[ "$(grep -c "$2" check.err || :)" -eq "$1" ]
}

a_lowered_size_gets_a_warning() {
	fill 'retention_bytes = 100GiB'
	warns 0 remove
	sed -i s/100GiB/100KiB/ broker.ini
	warns 1 "topic 't': retention_bytes would permanently remove about 1[78]..KiB, \(89\|90\)% of its data"
	stop_broker
}

a_log_at_its_size_gets_no_warning() {
	fill 'retention_bytes = 1000KiB'
	warns 0 remove
	stop_broker
	# Between two removals, a log exceeds its limit by up to one segment.
	sed -i s/1000KiB/900KiB/ broker.ini
	warns 0 remove
}

only_a_lowered_age_gets_a_warning() {
	fill $'retention_age = 7d\nretention_check_interval = 1h'
	stop_broker
	touch -d "@$((EPOCHSECONDS - 7 * 86400 - 1800))" data/t-[02]/*.log
	warns 0 remove
	sed -i 's/= 7d/= 7h/' broker.ini
	warns 1 "topic 't': retention_age would permanently remove about 9..KiB, 50% of its data"
}

an_age_limit_alone_gets_no_warning_of_size() {
	fill $'retention_age = 7d\nsegment_bytes = 64KiB'
	warns 0 remove
	stop_broker
}

check an_age_limit_alone_gets_no_warning_of_size
check a_lowered_size_gets_a_warning
check a_log_at_its_size_gets_no_warning
check only_a_lowered_age_gets_a_warning
finish
