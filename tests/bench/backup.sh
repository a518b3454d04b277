#!/bin/bash
# make bench-backup: the cost and speed of the continuous backup. Runs in the build directory.
#
# shellcheck disable=SC2317 # run_rows and alternate call the functions
# shellcheck source=tests/bench/broker.sh
. "$(dirname "$0")/broker.sh"

history_mb=${BENCH_HISTORY:-1000}
day_pieces=${BENCH_PIECES:-8640}
event_bytes=200
events_per_s=100

# prepare NAME COMMAND...: runs the command in the directory NAME of the prepared data, unless an earlier run has done so.
prepare() {
	[ ! -e "$prepared/$1/done" ] || return 0
	echo "bench: preparing $1" >&2
	rm -rf "${prepared:?}/$1"
	mkdir -p "$prepared/$1"
	pushd "$prepared/$1" >/dev/null || return
	"${@:2}"
	sync -f .
	touch 'done'
	popd >/dev/null || return
}

# write_history PARTITIONS MB
write_history() {
	configure "$1" retention_bytes=off
	start_broker
	probe events-fill "$port" "$1" $(($2 * 1000000 / event_bytes / $1))
	stop_cleanly
}

# with_history PARTITIONS MB COMMAND...: runs the command against a broker that has so many events.
with_history() {
	local partitions=$1
	need_disk
	prepare "history-$1x$2" write_history "$1" "$2"
	ln -sfn "$prepared/history-$1x$2/data" data
	configure "$1" retention_bytes=off
	start_broker
	"${@:3}"
	stop_cleanly
}

# start_writer [OPTION...]: begins a backup into the directory "pieces". $remote is a prefix for its path. Sets $writer.
start_writer() {
	logbroker backup --continuous --state state "$@" "${remote:-}$PWD/pieces" 2>writer.log &
	writer=$!
	point=
}

stop_writer() {
	kill "$writer"
	wait "$writer" || fail "the backup failed: $(tail -n 5 writer.log)"
}

remove_and_flush() {
	rm -rf "$@"
	sync -f .
}

# Waits until a newer point than $point is on the disk, and sets $point to it.
await_point() {
	local points deadline=$((SECONDS + 1800))
	until points=(pieces/*/*/*.point) && [[ -s ${points[-1]} && ${points[-1]} != "$point" ]]; do
		[[ -d /proc/$writer && $SECONDS -lt $deadline ]] || fail "the backup wrote no point: $(tail -n 5 writer.log)"
		sleep 0.05
	done
	point=${points[-1]}
	sync "$point" "${point%/*}"
}

# Prints the time in the name of $point, in microseconds.
read_point_time() {
	date -d "$(sed -E 's/[0-9]+-(.{8})T(..)(..)([0-9.]+Z).*/\1 \2:\3:\4/' <<<"${point##*/}")" +%s%6N
}

read_writer_memory() {
	awk '/^VmHWM/ { print "client_kib", $2 }' "/proc/$writer/status"
}

# show_memory SIDE LABEL
show_memory() {
	figure client_kib MiB 1024
	every_round=1 show "$1" "$2" '' '<=100'
}

# Prints counters that only rise. The pause lets the writer finish its round.
read_counters() {
	sleep 3
	echo "point_us $(read_point_time)"
	find pieces -type f -printf '%s\n' | awk '{ sum += $1 } END { printf "uploads %d\nuploaded %.0f\n", NR, sum }'
	tr -d : <"/proc/$writer/io"
	awk '{ sum += $1 } END { printf "cpu_ns %.0f\n", sum }' "/proc/$writer"/task/*/schedstat
	[ ! -e calls ] || echo "calls $(wc -l <calls)"
}

# Records are at risk from the time of one point until the next point is on the disk.
measure_round() {
	local previous_us
	previous_us=$(read_point_time)
	mv counters previous
	await_point
	echo "risk_us $((${EPOCHREALTIME/./} - previous_us))"
	read_counters >counters
	paste previous counters | awk -v rate=$((events_per_s * event_bytes)) '{ rise[$1] = $4 - $2; print $1, rise[$1] }
	    END { print "share", rise["uploaded"] / (rise["point_us"] / 1e6 * rate) }'
	read_writer_memory
}

# watch_rounds SIDE: adds a sample for each round under the ordinary load. The round after the first copy does not count.
watch_rounds() {
	local name round consumers=()
	for name in first second; do
		mkdir $name
		logbroker follow --checkpoint $name/position t >/dev/null 2>>consumers.log &
		consumers+=($!)
	done
	start_load ready probe events-trickle "$port" "$partitions" $events_per_s
	start_writer --checkpoint "$PWD/first" --checkpoint "$PWD/second"
	await_point
	await_point
	read_counters >counters
	for ((round = 0; round < rounds; round++)); do
		measure_round >sample
		sed "s/^/$1 /" sample >>samples
	done
	stop_load
	stop_writer
	ls {first,second}/position "${consumers[@]/#//proc/}" >/dev/null || fail "a consumer failed: $(tail consumers.log)"
	kill_tree "${consumers[@]}"
	remove_and_flush state pieces first second
}

# show_round SIDE [GOAL_FOR_BYTES]
show_round() {
	figure risk_us s 1e6
	every_round=1 show "$1" 'records at risk' '' '<=15'
	figure uploads ''
	every_round=1 show "$1" uploads '' '<=1'
	figure share B
	show "$1" 'for each new byte' '' "${2:-}"
	show_memory "$1" "the writer's memory"
}

# show_growth LABEL KEY UNIT DIVISOR [GOAL]
show_growth() {
	figure "$2" "$3" "$4"
	show short "$1"
	show long '  tenfold history' short "${5:-}"
}

# compare_histories PARTITIONS MB [GOAL_FOR_BYTES]: the rounds differ by chance, so "no more" allows a tenth.
compare_histories() {
	with_history "$1" "$2" watch_rounds short
	with_history "$1" $((10 * $2)) watch_rounds long
	title "a round of the ordinary load on $1 partitions, with $2 MB of history"
	show_round short "${3:-}"
	title "the same with $((10 * $2)) MB"
	show_round long "${3:-}"
	title "the writer's work for a round"
	show_growth uploaded uploaded kB 1e3 '<=1.1x'
	show_growth read rchar kB 1e3 '<=1.1x'
	show_growth written wchar kB 1e3 '<=1.1x'
	show_growth 'processor time' cpu_ns ms 1e6
}

row_cost() {
	compare_histories 16 "$history_mb" '<=0.35'
}

row_cost_wide() {
	compare_histories 1000 $((history_mb / 10))
}

row_cost_rclone() {
	need rclone
	mkdir bin pieces
	printf '#!/bin/bash\necho >>%q\nexec %q "$@"\n' "$PWD/calls" "$(type -P rclone)" | install /dev/stdin bin/rclone
	printf '[here]\ntype = local\n' >rclone.conf
	PATH=$PWD/bin:$PATH RCLONE_CONFIG=$PWD/rclone.conf remote=rclone:here: with_history 16 "$history_mb" watch_rounds rclone
	title "a round of the ordinary load through rclone into a directory, with $history_mb MB of history"
	show_round rclone '<=0.35'
	figure calls ''
	every_round=1 show rclone 'calls of rclone' '' '<=1'
}

# cache_files DIRECTORY: gives both sides the same start. The machine may drop the pages again.
cache_files() {
	find "$1/" -type f -exec cat {} + >/dev/null
}

copy_with_tar() {
	tar -C data -c . | zstd -q -1 >pieces
	sync pieces
}

copy_with_writer() {
	start_writer
	await_point
	read_writer_memory
}

# time_copy tar|writer
time_copy() {
	local began bytes
	remove_and_flush state pieces
	cache_files data
	bytes=$(du -sb data/ | cut -f 1)
	began=${EPOCHREALTIME/./}
	"copy_with_$1"
	echo "bytes_per_s $((bytes * 1000000 / (${EPOCHREALTIME/./} - began)))"
	echo "size $(du -sb pieces | cut -f 1)"
	[ "$1" = tar ] || stop_writer
}

# check_restored EVENTS: the restored logs have at least so many, each with a header of 8 bytes.
check_restored() {
	[ "$(du -cb restored/t-*/*.log | tail -n 1 | cut -f 1)" -ge $(($1 * (event_bytes + 8))) ] ||
	    fail 'the restore lacks records'
}

compare_copies() {
	alternate 'tar: time_copy tar' 'writer: time_copy writer'
	title "the first copy of $history_mb MB on $partitions partitions, into a directory"
	figure bytes_per_s MB/s 1e6
	show tar 'tar | zstd -1'
	show writer 'logbroker backup' tar '>=0.5x'
	figure size MB 1e6
	show tar 'size of the archive'
	show writer 'size of the pieces' tar
	show_memory writer "the writer's memory"
	# A first copy has the largest pieces, so its restore needs the most memory.
	[ -d pieces ] || time_copy writer >/dev/null
	rounds=1 alternate "restore_pieces $((history_mb * 1000000 / event_bytes - partitions))"
	rounds=1 show_memory 1 "one restore's memory"
}

row_copy() {
	with_history 16 "$history_mb" compare_copies
}

row_copy_wide() {
	with_history 1000 "$history_mb" compare_copies
}

# produce_steadily ACK
produce_steadily() {
	bench produce t --duration "${ms}ms" -a "$1" --rate 1000 --record-size $event_bytes
}

beside_copy() {
	start_writer
	until [ ! -d "/proc/$writer" ] || compgen -G 'pieces/*/*/*' >/dev/null; do
		sleep 0.05
	done
	"$@"
	! compgen -G 'pieces/*/*/*.point' >/dev/null || fail 'the copy ended too early; raise BENCH_HISTORY or lower BENCH_SECONDS'
	[ -d "/proc/$writer" ] || fail "the backup failed: $(tail -n 5 writer.log)"
	kill_tree "$writer"
	remove_and_flush state pieces
}

compare_latencies() {
	local ack name
	for ack in written forced; do
		produce_steadily $ack >/dev/null
		alternate "alone: produce_steadily $ack" "copy: beside_copy produce_steadily $ack"
		title "1,000 single records a second on 16 partitions, $ack"
		for name in p50 p99 max; do
			figure ${name}_ms ms
			show alone "$name, no backup"
			show copy "$name, during a full copy" alone
		done
	done
}

row_latency() {
	with_history 16 $((10 * history_mb)) compare_latencies
}

# write_pieces ROUNDS: nothing is timed here, so eatmydata leaves out the flushes. Only the pieces stay.
write_pieces() {
	local preload
	need eatmydata
	preload=$(eatmydata printenv LD_PRELOAD)
	mkdir first second
	configure 16 retention_bytes=off
	LD_PRELOAD=$preload start_broker
	LD_PRELOAD=$preload start_writer --every 10ms --checkpoint "$PWD/first" --checkpoint "$PWD/second"
	probe events-feed "$port" "$writer" "$1" || fail "$(tail -n 5 writer.log)"
	read_writer_memory >memory
	stop_writer
	discard_broker
	# zstd demands its suffix.
	mkdir renamed
	find pieces -type f | tar -cT - | tar -C renamed -x --transform 's,.*/,,;s,$,.zst,'
}

# restore_pieces EVENTS
restore_pieces() {
	cache_files pieces
	timed logbroker restore --positions positions pieces/ restored
	check_restored "$1"
	remove_and_flush restored positions
}

# unpack_pieces OPTION...
unpack_pieces() {
	mkdir restored
	cache_files renamed
	timed sh -c 'zstd -q -d -r renamed/ "$@" >restored/all && sync -f restored' sh "$@"
	remove_and_flush restored
}

# compare_restores ROUNDS [GOAL]: with a goal, it adds a baseline that does not pay for creating files.
compare_restores() {
	need_disk
	prepare "pieces-$1" write_pieces "$1"
	ln -s "$prepared/pieces-$1"/{pieces,renamed} .
	alternate 'zstd: unpack_pieces --output-dir-flat restored' "restore: restore_pieces $(($1 * 1000))" \
	    ${2:+'joined: unpack_pieces -c'}
	title "$(find pieces/ -type f | wc -l) pieces of $(du -sbB MB pieces/ | cut -f 1), with $(($1 * 1000)) events"
	figure elapsed_us s 1e6
	show zstd 'zstd -d into files'
	[ $# -eq 1 ] || show joined '  into one file' zstd
	show restore 'logbroker restore' zstd "${2:-}"
	show_memory restore "the restore's memory"
	echo "writer $(<"$prepared/pieces-$1/memory")" >samples
	rounds=1 show_memory writer "the writer's memory"
}

row_day() {
	compare_restores "$day_pieces" '<=5x'
}

row_week() {
	compare_restores $((7 * day_pieces))
}

read -ra rows <<<"${BENCH_ROWS:-cost cost_wide cost_rclone copy copy_wide latency day week}"
check_settings "${rows[@]}"
[[ $history_mb =~ ^[1-9][0-9]+$ && $day_pieces =~ ^[1-9][0-9]*$ ]] ||
    fail 'BENCH_HISTORY must be a number from 10, and BENCH_PIECES one from 1'
need zstd
make_scratch
prepared=$(realpath -m "${BENCH_DATA:-$scratch/prepared}")
run_rows "${rows[@]}"
