#!/bin/bash
# logbroker-from-kafka(7) on a node like a hosted one: SCRAM over TLS, and a login with only the rights that the page lists.
#
# shellcheck disable=SC2317 # check and move call the functions
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/kafka/from_kafka/kit.sh
. "$(dirname "$0")/../from_kafka/kit.sh"

# begin TOPIC
begin() {
	topic=$1
	export KAFKA_TOPIC=$1
	prepare 4
	write_settings "$secret" SCRAM-SHA-512
	: >ledger
}

write_to_kafka() {
	client history "$(wc -l <ledger)" "$1"
}

two_groups_move_with_the_listed_rights() {
	begin orders
	kafka_topic orders 3
	allow --topic orders --operation Read
	allow --group billing --group audit --operation Describe
	write_to_kafka 5000 >>ledger
	set_in_kafka "$(print_page Display retention.ms | paste -sd,)"
	move envelope 0
}

each_missing_right_is_named() {
	begin rights
	kafka_topic "$topic" 3
	leave_out_empty_values
	write_to_kafka 3000 >>ledger
	stops_with 'the right Read' copy
	allow --topic "$topic" --operation Describe
	stops_with 'Fetch.*the right Read' copy
	allow --topic "$topic" --operation Read
	copy --last >position 2>copy.err
	replay_has_the_ledger plain
	stops_with 'group shipping.*the right Describe' copy --group shipping
}

# a_failed_login_is_explained EDIT PATTERN: sed makes this edit in the settings.
a_failed_login_is_explained() {
	begin orders
	sed -i "$1" kafka.conf
	stops_with "$2" copy
	has_status 1 grep -F "$secret" stop.err
}

a_login_that_fails_after_the_start_is_explained() {
	begin revoked
	kafka_topic "$topic" 1
	allow --topic "$topic" --operation Read
	write_to_kafka 1 >>ledger
	before_reading 'copy.kafka.settings["sasl.password"] = "old"; globals().update(TIMEOUT_SECONDS=10)'
	stops_with 'sent nothing.*invalid credentials' copy
}

# send_old_values NUMBER...: they have one key, and are eight days old. With segment.ms=1000, each begins a segment.
send_old_values() {
	local number old=$((EPOCHSECONDS - 8 * 86400))
	for number; do
		client send <<<"{\"key\": \"k\", \"value\": \"$number\", \"timestamp\": $((old + 2 * number))000}"
	done
}

has_lost_its_first_value() {
	local first
	first=$(topic=$1 read_kafka -c 1) && [ "$first" != 1 ]
}

# The settings arrive one by one, as from a provider's web page. The unprepared topic shows that the cleaner has run.
the_preparation_keeps_the_records_of_a_compacted_topic() {
	local setting settings=(cleanup.policy=compact segment.ms=1000 max.compaction.lag.ms=1000)
	begin compacted
	kafka_topic compacted 1 "${settings[@]}"
	send_old_values 1
	for setting in $(print_page Display retention.ms); do
		set_in_kafka "$setting"
	done
	send_old_values 2 3
	kafka_topic unprepared 1 "${settings[@]}"
	KAFKA_TOPIC=unprepared send_old_values 1 2 3
	await has_lost_its_first_value unprepared
	allow --topic compacted --operation Read
	copy 2>copy.err
	logbroker consume orders | cmp - <(seq 3)
}

start_secure_node "$scratch" log.{cleaner.backoff,retention.check.interval,initial.task.delay}.ms=200 || exit
kafka_tool ConfigCommand --bootstrap-server "$kafka_servers" --alter --user test \
    --add-config "SCRAM-SHA-512=[password=$secret]" >/dev/null || exit
check two_groups_move_with_the_listed_rights
check each_missing_right_is_named
check a_failed_login_is_explained "s/password=/&wrong/; s/servers=/&127.0.0.2:$(free_ports 1),/" 'invalid credentials'
check a_failed_login_is_explained /ssl.ca.location/d 'certificate verify failed'
check a_failed_login_is_explained /security.protocol/d security.protocol
check a_login_that_fails_after_the_start_is_explained
check the_preparation_keeps_the_records_of_a_compacted_topic
finish
