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

# The mirror may be late by 2 s and a thousandth of the age. Rounding adds a second in each direction.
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

	read_seconds | paste before - | awk -v now="$EPOCHSECONDS" \
	    '$2 < $1 - 1 || $2 > $1 + 3 + (now - $1) / 1000 { print "times differ:", $0; bad = 1 } END { exit bad || NR != 300 }'
	logbroker consume --times "$topic" | sed -n '1p; 101p; 300p' >>printed
	while read -r when record; do
		logbroker consume --since "$when" "$topic" | grep -x "$record" >/dev/null
	done <printed
	expect_lag job $((3600 - 7)) $((3600 + 120 + SECONDS - started))
	logbroker consume --checkpoint job "$topic" | cmp - <(seq 151 300)
	expect_lag job 0 0
	stop_process "$serve"
}

# A job that has read a transaction stops before its marker.
a_marker_has_a_lag_only_if_records_follow() {
	new_topic 1
	kafka_topic "$topic" 1
	start_serve serve --listen 127.0.0.1:0 "$topic"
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
check a_marker_has_a_lag_only_if_records_follow
finish
