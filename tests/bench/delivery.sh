# shellcheck shell=bash
# The rows for the time from a producer to a follower. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

# Links the program "library" with the liblogbroker of BENCH_BEFORE.
link_before_library() {
	[ -n "$before_build" ] || return 0
	need cc
	cc -o before_library "$build"/{tests/bench/{library,delivery,io},client/tool/bench/tally,tests/kit/wire}.o \
	    "$before_build/.libs/liblogbroker.a" "$build/libcommon.a" -pthread
}

# deliver RATE [HANDLER_US]: the library is of the same build as the broker.
deliver() {
	local program=$build/tests/bench/library
	[ "$broker_build" = "$build" ] || program=./before_library
	"$program" "$ms" "$port" "$1" "${2:-0}"
}

row_delivery() {
	local rate
	if ! type -P redis-server >/dev/null; then
		title 'skipped, because its baseline is Redis; install redis-server'
		return
	fi
	link_before_library
	for rate in 100 1000 10000; do
		alternate_builds "redis: fresh_redis no raw redis-delivery $rate" "sockets: fresh 1 raw delivery $rate" \
		    "broker: fresh 1 deliver $rate"
		title "producer to follower, $rate records/s, 100 B x 1, written"
		figure delivery_ns us 1e3
		show redis 'p50, Redis, sockets'
		show sockets 'p50, broker, sockets' redis
		show_builds broker 'p50, broker, library' redis '<=1.05x'
		figure ack_ns us 1e3
		show redis 'ack, Redis, sockets'
		show_builds broker 'ack, broker, library' redis
	done
}

# The client is of the same build as the broker.
follow_million() {
	PATH=$broker_build:$PATH bench e2e t --duration "${ms}ms" --rate 1000000 --batch-records 100
}

row_delivery_busy() {
	alternate_builds 'broker: fresh 1 follow_million'
	title 'producer to follower, 1 M records/s, 100 B x 100, written'
	figure records_per_s Mrec/s 1e6
	show_change broker rate '>=0.95x'
	figure p50_ms ms
	show_change broker p50 '<=1.05x'
}

row_delivery_slow() {
	local us
	link_before_library
	for us in 100 1000; do
		alternate_builds "broker: fresh 1 deliver 10000 $us"
		title "producer to follower, 10,000 records/s, 100 B x 1; the follower sleeps $us us after each batch"
		figure delivery_ns us 1e3
		show_change broker p50 '<=1.05x'
	done
}

# beside_crowd COMMAND...: runs the command while 100 clients follow t/0.
beside_crowd() {
	start_load ready probe crowd "$port" 100
	"$@"
	stop_load
}

row_delivery_crowd() {
	alternate_builds 'broker_paced: fresh 1 beside_crowd raw delivery 100' 'broker_full: fresh 1 beside_crowd raw singles 1 1'
	title 'a producer beside 100 followers, 100 B x 1, written, 1 in flight'
	figure ack_ns us 1e3
	show_change broker_paced 'ack at 100 records/s' '<=1.05x'
	figure records_per_s krec/s 1e3
	show_change broker_full 'highest rate' '>=0.95x'
}
