# shellcheck shell=bash
# The rows for old records: replays, small fetches, and the start with full segments. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

stored_records=4900000

# store_log SEGMENT_BYTES: the older build writes the log, so that both builds can read it.
store_log() {
	need_disk
	broker_build=${before_build:-$build} start_filled 1 $stored_records "segment_bytes=$1"
	stop_cleanly
}

# on_stored_log cached|cold COMMAND...: a new broker runs for the command. If cached, it has read the whole log before.
on_stored_log() {
	start_broker
	if [ "$1" = cached ]; then
		replay_log >/dev/null
	else
		evict_files data/t-0/*.{log,index}
	fi
	"${@:2}"
	stop_cleanly
}

replay_log() {
	PATH=$broker_build:$PATH bench fetch t -n $stored_records
}

replay_repeatedly() {
	PATH=$broker_build:$PATH subscribe
}

row_replay() {
	store_log 64MiB
	alternate_builds 'broker_cold: on_stored_log cold replay_log' 'broker_cached: on_stored_log cached replay_repeatedly'
	title 'a subscription reads 529 MB in 8 segments, records of 100 B'
	figure log_bytes_per_s MB/s 1e6
	show_change broker_cold 'from the disk' '>=0.9x'
	show_change broker_cached cached '>=0.9x'
}

row_sequence() {
	store_log 64MiB
	alternate_builds "broker: on_stored_log cached raw sequence $stored_records"
	title 'FETCH of 16 KiB in sequence, 1 in flight, 529 MB cached'
	figure fetches_per_s k/s 1e3
	show_change broker fetches '>=0.9x'
}

# A longer run would fill the cache.
fetch_at_random_briefly() {
	ms=200 raw random $stored_records
}

row_random() {
	store_log 64MiB
	alternate_builds "broker_cached: on_stored_log cached raw random $stored_records" \
	    'broker_cold: on_stored_log cold fetch_at_random_briefly'
	title 'FETCH of 16 KiB at a random offset, 1 in flight, 529 MB in 8 segments'
	figure fetch_us us
	show_change broker_cached cached
	show_change broker_cold 'from the disk'
}

weigh_start() {
	start_broker
	echo "elapsed_us $start_us"
	echo "read_bytes $(sum_broker io 2 ^rchar:)"
	echo "heap_kib $(sum_broker status 2 ^RssAnon:)"
	stop_cleanly
}

# All partitions are hard links to the files of t/0, so their index is always cached.
row_start() {
	local partition
	store_log 512MiB
	for partition in {1..99}; do
		mkdir "data/t-$partition"
		ln data/t-0/*.{log,index} "data/t-$partition"
	done
	configure 100 retention_bytes=off
	broker_build=${before_build:-$build} weigh_start >/dev/null
	alternate_builds 'broker: weigh_start'
	title 'a clean start of 100 partitions, each with an active segment of 529 MB'
	figure read_bytes MB 1e6
	show_change broker 'bytes read'
	figure elapsed_us ms 1e3
	show_change broker time
	figure heap_kib MiB 1024
	show_change broker heap
}
