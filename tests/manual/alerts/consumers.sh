#!/bin/bash
# Runs real consumers, and gives Prometheus the rules of "Alert on a consumer that always runs" in logbroker-consumers(7).
# Start it in the build directory. All programs have their default ports, in a network namespace.
#
# Each library runs these consumers, with names such as go-slow:
#   quick    keeps up
#   slow     handles 20 records a second; it has a standby, and is restarted
#   hung     hangs at the record "hang"
#   halved   has two shares, and one is killed
# Worker.java keeps up as java-quick, and python-quiet reads a topic without records.
#
# A killed share is gone only after a minute, so all steps are one check.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
top=$(cd "$(dirname "$0")/../../.." && pwd)
if [ "${1:-}" != isolated ]; then
	"$top/tests/kit/runtimes.sh" javac >&2 && "$top/tests/manual/alerts/fetch.sh" prometheus || exit
	exec unshare --map-root-user --net --pid --mount-proc --kill-child "$0" isolated
fi
# shellcheck source=tests/kit/shell.sh
. "$top/tests/kit/shell.sh"
# shellcheck source=tests/manual/alerts/manual.sh
. "$top/tests/manual/alerts/manual.sh"
PATH=$PATH:/usr/sbin:${XDG_CACHE_HOME:-$HOME/.cache}/logbroker
programs=$top/tests/manual/alerts/programs
go_consumer=$build/alerts-consumer
url=http://127.0.0.1:9094/topics
libraries=(go node python)
batch=100	# the records that a library's consumer requests at once
declare -A pids

start_watched_broker() {
	cat >broker.ini <<-END
	[broker]
	listen = 127.0.0.1:9092
	http = 127.0.0.1:9093
	control = $PWD/control.sock
	data_dir = $PWD/data
	workers = 2
	show_readers = yes
	[topics]
	orders = 4
	quiet = 2
	[gateway]
	listen = 127.0.0.1:9094
	END
	: >broker.err
	logsupervisor -f broker.ini 2>>broker.err &
	broker=$!
	await grep -q '^gateway:' broker.err
}

# start_consumer LIBRARY-ROLE [SHARE SHARES]: $pids has the latest process of each name.
start_consumer() {
	local arguments=("$url/${topic:-orders}" "$1" "${1#*-}" "${2:-0}" "${3:-1}")
	case $1 in
	go-*) "$go_consumer" "${arguments[@]}" & ;;
	node-*) node "$programs/consumer.mjs" "${arguments[@]}" & ;;
	python-*) PYTHONPATH=$top/client/python python3 -B "$programs/consumer.py" "${arguments[@]}" & ;;
	esac 2>>"$1.err"
	pids[$1]=$!
}

kill_process() {
	kill -KILL "$1"
	wait "$1" 2>/dev/null || :
}

# Divides each duration in the rules by six.
shorten_durations() {
	sed -E 's/(for: |\[)([0-9]+)m/\1\20s/; s|_seconds.* < [0-9]+|& / 6|'
}

# print_rules NAME TOPIC: the manual's group for this consumer.
print_rules() {
	print_manual_rules mailer | sed "1d; s/mailer/$1/; s/Mailer/${1/-/_}_/; s/orders/$2/"
}

start_prometheus() {
	local name
	{
		echo groups:
		print_rules python-quiet quiet
		for name in java-quick {go,node,python}-{quick,slow,hung,halved}; do
			print_rules "$name" orders
		done
	} | shorten_durations >manual.yml
	cat >prometheus.yml <<-END
	global: {scrape_interval: 2s, evaluation_interval: 1s}
	rule_files: [manual.yml]
	scrape_configs: [{job_name: logbroker, static_configs: [targets: ["127.0.0.1:9093"]]}]
	END
	prometheus --config.file prometheus.yml --storage.tsdb.path tsdb --web.listen-address 127.0.0.1:9090 2>prometheus.err &
}

# append COUNT: to each partition of orders.
append() {
	local partition
	for partition in 0 1 2 3; do
		seq "$1" | logbroker produce -p $partition orders
	done
}

# await_slowly COMMAND...: spares the processors during a long wait. Meanwhile, about 20 records arrive each second.
await_slowly() {
	local deadline=$((SECONDS + 180))
	until "$@"; do
		[ $SECONDS -lt $deadline ] || { echo "error: timed out at $*"; return 1; }
		append 5
		sleep 1
	done
}

# has_row NAME PARTITIONS LEAST MOST: the summary has one row for NAME, with as many partitions as the list "0,2" or "0,1,2,3".
# Its lag is from LEAST to MOST, and differs from that of the saved positions by at most one batch.
has_row() {
	local rows saved
	rows=$(logbroker clients --summary -o json orders) || return
	saved=$(logbroker topics -o prometheus --checkpoint "$1" orders 2>report.err |
	    awk "/^logbroker_checkpoint_lag_records.*partition=\"[$2]\"/ { sum += \$NF } END { print sum }") || return
	printf '%s\n' "$1 has a saved lag of $saved" "$(grep "$1" <<<"$rows")" >row.err
	jq -e "map(select(.reader == \"$1\")) | length == 1 and all(.partitions == ([$2] | length) and
	    .lag >= $3 and .lag <= $4 and (.lag - $saved | fabs) <= $batch)" <<<"$rows" >/dev/null
}

# query_gives QUERY [ALERT...]: the result has exactly these alerts.
query_gives() {
	curl -fs --noproxy '*' http://127.0.0.1:9090/api/v1/query --data-urlencode "query=$1" |
	    jq -r '.data.result[].metric.alertname' | sort | diff <(printf '%s\n' "${@:2}" | sort) - >query.err
}

start_consumers() {
	local name
	java -XX:TieredStopAtLevel=1 -XX:-UsePerfData "$top/client/examples/Worker.java" follow $url/orders java-quick \
	    >/dev/null 2>java-quick.err &
	topic=quiet start_consumer python-quiet
	for name in "${libraries[@]}"; do
		start_consumer "$name-quick"
		start_consumer "$name-hung"
		start_consumer "$name-halved" 0 2
		start_consumer "$name-halved" 1 2
	done
	for name in java-quick {go,node,python}-{quick,hung,halved}; do
		await_slowly has_row "$name" 0,1,2,3 0 0
	done
}

cause_faults() {
	local library
	logbroker produce orders <<<hang
	for library in "${libraries[@]}"; do
		kill_process "${pids[$library-halved]}"
		start_consumer "$library-slow"
	done
	append $((2 * batch))
}

# expect_counted_once NAME: with a standby, and after a restart. A closed connection's rows stay for a minute.
expect_counted_once() {
	local first=${pids[$1]} positions
	await_slowly has_row "$1" 0,1,2,3 5000 infinite
	start_consumer "$1"
	await_slowly grep -q 'another consumer' "$1.err"
	has_row_soon "$1"
	kill_process "${pids[$1]}"
	kill_process "$first"
	positions=$(print_positions "$1")
	start_consumer "$1"
	await_slowly has_moved "$1" "$positions"
	has_row_soon "$1"
}

print_positions() {
	logbroker topics -o prometheus --checkpoint "$1" orders | grep ^logbroker_checkpoint_offset
}

has_moved() {
	[ "$(print_positions "$1")" != "$2" ]
}

# A slow consumer can begin another batch between the two reports. A long wait would also outlast a wrong row.
has_row_soon() {
	for _ in {1..10}; do
		! has_row "$1" 0,1,2,3 5000 infinite || return 0
		sleep 0.2
	done
	return 1
}

is_half_gone() {
	logbroker clients --summary -o jsonl orders | tee row.err |
	    jq -es "map(select(.reader == \"$1\")) | length == 1 and
	    all(.gone and .partitions == 2 and .lag >= 4 * $batch)" >/dev/null
}

expect_rows() {
	local library
	for library in "${libraries[@]}"; do
		await_slowly is_half_gone "$library-halved"
		await_slowly has_row "$library-quick" 0,1,2,3 0 $batch
		has_row_soon "$library-slow"
	done
	await_slowly has_row java-quick 0,1,2,3 0 $batch
}

# The broker stays down until each rule has missed its consumer.
restart_broker() {
	stop_broker
	await query_gives 'ALERTS{alertname=~".*HungOrAbsent"}' \
	    {java_quick,python_quiet,{go,node,python}_{quick,slow,hung,halved}}_HungOrAbsent
	start_watched_broker
}

only_faulty_consumers_raise_alerts_and_these_stay_on() {
	local library firing='ALERTS{alertstate="firing"}' faults=({go,node,python}_{slow_Late,{hung,halved}_HungOrAbsent})
	ip link set lo up
	# With the flags of tests/libraries/run.py, both builds share Go's cache.
	TMPDIR=$build env -C "$programs" go build -buildvcs=false -tags=netgo '-gcflags=all=-N -l -dwarf=false' -o "$go_consumer"
	start_watched_broker
	append 2000
	start_consumers
	cause_faults
	start_prometheus
	# A hung consumer is gone a minute after its connection, so check its partitions first.
	for library in "${libraries[@]}"; do
		await_slowly has_row "$library-hung" 0,1,2,3 $((2 * batch)) infinite
	done
	for library in "${libraries[@]}"; do
		expect_counted_once "$library-slow"
	done
	await_slowly query_gives "$firing" "${faults[@]}"
	expect_rows
	restart_broker
	await_slowly query_gives ALERTS "${faults[@]}"
	query_gives "count_over_time(${firing}[1h])" "${faults[@]}"
	# ALERTS_FOR_STATE is the time at which an alert began, so it changes after a gap.
	query_gives "$firing and on (alertname) changes((ALERTS_FOR_STATE and on (alertname) $firing)[1h:1s]) == 0" "${faults[@]}"
	stop_broker
}

unset LOGBROKER_ADDR
check only_faulty_consumers_raise_alerts_and_these_stay_on
finish
