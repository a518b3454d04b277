#!/bin/bash
# What cannot be copied exactly stops the mirror, and fails status and verify.

# shellcheck source=tests/kafka/mirror_kit.sh
. "$(dirname "$0")/mirror_kit.sh"
# shellcheck source=tests/kit/gaps.sh
. "$(dirname "$0")/../kit/gaps.sh"

an_unsuitable_topic_is_refused() {
	start_both 1
	gives 3 'mirror it first' status
	mock_topic t "${@:2}"
	gives 3 "$1" mirror
}

# The arguments are CODE PATTERN VERB VALUE... Kafka has the values, and the broker has 1, 2 and 3.
kafkas_records_are_compared() {
	start_both 1
	seq 3 | append 0
	mock_topic t 1
	put_in_kafka "${@:4}"
	gives "${@:1:3}"
}

an_oversize_record_ends_the_copy_just_before_it() {
	start_both 1
	mock_topic t 1 max.message.bytes=1000
	{ seq 500; printf '%0927d\n' 1; seq 5; } | append 0
	gives 3 'offset 500 .*max.message.bytes from 1000 to at least 1001' mirror
	gives 7 ' 500 records' verify
}

a_refusal_by_kafka_names_the_setting() {
	start_both 1
	seq 3 | append 0
	mock fail 0 10	# MESSAGE_TOO_LARGE
	gives 3 'offset 0: .*max.message.bytes' mirror
	gives 7 ' 0 records' verify
}

an_acknowledgement_without_an_offset_needs_only_a_restart() {
	start_both 1
	seq 3 | append 0
	mock fail 0 46	# DUPLICATE_SEQUENCE_NUMBER
	gives 1 'without its offset; start again' mirror
	start_mirror t
	await_copy
}

a_damaged_record_ends_the_copy_just_before_it() {
	start_both 1
	seq 5 | append 0
	printf x | dd of=data/t-0/00000000000000000000.log bs=1 seek=26 conv=notrunc status=none
	gives 6 'offset 2 is damaged' mirror
	gives 7 ' 2 records' verify
}

# The steps of logbroker-kafka(8). The mock cannot delete a topic, so a new cluster takes its place.
a_gap_ends_the_copy_until_a_trim_and_a_recopy() {
	make_gaps
	start_both 2 skippable_gaps=yes
	gives 6 '\(t/0: .*offset 7\|t/1: .*offset 3\) is damaged or missing.* trim past it' mirror
	logbroker consume --on-gap earliest --to 105 t/0 2>consume.err | cmp - <(print_survivors 0)
	logbroker consume --on-gap earliest --to 4 t/1 2>consume.err | cmp - <(print_records 1 0-2)
	logbroker trim --before 105 --apply t/0 >trim.err
	logbroker trim --before 4 --apply t/1 >trim.err
	gives 8 'delete it and mirror again' mirror
	rm -r mock.{topics,commands,answers}
	start_mock 1
	print_records 0 105-106 | append 0
	start_mirror t
	await_copy
	grep -q 't/0: 2 records from offset 105 ' verb.err
	grep -q 't/1: 6 records from offset 4 ' verb.err
}

# Kafka has the only copy of the lost record, so it must not need a recopy.
a_gap_that_kafka_has_copied_needs_only_a_trim() {
	start_both 1
	print_records 0 0-9 | append 0
	start_mirror t
	await_copy
	kill -TERM "$mirror"
	wait "$mirror"
	stop_broker
	spoil_record 0 0 7
	accept_losses
	start_broker
	logbroker trim --before 8 --apply t/0 >trim.err
	print_records 0 10-10 | append 0
	start_mirror t
	await_copy
	grep -q '3 records from offset 8 ' verb.err
	has_status 1 grep ^start mock.topics/t
}

other_writers_are_refused_or_noticed() {
	start_both 1
	echo 1 | append 0
	start_mirror t
	await_copy
	gives 3 'another mirror' mirror
	put_in_kafka foreign
	echo 2 | append 0
	mirror_ends 8 'offset 1 at offset 2'
}

records_of_serve_are_not_appended_again() {
	start_both 1
	seq 3 | append 0
	start_mirror t
	await_copy
	stop_broker
	broker=
	logbroker-kafka serve -F kafka.conf -f broker.ini --listen "$address" 2>serve.err &
	await grep -qs '^ready:' serve.err
	echo 4 | append 0
	mirror_ends 8 'from offset 3 to 4; if it is serve'
	start_mirror t
	await grep -q mirroring mirror.err
	echo 5 | append 0
	mirror_ends 8 'from offset 4 to 5; if it is serve'
	logbroker consume t | cmp - <(seq 5)
}

another_log_at_the_same_address_is_noticed() {
	start_both 1
	seq 3 | append 0
	start_mirror t
	await_copy
	kill -STOP "$mirror"
	stop_broker
	rm -r data
	start_broker
	seq 5 9 | append 0
	kill -CONT "$mirror"
	mirror_ends 8 'offset 2 differ'
}

status_ends_although_librdkafka_hangs() {
	start_both 1
	mock_topic t 1
	MOCK_DESTROY_HANGS=1 gives 0 LAG status
}

an_absent_kafka_ends_the_verb() {
	start_both 1
	mock_topic t 1
	mock down 1
	await gives 4 'cannot connect to Kafka' "$1" --timeout 500ms
}

# Node 2 leads the partition, and answers only after ten minutes. A verb may also ask it first, and end earlier.
ends_at_the_silent_leader() {
	local code=0
	timeout 60 logbroker-kafka "$1" -F kafka.conf --timeout 1s t >verb.err 2>&1 || code=$?
	[ $code -eq 4 ] || exit 1
	grep -q "check the partition's leader" verb.err
}

a_silent_leader_ends_the_verb() {
	start_mock 2
	topics='t = 1' start_broker
	mock_topic t 1
	mock leader t 0 2
	mock delay 2 600000
	echo "bootstrap.servers=${kafka_servers%,*}" >kafka.conf
	await ends_at_the_silent_leader "$1"
}

check_together an_unsuitable_topic_is_refused 'compacted; first set retention.ms' 1 cleanup.policy=compact
check_together an_unsuitable_topic_is_refused '2 partitions in Kafka and 1' 2
check_together kafkas_records_are_compared 8 'offset 1 differ .*at 3, Kafka at 2' mirror 1 x
check_together kafkas_records_are_compared 8 'offset 4, after .* end 3' mirror 1 2 3 4
check_together kafkas_records_are_compared 8 'offset 1 differ' verify 1 x 3
check_together kafkas_records_are_compared 8 'offset 1 differ' verify 1 22 3
check_together an_oversize_record_ends_the_copy_just_before_it
check_together a_refusal_by_kafka_names_the_setting
check_together an_acknowledgement_without_an_offset_needs_only_a_restart
check_together a_damaged_record_ends_the_copy_just_before_it
check_together a_gap_ends_the_copy_until_a_trim_and_a_recopy
check_together a_gap_that_kafka_has_copied_needs_only_a_trim
check_together other_writers_are_refused_or_noticed
check_together records_of_serve_are_not_appended_again
check_together another_log_at_the_same_address_is_noticed
check_together an_absent_kafka_ends_the_verb status
check_together an_absent_kafka_ends_the_verb mirror
check_together a_silent_leader_ends_the_verb status
check_together status_ends_although_librdkafka_hangs
finish_together
