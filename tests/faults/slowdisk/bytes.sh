# shellcheck shell=bash
# The cases bytes-FS: what each write mode sends to the disk. case.sh sources this file.
#
# shellcheck disable=SC2154,SC2034 # variables shared with case.sh

# mount_fast_disk FS
mount_fast_disk() {
	local options=(-q)
	[ "$1" != ext4 ] || options+=(-b 4096 -E 'lazy_itable_init=0,lazy_journal_init=0')
	mkdir data memory
	mount -t tmpfs -o size=100% none memory
	truncate -s 4G memory/image
	"mkfs.$1" "${options[@]}" memory/image >/dev/null
	losetup -f --show memory/image >loop
	mount "$(<loop)" data
}

# start_empty PARTITIONS
start_empty() {
	rm -rf data/*
	topics="t = $1"
	start_in_mode
}

count_stored_bytes() {
	logbroker status -o json | jq '[.partitions[].size_bytes] | add'
}

# send OPTION...: records of 100 bytes.
send() {
	logbroker bench produce "$@" t >bench.err 2>&1
}

restart_and_send() {
	stop_broker
	start_in_mode
	send "$@"
}

# measure LOAD COMMAND...: notes the bytes that the disk has written for the command, and the bytes that the command has stored.
measure() {
	local disk_before stored_before
	sync -f data
	disk_before=$(count_disk_bytes)
	stored_before=$(count_stored_bytes)
	"${@:2}"
	sync -f data
	echo "$(($(count_disk_bytes) - disk_before)) $(($(count_stored_bytes) - stored_before))" >"$1.$mode"
}

# The trickle and the restart meet long segments, because the broker allocates more in advance for those.
measure_loads() {
	start_empty 1
	measure bulk-1 send -n 3000000 --batch-records 1000
	measure forced-100kB send -n 500000 -a forced --batch-records 1000 --in-flight 1
	measure forced-4kB send -n 80000 -a forced --batch-records 40 --in-flight 1
	stop_broker
	start_empty 64
	measure bulk-64 send -n 6000000 --in-flight 64
	measure trickle-64 send --rate 640 --duration 6s
	stop_broker
	start_empty 8
	send -n 1500000
	measure restart-8 restart_and_send -n 160 --batch-records 1
	# This reader fills the page cache after the end of each log. The broker has five seconds to notice.
	head -qc 32M data/t-*/*.log >/dev/null
	send --rate 80 --duration 7s
	measure after-copy-8 send --rate 80 --duration 4s
	stop_broker
}

# case_bytes FS
case_bytes() {
	local load file mapped stored
	mount_fast_disk "$1"
	for mode in file mapped; do
		measure_loads
	done
	for load in bulk-1 bulk-64 trickle-64 after-copy-8 forced-4kB forced-100kB; do
		file=$(awk '{ print $1 / $2 }' $load.file)
		mapped=$(awk '{ print $1 / $2 }' $load.mapped)
		printf '| %-15s %-12s file %5.2f, mapped %5.2f bytes for each stored byte\n' "$name" $load "$file" "$mapped"
		expect "the ratio of mapped to file in $load" "$(calculate "$mapped / $file")" '<=' 1.2
	done
	read -r file stored <restart-8.file
	read -r mapped stored <restart-8.mapped
	printf '| %-15s %-12s file %5.2f, mapped %5.2f MB for a restart and %d kB of records\n' "$name" restart-8 \
	    "$(calculate "$file / 1e6")" "$(calculate "$mapped / 1e6")" $((stored / 1000))
	expect 'the number of bytes for a restart with mapped' "$mapped" '<' 2000000
}
