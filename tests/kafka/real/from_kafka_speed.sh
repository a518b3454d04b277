#!/bin/bash
# The time and memory of from_kafka.py for records of 1,000 bytes, beside kcat's read of them. Run it on an idle machine.
#
# shellcheck disable=SC2317 # check calls the functions
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/kafka/from_kafka/kit.sh
. "$(dirname "$0")/../from_kafka/kit.sh"

# measure COMMAND...: prints its seconds and its peak memory in MiB.
measure() {
	command time -f '%e %M' -o measured "$@" >/dev/null 2>>measure.err
	awk '{ printf "%s %.0f\n", $1, $2 / 1024 }' measured
}

# copy_history RECORDS: copies that history, and then 1,000 new records with --last. Sets $seconds, $mib and $last_seconds.
copy_history() {
	local command=(python3 from_kafka.py -F kafka.conf --values-only "history-$1" "$url" "$1.state")
	logbroker trim --all --apply orders >trim.err 2>&1
	read -r seconds mib < <(measure "${command[@]}")
	has_records "$1"
	KAFKA_TOPIC=history-$1 client fill 1000
	read -r last_seconds _ < <(measure "${command[@]}" --last)
	has_records $(($1 + 1000))
	echo "kafka: from_kafka: $1 records: $seconds s, $mib MiB; 1,000 more with --last: $last_seconds s"
}

the_copy_keeps_its_limits() {
	local seconds mib last_seconds small_mib small_last_seconds
	prepare 8
	copy_history 100000
	small_mib=$mib small_last_seconds=$last_seconds
	copy_history 1000000
	awk "BEGIN { exit !($seconds <= 30 && $mib <= 1.25 * $small_mib && $last_seconds <= $small_last_seconds + 1) }"
}

start_shared_node
for records in 100000 1000000; do
	kafka_topic history-$records 6
	KAFKA_TOPIC=history-$records client fill $records || exit
done
sync
began=$SECONDS
topic=history-1000000 read_kafka -o beginning >/dev/null
echo "kafka: from_kafka: kcat reads 1000000 records in $((SECONDS - began)) s"
check the_copy_keeps_its_limits
finish
