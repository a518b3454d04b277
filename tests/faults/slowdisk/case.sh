#!/bin/bash
# One case of run.sh, which starts it in an empty directory as the first process of new namespaces, and cleans up after it.
# shellcheck disable=SC2317 # functions are called by name
set -eEu
here=$(dirname "$0")
name=$1
mode='file'
[[ $name != mapped-* ]] || mode=mapped
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/faults/slowdisk/bytes.sh
. "$here/bytes.sh"
# shellcheck source=tests/faults/slowdisk/disk.sh
. "$here/disk.sh"
trap 'echo "FAIL line $LINENO: $BASH_COMMAND"; tail -n 5 ./*.err' ERR

# Seconds of load before the measurement, of the measurement, and between the power cut and the stop.
warm_up=2
measured=12
resumed=3
# The promise is "about 3 s". The rest is room for the sampling and for a busy machine.
loss_limit=3.5

# expect WHAT VALUE OPERATOR LIMIT: a miss fails the case, but does not end it.
expect() {
	awk "BEGIN { exit !($2 $3 $4) }" && return
	echo "FAIL $name: $1 is $2, expected $3 $4"
	failures=$((failures + 1))
}

calculate() {
	awk "BEGIN { printf \"%.2f\", $1 }"
}

seconds_since() {
	calculate "$EPOCHREALTIME - $1"
}

# measure_disk MB_PER_S: sets $dd to the bytes per second of the slow disk.
measure_disk() {
	slow_down
	dd if=/dev/zero of=data/dd bs=1MB count=$((2 * $1)) conv=fdatasync 2>dd.log
	dd=$(awk '/copied/ { printf "%d", $1 / $(NF - 3) }' dd.log)
	speed_up
	rm data/dd
	sync -f data
}

# Prints the bytes that the disk has written so far.
count_disk_bytes() {
	awk '{ printf "%.0f", $7 * 512 }' "/sys/block/$(basename "$(<loop)")/stat"
}

# Starts the broker with $topics and the write mode $mode. The cases test what holds when acknowledgements do not wait for the disk.
start_in_mode() {
	topics=$topics$'\n[log]\nvisibility = written\nwrite_mode = '$mode start_broker
}

# start_topics PARTITIONS: the quiet topics share worker 0 with the busy one.
start_topics() {
	topics="busy = $1"$'\nwritten = 1\nforced = 1\n[topic written]\ngroup = 0\n[topic forced]\ngroup = 0'
	[ "$1" -gt 1 ] || topics+=$'\n[topic busy]\ngroup = 0'
	start_in_mode
}

print_backlog() {
	yes "$(printf %01000d 0)"
}

start_backlog() {
	print_backlog | logbroker produce busy 2>producer.err &
	producer=$!
}

is_running() {
	kill -0 "$1" 2>/dev/null
}

is_healthy() {
	logbroker status --check --timeout 10s >>health.log 2>&1
}

# The broker publishes a watermark before it acknowledges, so a sample includes every acknowledged record.
take_sample() {
	local status
	status=$(logbroker status -o json)
	echo "{\"time\":$EPOCHREALTIME,\"disk_bytes\":$(count_disk_bytes),${status#\{}"
}

# repeat PAUSE COMMAND...: repeats the command until the file "cut" exists.
repeat() {
	until [ -e cut ]; do
		"${@:2}" || :
		sleep "$1"
	done
}

# has_settled: succeeds if the unflushed bytes are within the promised limit.
has_settled() {
	sleep 0.2
	take_sample | jq -e "[.partitions[].unsynced_bytes] | add <= 3 * $dd" >/dev/null
}

# Sends five records a second to each quiet topic. The topics have the names of their acks.
measure_quiet_topics() {
	local ack benches=()
	for ack in written forced; do
		logbroker bench produce -a $ack --rate 5 --duration ${measured}s -o json $ack >$ack.json 2>$ack.err &
		benches+=($!)
	done
	wait "${benches[@]}" || :
	for ack in written forced; do
		expect "the completeness of the quiet topic with ack $ack" "$(grep -c '"complete":true' $ack.json)" == 1
	done
}

# print_waits ACK: the median and the longest, in seconds.
print_waits() {
	jq -rs 'first | [.p50_ms, .max_ms | (. // 99000) / 1000] | @tsv' "$1.json"
}

# Copies the image as a power cut would leave it. The broker sees only a short stall.
cut_power() {
	kill -STOP "$disk"
	touch cut
	await grep -q '^State:.T' "/proc/$disk/status"
	take_sample >cut.json
	cp --sparse=always memory/image memory/copy
	kill -CONT "$disk"
}

# Sets $stop to the seconds of a clean stop. After 15 s the case has failed, and a fast disk shortens the wait.
time_stop() {
	local began=$EPOCHREALTIME status=0 timer
	{ sleep 15; speed_up; } &
	timer=$!
	stop_broker || status=$?
	stop=$(seconds_since "$began")
	kill $timer 2>/dev/null || :
	expect 'the exit status of the broker' $status == 0
}

# Starts a broker on the copy. Its loop device is detached with the mount.
recover_copy() (
	mkdir -p recovered/data
	cd recovered
	mount -o loop ../memory/copy data
	address='' start_in_mode
	logbroker status -o json >../recovered.json
	stop_broker
)

# Drops the speed under load, and waits until the disk has flushed the excess.
drop_speed() {
	local began excess
	sleep 2
	slow_down
	began=$EPOCHREALTIME
	excess=$(take_sample | jq '[.partitions[].unsynced_bytes] | add / 1e6 | round')
	sleep 2
	await has_settled || { echo "FAIL $name: two minutes after the drop, more than 3 s are still unflushed"; exit 1; }
	note="; $excess MB unflushed at the drop, settled after $(seconds_since "$began") s"
}

# case_backlog MB_PER_S PARTITIONS [drop]
case_backlog() {
	local from note='' oldest lost unflushed rate bytes wait broken \
	    written_median written_max forced_median forced_max unhealthy watchers
	start_disk "$1" 16G
	measure_disk "$1"
	start_topics "$2"
	[ $# -gt 2 ] || slow_down
	repeat 0.1 take_sample >samples.json &
	watchers=($!)
	repeat 0.5 is_healthy &
	watchers+=($!)
	start_backlog
	[ $# -eq 2 ] || drop_speed
	sleep $warm_up
	from=$EPOCHREALTIME
	measure_quiet_topics
	cut_power
	wait "${watchers[@]}"
	sleep $resumed
	is_running "$producer" || expect "the failures of the producer ($(tail -n 1 producer.err))" 1 == 0
	time_stop
	recover_copy

	jq -s 'last.time as $cut | .[] | select(.time <= $cut)' samples.json cut.json |
	    jq -rs --argjson from "$from" --argjson dd "$dd" --slurpfile recovered recovered.json -f "$here/figures.jq" >figures
	# shellcheck source=/dev/null
	. ./figures
	read -r written_median written_max < <(print_waits written)
	read -r forced_median forced_max < <(print_waits forced)
	unhealthy=$(grep -cvx ok health.log || :)
	printf '| %-15s %6.1f %5.1f %10.1f %5.1f %5.2f %6.2f %5.1f %7.3f %5.2f %8.3f %5.2f %9.1f %7s%s\n' "$name" \
	    "$oldest" "$lost" "$unflushed" "$(calculate "$dd / 1e6")" "$rate" "$bytes" "$stop" "$written_median" "$written_max" \
	    "$forced_median" "$forced_max" "$wait" "$unhealthy/$(wc -l <health.log)" "$note"
	expect 'the age of the oldest lost record' "$oldest" '<=' $loss_limit
	expect 'the loss in seconds of the disk' "$lost" '<=' $loss_limit
	expect 'the most unflushed in seconds of the disk' "$unflushed" '<=' $loss_limit
	expect 'the number of partitions that the cut broke' "$broken" == 0
	expect "the part of the disk's rate" "$rate" '>=' 0.9
	expect "the disk's bytes for each flushed byte" "$bytes" '<=' 1.2
	expect 'the time of the stop' "$stop" '<=' 6
	expect 'the median wait with ack written' "$written_median" '<=' 0.05
	expect 'the longest wait with ack written' "$written_max" '<=' 1.5
	expect 'the median wait with ack forced' "$forced_median" '<=' 2
	expect 'the longest wait with ack forced' "$forced_max" '<=' 5
	expect 'the number of failed health checks' "$unhealthy" == 0
}

reports_problem() {
	local status=0
	sleep 0.2
	is_healthy || status=$?
	[ "$status" -eq 3 ]
}

case_stall() {
	local began reported recovered problem
	start_disk 10 16G
	start_topics 1
	slow_down
	start_backlog
	sleep $warm_up
	is_healthy
	kill -STOP "$disk"
	began=$EPOCHREALTIME
	await reports_problem
	reported=$(seconds_since "$began")
	problem=$(tail -n 1 health.log)
	kill -CONT "$disk"
	began=$EPOCHREALTIME
	await is_healthy
	recovered=$(seconds_since "$began")
	printf '| %-15s reported after %.1f s, healthy %.1f s after its end: %s\n' "$name" "$reported" "$recovered" "$problem"
	expect 'the time until the report' "$reported" '<=' 20
	expect 'the time until it is healthy again' "$recovered" '<=' 10
	echo record | logbroker produce -a forced forced
	is_running "$producer"
}

# The records take the disk 15 s, so the producer must wait for most of that time.
case_retry() {
	local began seconds records=150000
	start_disk 10 16G
	start_topics 4
	seq -f %01000.0f $records >memory/records
	slow_down
	began=$EPOCHREALTIME
	logbroker produce --retry busy memory/records 2>producer.err
	seconds=$(seconds_since "$began")
	speed_up
	logbroker consume busy | sort | cmp - memory/records
	printf '| %-15s each of %d records arrived once, in %.1f s\n' "$name" $records "$seconds"
	expect 'the time of the producer' "$seconds" '>=' "15 - $loss_limit"
}

# case_reserved topic|dd: each of 12 partitions fills one segment of 32 MiB quickly, and may reserve blocks for the next.
# The 806 MiB that follow fit only without those blocks.
case_reserved() {
	local partition free status=0
	start_disk 10 1434M
	topics=$'busy = 12\nother = 1\n[topic busy]\nretention_bytes = 256MiB'
	start_broker
	print_backlog | head -n $((806 * 1024 * 1024 / 1008)) >memory/records
	for partition in {0..11}; do
		head -n $((34 * 1024 * 1024 / 1008)) memory/records | logbroker produce -p "$partition" busy
	done
	free=$(($(stat -f -c '%a * %S' data) >> 20))
	if [ "$1" = topic ]; then
		logbroker produce other memory/records || status=$?
	else
		dd if=/dev/zero of=data/dd bs=1M count=806 conv=fdatasync status=none || status=$?
	fi
	printf '| %-15s %d MiB free after 408 MiB of records; writing 806 MiB exits with %d\n' "$name" $free $status
	expect 'the exit status of the writer' $status == 0
}

# post ADDRESS: the body is the standard input. Prints the status, the seconds, and the text of an error.
post() {
	curl -s --noproxy '*' --data-binary @- -w '%{http_code} %{time_total}\n' "$1" | tac | paste -s
}

# case_http: sixteen shippers send 15 MB each to four partitions. Only lack of memory may refuse them.
case_http() {
	local url shipper shippers=() median longest
	start_disk 10 16G
	topics=$'busy = 4\nquiet = 1\n[topic busy]\ngroup = 0\n[topic quiet]\ngroup = 0\n[gateway]\nlisten = 127.0.0.1:0'
	start_in_mode
	url=http://$(sed -n 's/^gateway: address=//p' broker.err)/topics
	print_backlog | head -n 15000 >memory/records
	slow_down
	for shipper in {0..15}; do
		post "$url/busy/$((shipper % 4))" <memory/records >>shippers &
		shippers+=($!)
	done
	repeat 0.2 eval "echo | post $url/quiet/0" >quiet &
	wait "${shippers[@]}"
	touch cut
	wait $!
	read -r median longest < <(sort -k2n quiet | awk '{ seconds[NR] = $2 } END { print seconds[int(NR / 2) + 1], seconds[NR] }')
	printf '| %-15s %d of 16 bodies stored; a quiet POST takes %.3f s, at most %.2f s\n' "$name" "$(grep -c ^204 shippers)" \
	    "$median" "$longest"
	expect 'the number of other failures' "$(cat shippers quiet | grep -cv -e ^204 -e 'memory is in use' || :)" == 0
	expect 'the median wait of a quiet POST' "$median" '<=' 0.05
}

load=${name#mapped-}
case $load in
http) case_http ;;
bytes-*) case_bytes "${name#*-}" ;;
*x*) case_backlog "${load%x*}" "${load#*x}" ;;
drop) case_backlog 10 4 drop ;;
reserved-*) case_reserved "${name#*-}" ;;
stall) case_stall ;;
retry) case_retry ;;
esac
exit $((failures > 0))
