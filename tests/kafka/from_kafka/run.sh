#!/bin/bash
# client/examples/from_kafka.py and logbroker-from-kafka(7), with librdkafka's mock cluster.
# The mock has no transactions; tests/kafka/real/from_kafka.sh has those cases.
#
#   LOGBROKER_BUILD=DIR tests/kafka/from_kafka/run.sh [CHECK [ARGUMENT...]]
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kafka/mock.sh
. "$(dirname "$0")/../mock.sh"
# shellcheck source=tests/kafka/from_kafka/kit.sh
. "$(dirname "$0")/kit.sh"

# begin RECORDS [KEY=VALUE]: Kafka has three partitions with this much history, and the topic here has four.
begin() {
	start_mock 1
	mock topic orders 3
	prepare 4 "${2:-}"
	: >ledger
	[ "$1" -eq 0 ] || write_to_kafka "$1" >>ledger
}

write_to_kafka() {
	client history "$(wc -l <ledger)" "$1"
}

# the_printed_steps_move_two_groups FORM KILLS
the_printed_steps_move_two_groups() {
	begin 5000
	move "$@"
}

the_envelope_keeps_headers_times_and_tombstones() {
	begin 0
	client send <<<'{"partition": 0, "key": "k", "value": null, "timestamp": 1234, "headers": {"a": "b"}}
		{"partition": 0, "key": "k", "value": "x\n"}'
	form=--envelope copy 2>copy.err
	grep -q '2 records are copied, and 0 left out$' copy.err
	stops_with 'began without --values-only.*two forms' copy
	logbroker consume orders | eval "$(print_page Session @base64d | sed s/alice/k/)" | cmp - <(printf '\nx\n\n')
	logbroker consume orders | type_page @base64d | cmp - /dev/null
	logbroker consume orders | sed -n 1p | grep -qxF '{"key": "aw==", "headers": [["a", "Yg=="]], "time": 1234, "value": null}'
	python3 -c "$(print_page Display get_value)
import logbroker
assert [get_value(record) for record in logbroker.Topic('$url').read()] == [None, b'x\n']"
}

# The argument is a member of the second message. The state file remembers the option.
a_key_or_a_header_stops_the_copy_until_an_option_decides() {
	local form=
	begin 0
	client send <<<'{"partition": 0, "value": "a"}'
	copy 2>copy.err
	client send <<<"{\"partition\": 0, \"value\": \"b\", $1}"
	stops_with "offset 1 of Kafka's partition 0 has a key or headers.*--envelope.*--values-only" copy --last
	stops_with 'began without --envelope' copy --envelope
	[ "$(count_records)" -eq 1 ]
	copy --values-only 2>copy.err
	client send <<<"{\"partition\": 0, \"value\": \"c\", $1}"
	copy 2>copy.err
	[ "$(logbroker consume orders | sort | xargs)" = 'a b c' ]
}

a_state_file_of_1_13_0_is_continued() {
	begin 0
	copy 2>copy.err
	jq 'del(.form) | .with_headers = 0' orders.state >old.state
	mv old.state orders.state
	client send <<<'{"partition": 0, "value": "a"}'
	[ "$(copy --last 2>copy.err)" = 0:1,1:0,2:0,3:0 ]
}

keys_go_where_the_tool_sends_them_and_others_keep_their_partition() {
	local key
	start_mock 1
	mock topic orders 6
	prepare 4
	for key in '' a alice bob é; do
		echo "{\"key\": \"$key\", \"value\": \"$key.\"}"
		echo "$key." | logbroker produce -k "$key" other
	done | client send
	for partition in {0..5}; do
		echo "{\"partition\": $partition, \"value\": \"$partition\"}"
		echo "$partition" | logbroker produce -p $((partition % 4)) other
	done | client send
	copy 2>copy.err
	for partition in {0..3}; do
		diff <(logbroker consume "orders/$partition" | sort) <(logbroker consume "other/$partition" | sort)
	done
}

# The key moves on after every 700 records. A small buffer makes the later partitions wait.
partitions_are_merged_by_time() {
	begin 0
	seq 2800 | awk '{ printf "{\"partition\": %d, \"key\": \"k\", \"value\": \"%d\", \"timestamp\": %d}\n",
	    2 - int(($1 - 1) / 700) % 3, $1, $1 }' | client send
	adapt 'STEP_BYTES = BUFFER_BYTES = 60_000'
	copy 2>copy.err
	logbroker consume orders | cmp - <(seq 2800)
}

the_position_is_printed_only_when_the_records_are_on_the_disk() {
	begin 30 $'visibility = written\nflush_interval = off'
	leave_out_empty_values
	copy --last >position 2>copy.err
	logbroker status -o json | jq -e '[.partitions[].unsynced_bytes] | add == 0' >/dev/null
}

# die_after_append NUMBER: leaves a step partly stored.
die_after_append() {
	leave_out_empty_values
	cp from_kafka.py whole.py
	after_append "$1" 'os._exit(9)'
	has_status 9 copy
	mv whole.py from_kafka.py
}

# A frame is smaller than a step, so the first run has stored only a part of a partition's batch.
a_killed_run_is_continued() {
	broker_keys='max_frame_bytes = 4KiB' begin 3000 "visibility = $1"
	die_after_append 2
	write_to_kafka 100 >>ledger
	copy 2>copy.err
	replay_has_the_ledger plain
	grep -q "$(count_records) records are copied, and $(grep -c ' -$' ledger) left out" copy.err
}

# a_foreign_record_in_an_open_step_is_found PARTITION: the run has stored the batch of partition 0 only.
a_foreign_record_in_an_open_step_is_found() {
	begin 300
	die_after_append 1
	echo foreign | logbroker produce -p "$1" orders
	stops_with "offset [0-9]+ of partition $1 here is not of this copy" copy --last
}

a_foreign_record_during_the_last_run_is_found() {
	begin 0
	client send <<<'{"partition": 0, "value": "a"}'
	after_append 1 'arguments[0].append("foreign", partition=3)'
	stops_with 'offset 0 of partition 3 here is not of this copy' copy --last
}

a_topic_with_other_records_is_refused() {
	begin 0
	client send <<<'{"partition": 0, "value": "a"}'
	echo foreign | logbroker produce -p 1 orders
	stops_with 'has records already' copy
	logbroker trim --all --apply orders >trim.err 2>&1
	[ "$(copy --last 2>copy.err)" = 0:1,1:1,2:0,3:0 ]
	rm orders.state
	logbroker trim --all --apply orders >trim.err 2>&1
	copy 2>copy.err
	echo foreign | logbroker produce -p 2 orders
	client send <<<'{"partition": 0, "value": "b"}'
	stops_with 'offset 0 of partition 2 here is not of this copy' copy
	[ "$(count_records)" -eq 2 ]
}

a_changed_topic_here_is_refused() {
	begin 30
	leave_out_empty_values
	copy --last >position 2>copy.err
	stop_broker
	rm -r data
	start_broker
	stops_with 'partition 0 here ends at 0' copy
	rm orders.state
	copy 2>copy.err
	logbroker trim --all --apply orders >trim.err 2>&1
	stops_with 'has removed copied records' copy --last
	stop_broker
	topics=${topics/orders = 4/orders = 5} start_broker
	stops_with 'had 4 partitions, and now has 5' copy
}

a_linked_state_file_stays_a_link() {
	begin 0
	ln -s shared.state orders.state
	copy 2>copy.err
	[ -L orders.state ]
	[ -s shared.state ]
	stop_broker
}

the_state_file_of_another_copy_is_refused() {
	begin 0
	mock topic clicks 3
	copy 2>copy.err
	cp orders.state saved
	jq '.offsets[0] = 1' saved >orders.state
	stops_with 'shorter than the copy' copy
	mv saved orders.state
	url=${url#http://} stops_with 'http://' copy
	KAFKA_TOPIC=clicks stops_with 'belongs to a copy of orders .* not of clicks' copy
	url=${url%orders}other stops_with 'into orders, not of .* into other' copy
	mkdir second
	cd second
	start_mock 1
	mock topic orders 3
	cp ../{orders.state,from_kafka.py} .
	stops_with 'belongs to a copy' copy
	echo 0:17 >orders.state
	stops_with 'not a state file' copy
}

a_killed_broker_stops_the_run() {
	begin 300
	leave_out_empty_values
	cp from_kafka.py whole.py
	after_append 1 "$pause"
	adapt 'TIMEOUT_SECONDS = 3'
	stops_with 'The next run continues' copy &
	await test -e paused
	kill_broker
	rm paused
	wait $!
	start_broker
	mv whole.py from_kafka.py
	copy 2>copy.err
	replay_has_the_ledger plain
}

# The node goes down between the survey and the read.
a_lost_kafka_stops_the_run() {
	begin 300
	leave_out_empty_values
	cp from_kafka.py whole.py
	before_reading "$pause; globals().update(TIMEOUT_SECONDS=1)"
	stops_with 'Kafka has sent nothing.*(last error: |no error)' copy &
	await test -e paused
	mock down 1
	rm paused
	wait $!
	adapt 'CONNECT_SECONDS = 1'
	stops_with 'cannot reach Kafka.*(last error: |no error)' copy
	[ "$(wc -l <stop.err)" -eq 1 ]
	mock up 1
	mv whole.py from_kafka.py
	copy 2>copy.err
	replay_has_the_ledger plain
}

a_producer_during_the_last_run_prevents_a_position() {
	begin 0
	client send <<<'{"partition": 0, "value": "a"}'
	cp from_kafka.py whole.py
	after_append 1 "os.system('echo b | kcat -P -b $kafka_servers -t orders -p 1')"
	stops_with 'does not exist' copy --group billing
	stops_with 'a producer still writes' copy --last
	mv whole.py from_kafka.py
	stops_with 'no position yet' copy --group billing
	[ "$(copy --last 2>copy.err)" = 0:1,1:1,2:0,3:0 ]
}

a_forgotten_producer_is_noticed() {
	local option
	begin 0
	client send <<<'{"partition": 0, "value": "a"}'
	copy --last >position 2>copy.err
	echo ported | logbroker produce orders
	stop_broker
	topics=${topics/orders = 4/orders = 5} start_broker
	copy | cmp - position
	write_to_kafka 7 >/dev/null
	client consume billing 100 >/dev/null
	for option in '' --last --group=billing; do
		stops_with "new records since --last: 7, from 0:1,1:0,2:0 on.* starts at $(<position)" copy $option
	done
	[ "$(count_records)" -eq 2 ]
}

# The mock keeps about 5 MB of a partition.
fill_partition_0() {
	for _ in {1..8}; do
		printf '{"partition": 0, "value": "%0900000d"}\n' 0
	done | client send
}

a_log_start_after_the_copy_stops_it() {
	begin 0
	fill_partition_0
	copy 2>copy.err
	[ "$(count_records)" -gt 0 ]
	[ "$(count_records)" -lt 8 ]
	client send <<<'{"partition": 0, "value": "a"}'
	cp from_kafka.py whole.py
	before_reading "$pause"
	stops_with 'Kafka: .*out of range' copy &
	await test -e paused
	fill_partition_0
	rm paused
	wait $!
	mv whole.py from_kafka.py
	stops_with 'Kafka has removed the offsets 8 to .* of partition 0.*retention' copy
}

# The mock cannot remove a partition's last message, so the test reports to the program that retention has emptied the topic.
a_group_that_retention_has_overtaken_has_not_finished() {
	begin 0
	printf '{"partition": 0, "value": "%s"}\n' a b c | client send
	client consume billing 1 >/dev/null
	adapt '
class Consumer(Consumer):
    def get_watermark_offsets(self, place, timeout): return [super().get_watermark_offsets(place, timeout)[1]] * 2'
	stops_with 'removed the offsets 1 to 2 of partition 0, which the group billing has not.*to offset 3 ' \
	    python3 from_kafka.py -F kafka.conf --group billing orders
	client consume billing 2 >/dev/null
	python3 from_kafka.py -F kafka.conf --group billing orders 2>copy.err
}

an_empty_value_stops_the_copy() {
	begin 0
	client send <<<"{\"partition\": 1, \"value\": \"a\"}
		{\"partition\": 1, \"value\": $1}"
	stops_with "offset 1 of Kafka's partition 1 has an empty or null value.*envelope.*return None.*deleted keys back" copy
	adapt 'def to_record(message): return "text"'
	stops_with 'must return None, or bytes' copy
	leave_out_empty_values
	copy 2>copy.err
	grep -q '1 records are copied, and 1 left out' copy.err
}

a_large_record_names_the_setting() {
	broker_keys='max_frame_bytes = 4KiB' begin 0
	printf '{"partition": 2, "value": "%0*d"}\n' 1 0 5000 0 1 0 | client send
	stops_with "offset 1 of Kafka's partition 2 is too large.*max_frame_bytes.*earlier value" copy
	stop_broker
	start_broker
	copy 2>copy.err
	logbroker consume orders/2 | cmp - <(printf '%0*d\n' 1 0 5000 0 1 0)
}

a_second_copy_is_refused() {
	begin 30
	leave_out_empty_values
	after_append 1 "$pause"
	start_copy
	await test -e paused
	stops_with 'another copy is running' copy
	rm paused
	wait $copier
	replay_has_the_ledger plain
}

a_group_is_checked_without_history() {
	local command=(python3 from_kafka.py -F kafka.conf --group billing orders)
	begin 30
	stops_with 'billing has no offsets.*check its name.*never commit' "${command[@]}"
	client consume billing 29 >/dev/null
	stops_with 'billing has not finished' "${command[@]}"
	client consume billing 1 >/dev/null
	"${command[@]}" >position 2>copy.err
	[ ! -s position ]
	[ "$(count_records)" -eq 0 ]
	has_status 2 "${command[@]}" "$url" 2>usage.err
}

a_partition_without_a_commit_is_named_after_the_others_have_finished() {
	local command=(python3 from_kafka.py -F kafka.conf --group billing orders)
	begin 0
	printf '{"partition": %d, "value": "a", "timestamp": %d}\n' 2 1 0 2 0 3 | client send
	client consume billing 1 >/dev/null
	stops_with "offset 1 of Kafka's partition 0; let it run" "${command[@]}"
	client consume billing 1 >/dev/null
	stops_with 'no commit in these partitions: 2\. .*without --group to print' "${command[@]}"
}

# Request 10 is FindCoordinator, and 1 is Fetch. Error 30 denies a group, and 29 a topic.
only_step_5_needs_a_right_on_a_group() {
	begin 30
	leave_out_empty_values
	mock fail 10 30 1000
	mock fail 1 29
	stops_with 'the right Read' copy
	copy --last >position 2>copy.err
	replay_has_the_ledger plain
	adapt '
class Consumer(Consumer):
    def committed(self, places, timeout): return super().committed(places, timeout=1)'
	await step_5_asks_for_the_right_describe
}

# Request 9 is OffsetFetch. A new node answers it with error 16, NOT_COORDINATOR.
the_old_consumer_waits_for_its_coordinator() {
	begin 30
	mock fail 9 16 8
	client consume billing 30 >handled
	[ "$(wc -l <handled)" -eq 30 ]
}

# Error 88, UNSTABLE_OFFSET_COMMIT, concerns only one partition. The mock cannot give such an answer.
a_partition_with_an_error_is_not_taken_for_one_without_a_commit() {
	begin 30
	client consume billing 30 >/dev/null
	adapt '
class Consumer(Consumer):
    def committed(self, places, timeout):
        from types import SimpleNamespace
        return [*super().committed(places[:2], timeout), SimpleNamespace(partition=2, offset=-1001, error=KafkaError(88))]'
	stops_with 'group billing in partition 2 .*run this again' python3 from_kafka.py -F kafka.conf --group billing orders
}

# On a busy machine, the shortened timeout can pass before Kafka has answered.
step_5_asks_for_the_right_describe() {
	has_status 1 copy --group billing 2>stop.err && grep -q 'group billing.*the right Describe' stop.err
}

the_fetch_size_of_the_settings_file_counts() {
	begin 1
	printf '%s\n' max.partition.fetch.bytes=7654321 debug=conf log_level=7 >>kafka.conf
	copy 2>copy.err
	[ "$(sed -n 's/.* fetch.message.max.bytes = //p' copy.err | sort -u)" = 7654321 ]
}

two_processes_continue_from_the_position() {
	local position=0:1,1:1,2:0,3:0 share
	begin 0
	echo old | logbroker produce -p 0 orders
	echo old | logbroker produce -p 1 orders
	print_page Display 'import logbroker' | sed 's/position=/until="now", &/' >audit.py
	python3 audit.py 2>audit.err | cmp - /dev/null
	for share in 0 1; do
		echo new | logbroker produce -p $share orders
		[ "$(sed "s/position=\"[^\"]*\"/share=($share, 2)/" audit.py | python3)" = "b'new'" ]
	done
}

# a_refused_setting_is_explained KEY=VALUE PATTERN
a_refused_setting_is_explained() {
	start_mock 1
	printf '%s\n' security.protocol=ssl "$1" >>kafka.conf
	stops_with "$2" python3 "$top/client/examples/from_kafka.py" -F kafka.conf --group billing orders
}

a_settings_file_is_read_as_editors_save_it() {
	begin 0
	printf '\xef\xbb\xbf# Kafka\r\n\r\n bootstrap.servers = %s \r\nenable.auto.commit=true' "$kafka_servers" >kafka.conf
	copy 2>copy.err
	printf 'bootstrap.servers=%s\nsasl.password: secret\n' "$kafka_servers" >kafka.conf
	stops_with 'kafka.conf:2: expected KEY=VALUE$' copy
	printf 'bootstrap.servers=%s\nsasl.pasword=secret\n' "$kafka_servers" >kafka.conf
	stops_with '"sasl.pasword"; ' copy
	iconv -t UTF-16 <<<"bootstrap.servers=$kafka_servers" >kafka.conf
	stops_with 'UTF-8' copy
	: >kafka.conf
	stops_with 'needs a line such as bootstrap.servers' copy
	rm kafka.conf
	stops_with 'No such file' copy
}

if [ $# -gt 0 ]; then
	check "$@"
	finish
	exit
fi
check the_printed_steps_move_two_groups plain 0
check the_printed_steps_move_two_groups envelope 3
check the_envelope_keeps_headers_times_and_tombstones
check a_key_or_a_header_stops_the_copy_until_an_option_decides '"key": "k"'
check a_key_or_a_header_stops_the_copy_until_an_option_decides '"headers": {"trace": null}'
check a_state_file_of_1_13_0_is_continued
check keys_go_where_the_tool_sends_them_and_others_keep_their_partition
check partitions_are_merged_by_time
check the_position_is_printed_only_when_the_records_are_on_the_disk
check a_killed_run_is_continued written
check a_killed_run_is_continued durable
check a_foreign_record_in_an_open_step_is_found 0
check a_foreign_record_in_an_open_step_is_found 1
check a_foreign_record_during_the_last_run_is_found
check a_topic_with_other_records_is_refused
check a_changed_topic_here_is_refused
check a_linked_state_file_stays_a_link
check the_state_file_of_another_copy_is_refused
check a_killed_broker_stops_the_run
check a_lost_kafka_stops_the_run
check a_producer_during_the_last_run_prevents_a_position
check a_forgotten_producer_is_noticed
check a_log_start_after_the_copy_stops_it
check a_group_that_retention_has_overtaken_has_not_finished
check an_empty_value_stops_the_copy null
check an_empty_value_stops_the_copy '""'
check a_large_record_names_the_setting
check a_second_copy_is_refused
check a_group_is_checked_without_history
check a_partition_without_a_commit_is_named_after_the_others_have_finished
check the_old_consumer_waits_for_its_coordinator
check a_partition_with_an_error_is_not_taken_for_one_without_a_commit
check only_step_5_needs_a_right_on_a_group
check the_fetch_size_of_the_settings_file_counts
check two_processes_continue_from_the_position
check a_refused_setting_is_explained ssl.ca.location=missing.pem 'ssl.ca.location: No such file'
check a_refused_setting_is_explained ssl.key.location=kafka.conf "ssl.key.location failed.*file's format"
check a_refused_setting_is_explained security.protocol=tls '"tls".*check the settings file$'
check a_refused_setting_is_explained ssl.truststore.location=a.jks 'not those of Java'
check a_settings_file_is_read_as_editors_save_it
finish
