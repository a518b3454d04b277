# shellcheck shell=bash
# The logs of the stored-data vectors. Sourced by each format's make.sh, which writes them, and by install/earlier/old_data.sh.

vectors=$(cd "$(dirname "${BASH_SOURCE[0]}")" && pwd)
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

# await_retention BASE: until retention has removed this segment from each log.
await_retention() {
	await eval "! compgen -G 'data/*retention-0/*0$1.log' >/dev/null"
}

consume_all() {
	for name in "${names[@]}"; do
		logbroker consume -o jsonl "$@" "$name/0"
	done
}

# Prints each read with the first and last record that it gets. A record is its offset.
read_all_by_time() {
	for name in "${names[@]}"; do
		for limit in --{since,until}=2025-01-01T{10,11}:30:00Z; do
			logbroker consume "$limit" "$name/0" |
			    awk -v read="$name $limit" \
			    'NR == 1 { first = $0 + 0 } { last = $0 + 0 } END { print read, first, last }'
		done
	done
}

# send_point [OPTION...]: brings the continuous backup in pieces/ up to date.
send_point() {
	: >writer.err
	logbroker backup --continuous --state state --every 1h "$@" pieces 2>>writer.err &
	await grep -q 'is up to date' writer.err
	kill $!
	wait $!
}

# start_for_positions COUNT COUNT COUNT: a broker and its gateway, with so many records in the partitions of t.
# Each record is its partition, a dash and its offset.
start_for_positions() {
	local count partition=0
	topics=$'t = 3\n[gateway]\nlisten = 127.0.0.1:0' start_broker
	await grep -q '^gateway: address=' broker.err
	for count; do
		seq -f "$partition-%g" 0 $((count - 1)) | logbroker produce "t/$partition"
		partition=$((partition + 1))
	done
}

# run_readers ARGUMENT...: see positions/readers.py. TMPDIR may be a file system that allows no programs.
run_readers() {
	GOTMPDIR=${build:?} python3 -B "$vectors/positions/readers.py" \
	    "http://$(grep -oP '^gateway: address=\K\S+' broker.err)/topics/t" "$@"
}

# pack ARCHIVE FILE...: into the folder $archives.
pack() {
	mkdir -p "${archives:?}"
	tar --format=posix --pax-option=delete=atime,delete=ctime --owner=0 --group=0 --numeric-owner --sort=name \
	    -c "${@:2}" | gzip -9n >"$archives/$1.tar.gz"
}
