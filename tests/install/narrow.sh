#!/bin/bash
# The whole broker as 32-bit programs, which LOGBROKER_BUILD holds. WIDE_BUILD is a 64-bit build of the same sources.
#
#   tests/install/narrow.sh WIDE_BUILD
#
# shellcheck disable=SC2317 # the functions are called by name
wide=$(cd "$1" && pwd) || exit
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/round_trip.sh
. "$(dirname "$0")/../kit/round_trip.sh"

# Prints the largest address space of a worker, in KiB.
measure_addresses() {
	pgrep -P "$broker" -x logworker | sed 's|.*|/proc/&/status|' | xargs grep -h ^VmSize | tr -cd '0-9\n' | sort -n | tail -n 1
}

the_programs_have_32_bits() {
	local program
	for program in logsupervisor logworker logbroker loggateway; do
		[ "$(od -An -j4 -N1 -tu1 "$build/$program")" -eq 1 ]
	done
}

one_consume_of_256_partitions_leaves_room_for_writes() {
	topics=$'t = 256\n[topic t]\ngroup = 0\nwrite_mode = '$1 start_broker
	seq 25600 | logbroker produce --batch-records 1 t
	stop_broker
	topics=$'t = 256\n[topic t]\ngroup = 0\nwrite_mode = '$1 start_broker
	logbroker consume t | sort -n | cmp - <(seq 25600)
	[ "$(measure_addresses)" -lt $((1024 * 1024)) ]
	seq 25600 | logbroker produce t
	stop_broker
}

# The large records are holes after their lengths, so they take no space.
a_segment_is_read_and_written_past_2_gib() {
	local topics=$'t = 1\n[log]\nrecord_format = plain\nsegment_bytes = 5GiB' log=data/t-0/00000000000000000000.log i
	start_broker
	kill_broker
	for ((i = 0; i < 260; i++)); do
		printf '\0\177\0\0' >>$log
		truncate -s +$((0x7f0000)) $log
	done
	start_broker
	echo written | logbroker produce t
	stop_broker
	topics+=$'\nwrite_mode = mapped' broker_keys='buffer_bytes = 4GiB' start_broker
	echo mapped | logbroker produce t
	[ "$(timeout 60 logbroker consume --from 260 t)" = $'written\nmapped' ]
	timeout 60 logbroker consume --from 259 -n 1 t | cmp - <(head -c $((0x7f0000)) /dev/zero; echo)
	stop_broker
}

# The kill leaves journals, and the clean stop leaves indexes and a marker.
each_build_continues_the_data_of_the_other() {
	local round=0 from
	for from in "$wide" "$build" "$wide" "$build"; do
		supervisor=$from/logsupervisor start_broker
		"$wide/logbroker" consume t | sort -n | cmp - <(seq $((round * 5000)))
		seq $((round * 5000 + 1)) $((round * 5000 + 5000)) | logbroker produce -a forced t
		if ((round++ == 2)); then stop_broker; else kill_broker; fi
	done
}

a_date_after_2038_is_in_the_future() {
	start_broker
	echo now | logbroker produce t
	[ "$(logbroker consume --until 2040-01-01 t)" = now ]
	logbroker consume --since 2040-01-01 t >out
	[ ! -s out ]
	stop_broker
}

the_gateway_writes_and_reads() {
	local url
	topics=$'t = 1\n[gateway]\nlisten = 127.0.0.1:0\nbuffer_bytes = 4GiB' start_broker
	url=http://$(sed -n 's/^gateway: address=\([^ ]*\).*/\1/p' broker.err)/topics/t
	curl -fsS --noproxy '*' -d hello "$url" >/dev/null
	curl -fsS --noproxy '*' "$url/records?until=now" >out
	grep -q hello out
	logbroker status >out
	grep -q '1 records appended, 1 read' out
	stop_broker
}

echo "Running suite(s): 32 bits"
check the_programs_have_32_bits
check one_consume_of_256_partitions_leaves_room_for_writes file
check one_consume_of_256_partitions_leaves_room_for_writes mapped
check a_segment_is_read_and_written_past_2_gib
check each_build_continues_the_data_of_the_other
check a_date_after_2038_is_in_the_future
check the_gateway_writes_and_reads
check a_continuous_backup_is_written_and_restored logbroker "$wide/logbroker"
check a_continuous_backup_is_written_and_restored "$wide/logbroker" logbroker
finish
