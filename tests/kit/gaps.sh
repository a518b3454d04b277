# shellcheck shell=bash
# A repaired topic t with two partitions. Source it after shell.sh. Each record has 92 bytes: its partition, a dash and its offset.
#
#   t/0   offsets 0 to 104; 7 was damaged, 40 to 59 were a lost segment, and 100 to 104 were the lost end
#   t/1   offsets 0 to 9; 3 was damaged

# print_records PARTITION FIRST-LAST...
print_records() {
	local range
	for range in "${@:2}"; do seq -f "$1-%090g" "${range%-*}" "${range#*-}"; done
}

# print_survivors PARTITION...
print_survivors() {
	local partition
	for partition; do
		if [ "$partition" = 0 ]; then print_records 0 0-6 8-39 60-99; else print_records 1 0-2 4-9; fi
	done
}

# name_segment PARTITION BASE
name_segment() {
	printf data/t-%d/%020d.log "$1" "$2"
}

# spoil_record PARTITION BASE OFFSET
spoil_record() {
	printf x | dd of="$(name_segment "$1" "$2")" bs=1 seek=$((($3 - $2) * 100 + 50)) conv=notrunc status=none
}

accept_losses() {
	has_status 6 logbroker repair --drop-damaged --apply data >repair.err 2>&1
}

# Leaves the whole topic in the directory "whole", and the repaired one in "data". No broker runs afterwards.
# shellcheck disable=SC2034 # start_broker reads them
make_gaps() {
	local topics=$'t = 2\n[log]\nsegment_bytes = 2000' supervisor=logsupervisor
	start_broker
	print_records 0 0-104 | logbroker produce -a forced --batch-records 5 --linger 20s t/0
	print_records 1 0-9 | logbroker produce -a forced t/1
	stop_broker
	cp -a data whole
	spoil_record 0 0 7
	spoil_record 1 0 3
	rm "$(name_segment 0 40)" "$(name_segment 0 100)"
	accept_losses
}
