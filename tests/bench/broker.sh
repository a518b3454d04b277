# shellcheck shell=bash
# Starts the broker and the clients of a row, and measures the resources that they use.
# shellcheck source=tests/bench/method.sh
. "$(dirname "$0")/method.sh"
# shellcheck source=tests/kit/kafka.sh
. "$(dirname "$0")/../kit/kafka.sh"

export LOGBROKER_CONTROL=control.sock
broker_build=$build
visibility=${BENCH_VISIBILITY:-written}

# configure PARTITIONS [KEY=VALUE...]: the topic t and settings for [log]. Retention bounds the disk space. $workers, $http and
# $max_connections set those keys, and so does $visibility. $topic_count adds the topics t1, t2 and so on.
# With $neighbours there are two workers: the topic "near" shares that of t, and "far" has the other one.
configure() {
	local count=${neighbours:+2}
	printf '%s\n' '[broker]' listen=127.0.0.1:0 "http=${http:-off}" control=control.sock data_dir=data \
	    "workers=${workers:-${count:-auto}}" "max_connections=${max_connections:-11000}" max_fetch_wait=1h \
	    '[topics]' "t=$1" ${neighbours:+near=1 far=1} >broker.ini
	seq -f "t%g=$1" $((${topic_count:-1} - 1)) >>broker.ini
	printf '%s\n' '[log]' "visibility=$visibility" "${@:2}" >>broker.ini
	grep -q ^retention_bytes broker.ini || echo "retention_bytes=$((4096 * 1024 / $1))KiB" >>broker.ini
	# With retention_bytes, many partitions would get small segments.
	grep -q ^segment_bytes broker.ini || echo segment_bytes=512MiB >>broker.ini
	[ -z "${neighbours:-}" ] || printf '[topic %s]\ngroup=%d\n' t 0 near 0 far 1 >>broker.ini
}

with_neighbours() {
	neighbours=1 "$@"
}

# This is the broker's default. The key is written out, because BENCH_BEFORE may have another default.
durably() {
	visibility=durable "$@"
}

# Sets $broker to the supervisor's pid, $port to its port, and $start_us to the time that the start took.
start_broker() {
	local line='' log began=${EPOCHREALTIME/./}
	[ -p broker.pipe ] || mkfifo broker.pipe
	"$broker_build/logsupervisor" -f broker.ini 2>broker.pipe &
	broker=$!
	exec {log}<broker.pipe
	until [[ $line =~ ^ready:\ listen=127.0.0.1:([0-9]+) ]]; do
		read -r -u "$log" line || fail "the broker did not start: $(tail -n 5 broker.log)"
		echo "$line" >>broker.log
	done
	# shellcheck disable=SC2034 # for the rows
	start_us=$((${EPOCHREALTIME/./} - began))
	port=${BASH_REMATCH[1]}
	export LOGBROKER_ADDR=127.0.0.1:$port
	cat <&"$log" >>broker.log &
	log_reader=$!
	exec {log}<&-
}

stop_cleanly() {
	kill "$broker"
	wait "$broker"
	wait "$log_reader"
}

# Ends the broker and removes its data, so that its write-back cannot slow down the next side.
discard_broker() {
	kill_tree "$broker"
	wait "$log_reader"
	rm -rf data
	sync .
}

# fresh PARTITIONS[,KEY=VALUE...] COMMAND...: runs the command against a new broker.
fresh() {
	# shellcheck disable=SC2086 # one word for each setting
	configure ${1//,/ }
	start_broker
	"${@:2}"
	discard_broker
}

# reused PARTITIONS COMMAND...: like fresh, but the data stays for the next round. Creating and removing thousands of
# partitions takes longer than the measurement.
reused() {
	mkdir -p "$1"
	cd "$1" || return
	configure "$1"
	start_broker
	"${@:2}"
	stop_cleanly
	cd ..
}

with_before_build() {
	broker_build=$before_build "$@"
}

# alternate_builds SIDE...: with BENCH_BEFORE, a side whose name starts with "broker" also runs as before_NAME on that build.
alternate_builds() {
	local side sides=()
	for side; do
		[[ -z $before_build || $side != broker* ]] || sides+=("before_${side%%: *}: with_before_build ${side#*: }")
		sides+=("$side")
	done
	alternate "${sides[@]}"
}

# show_builds SIDE LABEL [BASELINE_SIDE [GOAL]]: adds a line for BENCH_BEFORE.
show_builds() {
	show "$@"
	[ -z "$before_build" ] || show "before_$1" '  before' "${3:-}"
}

# show_change SIDE LABEL [GOAL]: the baseline is the same side on BENCH_BEFORE. Without that build there is no goal.
show_change() {
	show "$1" "$2" "${before_build:+before_$1}" "${before_build:+${3:-}}"
	[ -z "$before_build" ] || show "before_$1" '  before'
}

# start_redis APPENDFSYNC: Redis gets an append-only file that is never rewritten, and no snapshots. Sets $redis and $port.
start_redis() {
	port=$(free_ports 1)
	mkdir redis
	redis-server --bind 127.0.0.1 --port "$port" --dir redis --save '' --appendonly yes --appendfsync "$1" \
	    --auto-aof-rewrite-percentage 0 >redis/log &
	redis=$!
	await_line $redis redis/log 'Ready to accept'
}

# fresh_redis APPENDFSYNC COMMAND...: runs the command against a new Redis.
fresh_redis() {
	start_redis "$1"
	"${@:2}"
	kill_tree "$redis"
	rm -r redis
	sync .
}

# raw COMMAND [ARGUMENT...]: runs a client of the probe against the server that was started last.
raw() {
	probe "$1" "$ms" "$port" "${@:2}"
}

# bench ARGUMENT...: runs `logbroker bench`, and prints its figures and some derived ones.
bench() {
	logbroker bench "$@" -o json >bench.json 2>bench.log || fail "logbroker bench $*: $(cat bench.log)"
	tr ',:' '\n ' <bench.json | tr -d '"{}' | awk '{ print; value[$1] = $2 } END {
		print "log_bytes_per_s", value["bytes_per_s"] + 8 * value["records_per_s"]
		print "client_ns", value["client_cpu_seconds"] * 1e9 / value["records"]
		print "worst_second_share", value["worst_second_records"] / value["records_per_s"]
	}'
}

# produce ACK CONNECTIONS IN_FLIGHT BATCH_RECORDS RECORD_BYTES [OPTION...]
produce() {
	bench produce t --duration "${ms}ms" -a "$1" --connections "$2" --in-flight "$3" --batch-records "$4" \
	    --record-size "$5" "${@:6}"
}

# forced PRODUCERS: each producer sends one forced record at a time.
forced() {
	produce forced "$1" 1 1 128
}

subscribe() {
	bench fetch t --duration "${ms}ms"
}

# fill RECORDS: appends records of 100 bytes to t, and flushes them.
fill() {
	bench produce t -n "$1" --batch-records 1000 --connections 2 >/dev/null
	sync data/t-*/*.log
}

# start_load PATTERN COMMAND...: starts a neighbour and waits for a matching line of its output.
start_load() {
	: >load.log
	"${@:2}" >>load.log 2>&1 &
	load=$!
	await_line $load load.log "$1"
}

stop_load() {
	[ -d "/proc/$load" ] || fail "the background load ended early: $(tail -n 5 load.log)"
	kill_tree "$load"
}

# holding FETCHES COMMAND...: runs the command while so many fetches wait on "near". $holder selects another client of the probe.
holding() {
	start_load ready probe "${holder:-hold}" "$port" "$1"
	"${@:2}"
	stop_load
}

# Prints 10000, or fewer if the descriptor limit does not allow that many partitions or connections.
largest_count() {
	local count=$((($(ulimit -n) - 400) / 2))
	echo $((count < 10000 ? count : 10000))
}

# sum_broker FILE COLUMN [PATTERN]: adds up a column of /proc/PID/FILE over the supervisor and its workers.
sum_broker() {
	local pid
	for pid in $broker $(pgrep -P "$broker"); do
		# shellcheck disable=SC2086 # FILE may have a wildcard
		cat /proc/$pid/$1
	done | awk -v column="$2" -v pattern="${3:-.}" '$0 ~ pattern { sum += $column } END { printf "%.0f\n", sum }'
}

broker_kib() {
	sum_broker smaps_rollup 2 ^Pss:
}

broker_cpu_ns() {
	sum_broker 'task/*/schedstat' 1
}

# timed COMMAND...: prints its time and peak memory instead of its output.
timed() {
	local began=${EPOCHREALTIME/./}
	need time
	command time -f 'client_kib %M' -o timed.out "$@" >/dev/null 2>timed.log || fail "$*: $(cat timed.log)"
	echo "elapsed_us $((${EPOCHREALTIME/./} - began))"
	cat timed.out
}
