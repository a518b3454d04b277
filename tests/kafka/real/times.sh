#!/bin/bash
# The times of records, and a job's lag in seconds, before and after the move.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

# write_aged SECONDS FIRST LAST: sets the broker's clock back, and writes these numbers.
write_aged() {
	perl -e 'print pack("q", -$ARGV[0])' "$1" 1<>wallclock
	seq "$2" "$3" | logbroker produce -a forced "$topic"
}

# Prints each record's time in seconds since 1970.
read_seconds() {
	logbroker consume --times "$topic" | cut -f 1 | date -f - +%s
}

# expect_lag CHECKPOINT LEAST MOST
expect_lag() {
	local lag
	lag=$(logbroker topics --times --checkpoint "$1" -o prometheus "$topic" |
	    awk '/^logbroker_checkpoint_lag_seconds/ { print int($NF) }')
	[ "$lag" -ge "$2" ] && [ "$lag" -le "$3" ]
}

times_agree_after_the_move() {
	local started=$SECONDS when record
	new_topic 1
	start_broker_three_days_ago
	start_mirror
	write_aged $((3 * 86400)) 1 100
	write_aged 3600 101 200
	write_aged 0 201 300
	read_seconds >before
	logbroker consume --times "$topic" | sed -n '1p; 101p; 300p' >printed
	logbroker consume --checkpoint job -n 150 "$topic" >/dev/null
	await_mirror
	stop_process "$mirror"
	stop_broker
	start_serve serve -f broker.ini
	export LOGBROKER_ADDR=$serve_address

	read_seconds | diff before -
	logbroker consume --times "$topic" | sed -n '1p; 101p; 300p' >>printed
	while read -r when record; do
		logbroker consume --since "$when" "$topic" | grep -x "$record" >/dev/null
	done <printed
	expect_lag job $((3600 - 7)) $((3600 + 120 + SECONDS - started))
	logbroker consume --checkpoint job --allow-pipe "$topic" | cmp - <(seq 151 300)
	expect_lag job 0 0
	stop_process "$serve"
}

# move_aged_records STEP: writes 18 records from 30 days ago on, STEP seconds apart, and moves all but the first two to Kafka.
move_aged_records() {
	local number
	new_topic 1
	start_broker_three_days_ago
	for number in {0..17}; do
		write_aged $((30 * 86400 - number * $1)) "$number" "$number"
		[ "$number" -ne 1 ] || logbroker trim --all --apply "$topic/0" >trim.err
	done
	await source_starts_after 1
	logbroker consume --times "$topic" >before
	start_mirror
	await_mirror
	stop_process "$mirror"
	stop_broker
	start_serve serve -f broker.ini
	export LOGBROKER_ADDR=$serve_address
}

# A period may end one timestamp late, because an older mirror's timestamps were late.
a_period_of_old_records_survives_the_move() {
	local since until
	move_aged_records 600
	logbroker consume --times "$topic" | diff before -
	since=$(awk '$2 == 4 { print $1 }' before) until=$(awk '$2 == 9 { print $1 }' before)
	logbroker consume --since "$since" --until "$until" "$topic" | diff - <(seq 4 10)
	stop_process "$serve"
}

the_oldest_time_finds_the_start_after_a_fill() {
	move_aged_records 1
	logbroker consume --since @0 "$topic" | diff - <(seq 2 17)
	stop_process "$serve"
}

# A job that has read a transaction stops before its marker.
a_marker_has_a_lag_only_if_records_follow() {
	new_topic 1
	kafka_topic "$topic" 1
	start_serve_unflushed serve
	export LOGBROKER_ADDR=$serve_address
	seq 0 2 | run_kcat -P -t "$topic" -p 0 -m 60 -X "transactional.id=$topic" 2>kcat.err
	await kafka_reaches 0 4
	logbroker consume --checkpoint job -n 3 "$topic" >/dev/null
	expect_lag job 0 0
	echo 4 | logbroker produce "$topic"
	await expect_lag job 1 600
	stop_process "$serve"
}

kafka_prefer_fast_start
start_shared_node transaction.state.log.{replication.factor,min.isr,num.partitions}=1
check times_agree_after_the_move
check a_period_of_old_records_survives_the_move
check the_oldest_time_finds_the_start_after_a_fill
check a_marker_has_a_lag_only_if_records_follow
finish
