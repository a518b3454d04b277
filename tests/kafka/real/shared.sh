#!/bin/bash
# Two serves with --shared write the same partitions of three nodes, at full load and without faults. Every batch gets an answer.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

# start_two_serves PARTITIONS: sets serves and addresses.
start_two_serves() {
	local name
	new_topic "$1"
	printf '[topics]\n%s = %s\n' "$topic" "$1" >broker.ini
	for name in first second; do
		start_serve $name -f broker.ini --no-old-data --listen 127.0.0.1:0 --shared --timeout 120s
		serves+=("$serve")
		addresses+=("$serve_address")
	done
}

# start_writer SERVE NAME BATCHES RECORDS RECORD_BYTES IN_FLIGHT: adds its pid to writers.
start_writer() {
	"$build/tests/kafka/real/batches" "${addresses[$1]}" "$topic" "$partitions" "${@:2}" >"$2.answers" 2>"$2.err" &
	writers+=($!)
}

# Prints each run of a batch's records in Kafka as batches.c prints an answer. A batch that was split gives several lines.
list_stored_batches() {
	read_kafka -o beginning -f '%p %o %s\n' 2>kcat.err | cut -c -64 | awk '
		$3 " " $4 != batch[$1] || $5 != count[$1] {
			if (count[$1] > 0)
				print $1, first[$1], batch[$1], count[$1]
			batch[$1] = $3 " " $4; first[$1] = $2; count[$1] = 0
		}
		{ count[$1]++ }
		END { for (p in batch) print p, first[p], batch[p], count[p] }'
}

# expect_answers_to_match_kafka DESCRIPTION
expect_answers_to_match_kafka() {
	local process
	for process in "${writers[@]}"; do
		wait "$process"
	done
	list_stored_batches | sort >stored
	sort ./*.answers | diff - stored >difference.err
	echo "kafka: shared, $1: $(wc -l <stored) batches, each where its answer says;" \
	    "peak $(peak_mib "${serves[0]}") and $(peak_mib "${serves[1]}") MiB"
	for process in "${serves[@]}"; do
		stop_process "$process"
	done
}

# four_writers_get_every_answer PARTITIONS BATCHES RECORDS IN_FLIGHT: each writer sends a quarter of the batches.
four_writers_get_every_answer() {
	local writer
	start_two_serves "$1"
	for writer in 0 1 2 3; do
		start_writer $((writer % 2)) w$writer $(($2 / 4)) "$3" 100 "$4"
	done
	expect_answers_to_match_kafka "batches of $3 records on $1 partitions"
	has_lines stored "$2"
}

# The second large writer begins after a rest, when a serve without --shared would send its first record alone.
batches_of_3_mb_stay_whole_beside_a_busy_writer() {
	start_two_serves 1
	start_writer 0 busy 1000000 10 100 8
	await_while "${writers[0]}" has_lines busy.answers 100
	start_writer 1 large 10 3000 1000 2
	wait "${writers[1]}"
	sleep 6
	start_writer 1 rested 5 30000 100 1
	wait "${writers[2]}"
	kill -0 "${writers[0]}"
	touch stop
	writers=("${writers[0]}")
	expect_answers_to_match_kafka '3 MB beside a busy writer'
	[ "$(grep -c 'large\|rested' stored)" -eq 15 ]
}

# Each producer begins 100 rounds before its renewal; see RENEWAL_OLD_CYCLES.
renewals_under_load_fail_double_and_split_no_batch() {
	local writer count
	PATH=$build/tests/kafka/real:$PATH MOCK_CYCLES=499999900 start_two_serves 2
	for writer in 0 1 2 3; do
		start_writer $((writer % 2)) w$writer 100000000 20 100 8
	done
	for count in {1..20}; do
		await_while "${writers[0]}" has_renewed first.err "$count"
		await_while "${writers[0]}" has_renewed second.err "$count"
	done
	touch stop
	expect_answers_to_match_kafka "$(cat first.err second.err | grep -c 'renewed the Kafka producer') renewals"
	if grep ' error ' first.err second.err; then
		return 1
	fi
}

# has_renewed LOG N: at least N times.
has_renewed() {
	[ "$(grep -c 'renewed the Kafka producer' "$1")" -ge "$2" ]
}

kafka_prefer_fast_start
kafka_servers=${LOGBROKER_TEST_KAFKA:-}
[ -n "$kafka_servers" ] || kafka_start "$scratch/kafka" 3 min.insync.replicas=2 broker.session.timeout.ms=60000 || exit
check four_writers_get_every_answer 2 20000 100 8
# Each serve gets more records at once than it gives to librdkafka.
check four_writers_get_every_answer 64 1536 2000 64
check batches_of_3_mb_stay_whole_beside_a_busy_writer
check renewals_under_load_fail_double_and_split_no_batch
finish
