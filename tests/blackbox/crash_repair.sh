#!/bin/bash
# What a start does with the files of a crashed broker that were damaged, renamed, deleted or copied, and the commands that it names.
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

segment=00000000000000000000.log

# configure "TOPIC...": one durable partition each, with small journals.
configure() {
	local name
	topics=
	for name in $1; do
		topics+="$name = 1"$'\n'
	done
	topics+=$'[log]\nvisibility = durable\nsegment_bytes = 1MiB\n'"write_mode = ${mode:-file}"
}

# numbers FIRST LAST: records of $width bytes.
numbers() {
	seq -f "%0${width:-92}g" "$1" "$2"
}

# flip FILE POSITION MASK
flip() {
	local byte
	byte=$(od -An -tu1 -j "$2" -N1 "$1")
	printf '%b' "\\0$(printf %o $((byte ^ $3)))" | dd of="$1" bs=1 seek="$2" conv=notrunc status=none
}

read_topic() {
	logbroker consume "$1" --from earliest "${@:2}"
}

# Stops the broker, and runs the first repair command in its log. Status 6 reports a loss.
run_printed_repair() {
	local command
	command=$(grep -o -m1 "logbroker repair --drop-[a-z]* --apply '[^']*'" broker.err)
	stop_broker
	has_status "$1" eval "$command" >repair.out 2>repair.err
}

# Leaves 200 acknowledged records, of which the last 100 follow the recovery point.
crash_after_recovery_point() {
	configure a
	start_broker
	numbers 0 99 | logbroker produce a
	stop_broker
	cp data/a-0/*.index index
	start_broker
	numbers 100 199 | logbroker produce a
	kill_broker
	cp index "data/a-0/${segment%log}index"
}

# MODE WIDTH BYTE MASK: the damage is in that byte of record 150.
damage_after_the_recovery_point_keeps_the_partition_closed() {
	mode=$1 width=$2
	crash_after_recovery_point
	flip data/a-0/$segment $((150 * (width + 8) + $3)) "$4"
	cp data/a-0/$segment damaged
	has_status 6 logbroker verify data >verify.out
	start_broker
	grep -q 'a-0: stays closed: .* is damaged at position [0-9]*, offset 150' broker.err
	grep -q 'keeps the partition closed' verify.out
	cmp damaged data/a-0/$segment
	run_printed_repair 6
	start_broker
	numbers 200 200 | logbroker produce a
	logbroker consume a/0 --from 151 | cmp - <(numbers 151 200)
	logbroker consume a/0 --from 0 --to 150 | cmp - <(numbers 0 149)
	stop_broker
}

# MODE POSITION BYTES: those bytes never reached the disk. Record 150 begins at position 15000.
a_hole_needs_no_operator() {
	mode=$1
	crash_after_recovery_point
	dd if=/dev/zero of=data/a-0/$segment bs=1 seek="$2" count="$3" conv=notrunc status=none
	logbroker verify data -o json | grep -q 'unflushed_hole\|torn_tail'
	start_broker
	read_topic a | cmp - <(numbers 0 $(($2 / 100 - 1)))
	stop_broker
}

check damage_after_the_recovery_point_keeps_the_partition_closed file 92 50 1
check damage_after_the_recovery_point_keeps_the_partition_closed file 92 1 1
check damage_after_the_recovery_point_keeps_the_partition_closed mapped 92 50 255
check damage_after_the_recovery_point_keeps_the_partition_closed file 3000 1500 4
check a_hole_needs_no_operator file 15360 512
check a_hole_needs_no_operator mapped 15040 8
finish
