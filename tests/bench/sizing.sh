# shellcheck shell=bash
# Rows without a goal: how the broker responds to its settings and to growth. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

# show_series LABEL...: one line for each side, with its ratio to the first.
show_series() {
	local side
	show 1 "$1"
	for ((side = 2; side <= $#; side++)); do
		show $side "${!side}" 1
	done
}

# weighed COMMAND...: adds the broker's start time and the sum of the peak memory of its processes.
weighed() {
	"$@"
	echo "start_us $start_us"
	echo "peak_kib $(sum_broker status 2 ^VmHWM:)"
}

row_batches() {
	need_disk
	figure records_per_s krec/s 1e3
	for ack in written forced; do
		alternate "fresh 1 produce $ack 1 8 "{1,10,100,1000}' 100'
		title "records of 100 B, $ack, 8 in flight"
		show_series {1,10,100,1000}' per batch'
	done
}

# with_workers COUNT
with_workers() {
	workers=$1 fresh 4 produce written 4 8 100 100
}

row_workers() {
	alternate 'with_workers '{1,2,4}
	title '4 partitions, 4 connections, 100 B x 100, written, 8 in flight'
	figure records_per_s Mrec/s 1e6
	show_series 'workers = '{1,2,4}
}

# A fixed number of records bounds the disk space, because retention cannot remove active segments.
row_partitions() {
	local most
	most=$(largest_count)
	alternate 'reused '{1,10,100,1000,"$most"}' weighed bench produce t -n 2000000 --connections 2'
	title '2 M records, 100 B x 100, written, 2 connections, 8 in flight'
	figure records_per_s Mrec/s 1e6
	show_series 'produce, '{1,10,100,1000,"$most"}
	figure peak_kib MiB 1024
	show_series 'peak memory, '{1,10,100,1000,"$most"}
	figure start_us ms 1e3
	show_series 'start, '{1,10,100,1000,"$most"}
}

row_connections() {
	local most
	most=$(largest_count)
	alternate 'fresh 1 weighed produce written '{1,10,100,1000,"$most"}' 1 1 100'
	title '100 B x 1, written, 1 in flight each'
	figure records_per_s krec/s 1e3
	show_series 'produce, '{1,10,100,1000,"$most"}
	figure peak_kib MiB 1024
	show_series 'peak memory, '{1,10,100,1000,"$most"}
}

# write_and_read RECORD_BYTES
write_and_read() {
	local batch=$((($1 + 99999) / $1))
	bench produce t -n $((256 * 1024 * 1024 / ($1 + 8))) --batch-records $batch --record-size "$1"
	sync data/t-0/*.log
	subscribe | sed 's/^/read_/'
}

row_sizes() {
	local sizes=('10 B' '100 B' '1 kB' '10 kB' '100 kB' '1 MiB')
	alternate 'fresh 1 weighed write_and_read '{10,100,1000,10000,100000,1048576}
	title 'a log of 256 MiB, batches of 100 kB or more, written, 8 in flight'
	figure bytes_per_s MB/s 1e6
	show_series "${sizes[@]/#/produce, }"
	figure read_bytes_per_s MB/s 1e6
	show_series "${sizes[@]/#/read, }"
	figure peak_kib MiB 1024
	show_series "${sizes[@]/#/peak memory, }"
}
