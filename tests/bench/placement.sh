# shellcheck shell=bash
# The rows that compare the default placement with a topic that is spread over 2 and 8 workers, on three disks.
# goals.sh and cloud.sh source this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

far_disk=$PWD/tests/bench/far_disk.so
cloud_command=(env -C "$PWD" setpriv --pdeathsig KILL unshare --mount --pid --mount-proc --kill-child "$(dirname "$0")/cloud.sh")

# on_cloud_disk COMMAND...
on_cloud_disk() {
	can_make_disks || fail "$row needs root, /dev/fuse and a loop device"
	(cd .. && compile_disk)
	"${cloud_command[@]}" "$PWD" "$@"
}

# on_far_disk COMMAND...: by default, only the flushes are slow.
on_far_disk() {
	[ -e "$far_disk" ] || fail "$far_disk is missing; make bench builds it"
	LD_PRELOAD=$far_disk FAR_FLUSH_US=${FAR_FLUSH_US:-2000} "$@"
}

# spread_over WORKERS COMMAND...
spread_over() {
	workers=$1 broker_build=${before_build:-$build} "${@:2}"
}

# alternate_placements COMMAND [SIDE...]: the command is the sides auto, workers2 and workers8.
alternate_placements() {
	need_disk
	http=127.0.0.1:0 alternate "auto: $1" "workers2: spread_over 2 $1" "workers8: spread_over 8 $1" "${@:2}"
}

# show_placements LABEL [BASELINE_SIDE [GOAL]]: the goal is that of auto.
show_placements() {
	local baseline=${2:-}
	show workers2 "$1, 2 workers" "${baseline#workers2}"
	show workers8 '  8 workers' "$baseline"
	show auto '  auto' "$baseline" "${3:-}"
}

# throttled COMMAND...: the cloud disk is slow only for the command, so servers start and end quickly.
throttled() {
	[ -n "${disk:-}" ] || { "$@"; return; }
	sync -f .
	slow_down
	"$@"
	speed_up
}

# make_journals LOAD...: a worker creates its journals after 64 small flushes, and fills each under a temporary name.
# So the load runs until the journals no longer change.
make_journals() {
	local before journals=unknown deadline=$((SECONDS + 60))
	until [[ $journals == "${before:-}" && $journals != *.tmp* ]]; do
		[ $SECONDS -lt $deadline ] || fail "the journals still change after a minute: $journals"
		ms=250 "$@" >/dev/null
		before=$journals
		journals=$(echo data/*.journal*)
	done
}

# warmed COMMAND...
warmed() {
	make_journals forced 64
	throttled "$@"
}

# Prints the broker's counts of records, flushes and moves.
read_metrics() {
	need curl
	curl -fsS --noproxy '*' "$(sed -n 's/^ready:.* http=\([^ ]*\).*/\1/p' broker.log | tail -n 1)/metrics" | awk '
	    /^logbroker_produced_records_total/ { records += $2 }
	    /^logbroker_fsync_duration_seconds_count/ { flushes = $2 }
	    /^logbroker_connection_handoffs_total/ { moves = $2 }
	    END { printf "%.0f %.0f %.0f\n", records, flushes, moves }'
}

# metered COMMAND...: adds what the metrics have counted during the command.
metered() {
	read_metrics >metrics
	"$@"
	read_metrics >>metrics
	xargs <metrics | awk '$5 > $2 { print "flush_records", ($4 - $1) / ($5 - $2) } { print "moves", $6 - $3 }'
}

# compare_producers GOAL [REDIS_GOAL [P99_GOAL]]: without REDIS_GOAL, Redis does not run.
compare_producers() {
	local peer=
	[ -z "${2:-}" ] || peer=$(type -P redis-server || :)
	alternate_placements 'fresh 64 warmed raw forced 64 64' \
	    ${peer:+'redis: fresh_redis always throttled raw redis-forced 64 64'}
	title '128 B x 1, forced, 64 producers on 64 partitions, 1 in flight each'
	figure records_per_s krec/s 1e3
	show_placements rate workers2 "$1"
	if [ "$peer" ]; then
		show redis 'rate, Redis'
		show auto '  auto' redis "$2"
	fi
	figure p99_ms ms
	[ -z "$peer" ] || show redis 'p99, Redis'
	show_placements p99 "${peer:+redis}" "${peer:+${3:-}}"
	figure max_ms ms
	[ -z "$peer" ] || show redis 'longest, Redis'
	show_placements longest "${peer:+redis}"
	[[ -z ${2:-} || $peer ]] || echo '  (install redis-server for the comparison with Redis)'
}

# compare_forced_posts GOAL [PEER_PROGRAM [FLUSH_GOAL]]: FLUSH_GOAL is for 8 clients.
compare_forced_posts() {
	local client=${BENCH_CLIENT:-probe} flush_goal=${3:-} peer='' count post
	need "$client"
	[ -z "${2:-}" ] || peer=$(type -P "$2" || :)
	for count in 8 64; do
		post="post_with_$client $count $count forced"
		alternate_placements "with_gateway $count warmed metered $post" \
		    ${peer:+"peer: fresh_streams wal $count throttled $post"}
		title "POST of 256 B x 1, forced, $count connections of $client, to a random partition of $count"
		figure records_per_s krec/s 1e3
		show_placements rate workers2 "$1"
		if [ "$peer" ]; then
			show peer 'rate, Durable Streams'
			show auto '  auto' peer
		fi
		figure flush_records POSTs
		show_placements 'each flush' '' "$flush_goal"
		flush_goal=
	done
	[[ -z ${2:-} || $peer ]] || echo "  (install $2 for the comparison with Durable Streams)"
}

# compare_rates TITLE GOAL COMMAND
compare_rates() {
	alternate_placements "$3"
	title "$1"
	figure records_per_s krec/s 1e3
	show_placements rate workers2 "$2"
}

row_local_forced() {
	compare_producers '>=0.8x' '>=0.9x' '<=1.25x'
}

row_local_posts() {
	compare_forced_posts '>=0.8x' durable-streams-server
}

row_local_bulk() {
	local count
	for count in 8 64; do
		compare_rates "100 B x 100, written, $count partitions, 8 connections, 8 in flight each" '>=0.8x' \
		    "fresh $count produce written 8 8 100 100"
	done
}

# Two workers are faster with these loads.
row_local_batches() {
	compare_rates '100 B x 100, forced, 64 producers on 64 partitions, 1 in flight each' '' \
	    'fresh 64 warmed produce forced 64 1 100 100'
	compare_rates 'POST of 100 B x 500 with keys, written, 64 partitions, 1 connection' '' 'with_gateway 64 raw http-pairs 0'
}

# A new connection may move once, to the worker of its first request.
row_local_roaming() {
	compare_rates '100 B x 1, written, 32 connections, each request to a random partition of 64' '>=0.8x' \
	    'fresh 64 metered raw roaming 32 64'
	figure moves moves 32
	show_placements 'each client' '' '<=1'
}

row_cloud_forced() {
	on_cloud_disk compare_producers '>=0.8x' '>=1.5x'
}

row_cloud_posts() {
	on_cloud_disk compare_forced_posts '>=0.8x' durable-streams-server '>=6'
}

row_far_forced() {
	on_far_disk compare_producers '>=0.85x'
}

row_far_posts() {
	on_far_disk compare_forced_posts '>=0.85x'
}

row_far_batches() {
	local records
	for records in 100 1000; do
		on_far_disk compare_rates "100 B x $records, forced, 64 producers on 64 partitions, 1 in flight each" '>=0.9x' \
		    "fresh 64 warmed produce forced 64 1 $records 100"
	done
}

row_far_plain() {
	on_far_disk compare_rates '128 B x 1, plain, forced, 64 producers on 64 partitions, 1 in flight each' '>=0.9x' \
	    'fresh 64,record_format=plain raw forced 64 64'
}

# touch_partitions COUNT: appends at least one record to each partition.
touch_partitions() {
	ms=1 raw singles "$1" "$1" >/dev/null
}

fetch_from_each() {
	touch_partitions 32
	raw fetches 32 32
}

row_far_cold() {
	FAR_READ_US=20000 on_far_disk alternate_placements 'fresh 32 fetch_from_each'
	title 'FETCH of one cold record, 32 readers on 32 partitions, 20 ms for each read'
	figure records_per_s /s
	show_placements fetches workers2 '>=0.9x'
}

row_far_independent() {
	local rate writes
	for rate in 500 5000; do
		writes="fresh 64 warmed raw independent 512 64 $rate"
		on_far_disk alternate_placements "$writes" "workers1: spread_over 1 $writes"
		title "128 B x 1, forced, $rate a second at random times, 64 partitions"
		figure p50_ms ms
		show workers1 'p50, 1 worker'
		show_placements p50 workers1 '<=1.05x'
	done
}

time_periodic_flushes() {
	local began deadline=$((SECONDS + 60))
	touch_partitions 64
	began=${EPOCHREALTIME/./}
	while logbroker status -o json >status.json || fail 'no status'; grep -q '"unsynced_bytes":[1-9]' status.json; do
		[ $SECONDS -lt $deadline ] || fail 'the partitions are not flushed after a minute'
		sleep 0.01
	done
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
}

row_far_interval() {
	FAR_FLUSH_US=100000 on_far_disk alternate_placements 'fresh 64 time_periodic_flushes'
	title 'until flush_interval = 1s has flushed 64 partitions, 100 ms for each flush'
	figure elapsed_us s 1e6
	show_placements time workers2 '<=1x'
}
