#!/bin/bash
# What serve checks at its start, and what the tool sees of it.
#
# shellcheck disable=SC2317,SC2119 # check calls the functions; the node count is optional
# shellcheck source=tests/kafka/mock.sh
. "$(dirname "$0")/mock.sh"

shipper_mocks=$(realpath "$(dirname "$0")/../tool/shipper")

# prepare TOPICS [KAFKA_SETTING...]: Kafka has topic t, and data_dir has topic old.
prepare() {
	start_mock
	mock_topic t 2 "${@:2}"
	mkdir -p data/old-0
	: >data/lock
	printf '[broker]\nlisten = 127.0.0.1:0\ndata_dir = %s/data\n[topics]\n%b\n' "$PWD" "$1" >broker.ini
}

start_serve() {
	: >serve.err
	logbroker-kafka serve -F kafka.conf "$@" 2>serve.err &
	serve=$!
	await grep -qs ^ready: serve.err
	address=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' serve.err)
}

stop_serve() {
	kill "$serve"
	wait "$serve"
}

# expect_refusal MESSAGE [OPTION...]
expect_refusal() {
	local status=0
	timeout 100 logbroker-kafka serve -F kafka.conf -f broker.ini "${@:2}" 2>serve.err || status=$?
	[ $status -eq 3 ]
	grep -q "$1" serve.err
}

# expect_refusal_without_file MESSAGE [OPTION...]
expect_refusal_without_file() {
	has_status 3 timeout 100 logbroker-kafka serve -F kafka.conf --listen 127.0.0.1:0 "${@:2}" t 2>serve.err
	grep -q "$1" serve.err
}

# the_start_is_refused MESSAGE TOPICS [KAFKA_SETTING...]
the_start_is_refused() {
	prepare "${@:2}"
	expect_refusal "$1"
}

writing_needs_a_stopped_broker_and_a_complete_copy() {
	prepare ''
	topics='t = 2' start_broker
	seq 2 | logbroker produce -p 1 t
	mock produce t 1 1
	expect_refusal 'the broker still runs'
	stop_broker
	expect_refusal 't-1 ends at offset 2, but its copy in Kafka ends at 1;'
	start_serve -f broker.ini --read-only
	stop_serve
	for value in 2 3; do
		mock produce t 1 $value
		start_serve -f broker.ini
		stop_serve
	done
}

# The arguments are FORMAT VALUE. The logs look as if the broker had run again after serve's first write.
a_log_that_ends_with_another_record_is_refused() {
	prepare ''
	topics=$'t = 2\n[log]\nrecord_format = '$1 start_broker
	printf '%s\n' a late | logbroker produce -p 1 t
	stop_broker
	mock produce t 1 a
	mock produce t 1 "$2"
	mock produce t 1 c
	expect_refusal 't-1 and Kafka differ at offset 1'
}

the_rehearsal_needs_no_data_dir_and_warns_of_ack_forced() {
	prepare 't = 2\n[log]\nvisibility = written' flush.messages=2
	rm -r data
	start_serve -f broker.ini --read-only
	stop_serve
	grep -q "topic 't' will refuse ack forced" serve.err
}

a_topic_that_is_not_durable_needs_visibility_written() {
	prepare 't = 2' flush.messages=2
	expect_refusal "'t' is not durable.*min.insync.replicas.*visibility = written"
	expect_refusal 'not durable' --read-only
	expect_refusal_without_file 'not durable' --no-old-data
	start_serve --read-only --listen 127.0.0.1:0 t
	stop_serve
	printf '[topic t]\nvisibility = written\n' >>broker.ini
	start_serve -f broker.ini
	logbroker produce -b "$address" t/0 <<<first
	[ "$(logbroker consume -b "$address" t/0)" = first ]
	stop_serve
}

# a_shorter_retention_in_kafka_is_refused KAFKA_SETTING LONGER_KEY EQUAL_KEY
a_shorter_retention_in_kafka_is_refused() {
	prepare 't = 2' "$1"
	expect_refusal "$1.*--accept-retention"
	printf '[log]\n%s\n' "$2" >>broker.ini
	expect_refusal "$1"
	start_serve -f broker.ini --accept-retention
	stop_serve
	sed -i "\$c $3" broker.ini
	start_serve -f broker.ini
	echo "${1%0}" >>"$MOCK_TOPICS/t"
	await grep -q "cannot restart until topic 't' is fixed" serve.err
	stop_serve
}

a_writer_without_a_file_needs_no_old_data() {
	prepare ''
	expect_refusal_without_file 'without -f.*--no-old-data'
}

# As on another machine than the broker's. A private, empty /var/lib hides this machine's data.
a_missing_default_data_dir_is_refused() {
	unshare -rm mount -t tmpfs empty /var/lib 2>/dev/null || { skip 'no mount namespaces' "${FUNCNAME[0]}"; return; }
	prepare 't = 2'
	sed -i /^data_dir/d broker.ini
	has_status 3 timeout 100 unshare -rm sh -c \
	    'mount -t tmpfs empty /var/lib && exec logbroker-kafka serve -F kafka.conf -f broker.ini' 2>serve.err
	grep -q '/var/lib/logbroker: No such file.*--no-old-data' serve.err
}

# This journalctl prints the file "output", and exits.
the_shipper_starts_only_with_a_rule_for_readers() {
	local shipper=(env "PATH=$shipper_mocks:$PATH" logbroker-journal)
	prepare 't = 2'
	echo '{"__CURSOR":"s=1","MESSAGE":"1"}' >output
	start_serve -f broker.ini -X fetch.wait.max.ms=5
	has_status 1 "${shipper[@]}" "$address" t 2>shipper.err
	grep -q 'has no access rules' shipper.err
	logbroker consume -b "$address" t | cmp - /dev/null
	printf '[topic t]\nallow_read = 127.0.0.0/8\n' >>broker.ini
	kill -HUP "$serve"
	await grep -q reloaded serve.err
	has_status 1 "${shipper[@]}" "$address" t 2>shipper.err
	grep -q 'journalctl has exited' shipper.err
	logbroker consume -b "$address" t | cmp - output
	stop_serve
}

old_logs_that_cannot_be_checked_are_refused() {
	prepare ''
	topics='t = 2' start_broker
	seq 2 | logbroker produce -p 1 t
	stop_broker
	mock produce t 1 1
	sed -i 's/^data_dir.*/data_dir = data/; s/^t = 2/&\nnew = 1/' broker.ini
	mkdir elsewhere
	cp kafka.conf broker.ini elsewhere
	(cd elsewhere && expect_refusal "data_dir $PWD/data.*No such file.*--no-old-data")
	[ ! -e "$MOCK_TOPICS/new" ]
	mkdir elsewhere/data
	(cd elsewhere && expect_refusal 'no broker has used it')
	expect_refusal 't-1 ends at offset 2' --no-old-data
	mock produce t 1 2
	mv data/t-1/*.log .
	expect_refusal 'cannot compare the last record of data/t-1'
	mv data/t-1 t-1
	mv ./*.log t-1
	ln -s unmounted data/t-1
	expect_refusal 'cannot open data/t-1'
	rm data/t-1
	mv t-1 data/t-2
	expect_refusal 'fewer partitions than on disk'
	rm -r data/t-*
	start_serve -f broker.ini
	stop_serve
	rm -r data
	start_serve -f broker.ini --no-old-data
	stop_serve
}

# The mock cluster has no transaction markers. They take the same path as empty values.
on_gap_gets_a_reader_past_empty_values() {
	local value status=0
	prepare 't = 2'
	for value in a '' '' b '' c ''; do
		mock produce t 1 "$value"
	done
	start_serve -f broker.ini -X fetch.wait.max.ms=5
	logbroker consume -b "$address" t >out 2>consume.err || status=$?
	[ $status -eq 8 ]
	grep -q 't/1 at offset 1: .* no record' consume.err
	logbroker consume -b "$address" --on-gap earliest --checkpoint position t >out 2>consume.err
	[ "$(xargs <out)" = 'a b c' ]
	grep -q 't/1: skipped 2 records; going on at offset 3' consume.err
	grep -q 't/1: skipped 1 record; going on at offset 7' consume.err
	grep -q 't/1 cannot be read at offset 1: the value is empty.*--on-gap earliest' serve.err
	mock produce t 1 d
	[ "$(logbroker consume -b "$address" --on-gap latest --allow-pipe --checkpoint position t 2>consume.err)" = d ]
	[ ! -s consume.err ]
	stop_serve
}

a_check_fails_while_kafka_is_away() {
	local status=0
	prepare 't = 2'
	start_serve -f broker.ini
	await logbroker ping -b "$address" --check >ping.err 2>&1
	mock down 1
	logbroker ping -b "$address" --check >ping.err 2>&1 || status=$?
	[ $status -eq 3 ]
	mock up 1
	await logbroker ping -b "$address" --check >ping.err 2>&1
	stop_serve
}

# The frozen serve cannot see that the node is down for a moment. librdkafka suspects the settings if a connection lasts under 2 s.
only_an_outage_warns_and_not_a_closed_connection() {
	prepare 't = 2'
	start_serve -f broker.ini -v
	logbroker produce -b "$address" t <<<before
	sleep 2.5
	kill -STOP "$serve"
	await grep -q "^State:.T" "/proc/$serve/status"
	mock down 1
	mock up 1
	kill -CONT "$serve"
	await grep -q 'brokers are down' serve.err
	logbroker produce -b "$address" t <<<after
	grep ' warning .*librdkafka' serve.err | grep -v allow.auto.create.topics >warnings.err || :
	[ ! -s warnings.err ]
	mock down 1
	await grep -q ' warning .*librdkafka: .*refused' serve.err
	mock up 1
	stop_serve
}

a_new_topic_is_created_and_unnamed_ones_are_left_out() {
	prepare 'new = 3\nold = 1'
	start_serve -f broker.ini new
	[ "$(logbroker topics -b "$address" | grep -c '^new ')" -eq 3 ]
	stop_serve
}

without_a_file_kafka_gives_the_partition_count() {
	prepare ''
	start_serve --no-old-data --listen 127.0.0.1:0 t
	grep -q '^ready: .* partitions=2 ' serve.err
	stop_serve
}

an_unknown_user_matches_no_one_and_does_not_stop_the_start() {
	prepare 't = 2\n[log]\nallow_read = user:no-such-user'
	start_serve -f broker.ini
	grep -q "'user:no-such-user' .* matches no one" serve.err
	logbroker produce -b "$address" t <<<record
	logbroker consume -b "$address" t >out 2>consume.err || :
	grep -q ACCESS_DENIED consume.err
	[ ! -s out ]
	stop_serve
}

clients_cannot_take_the_descriptors_that_kafka_needs() {
	local i client clients=()
	prepare 't = 2'
	logbroker-kafka() { ulimit -n 200 && exec logbroker-kafka "$@"; }
	start_serve -f broker.ini
	for ((i = 0; i < 101; i++)); do
		exec {client}<>"/dev/tcp/${address/://}"
		clients+=("$client")
	done
	await grep -q 'raise the limit on open files' serve.err
	for client in "${clients[@]}"; do
		exec {client}>&-
	done
	await logbroker ping -b "$address" >/dev/null
	stop_serve
}

# A socket that outlives the process would retransmit its writes after the next start. real/loss.sh shows the damage.
a_killed_serve_leaves_no_socket_to_kafka() {
	prepare 't = 2'
	start_serve -f broker.ini
	logbroker produce -b "$address" t <<<record
	ss -Htn state established dst "$kafka_servers" | awk '{ print $3 }' >sockets
	[ -s sockets ]
	kill -KILL "$serve"
	wait "$serve" 2>/dev/null || :
	ss -Htan dst "$kafka_servers" >remaining
	! grep -wFf sockets remaining
}

check the_start_is_refused '2 partitions in Kafka but 3' 't = 3'
check the_start_is_refused 'to -1, and then cleanup.policy=delete' 't = 2' cleanup.policy=compact
check the_start_is_refused 'copy it first' 'old = 1'
check the_start_is_refused 'not durable' 't = 2' flush.messages=2 min.insync.replicas=2
check a_topic_that_is_not_durable_needs_visibility_written
check a_shorter_retention_in_kafka_is_refused retention.ms=604800000 'retention_age = 8d' 'retention_age = 7d'
check a_shorter_retention_in_kafka_is_refused retention.bytes=10737418240 'retention_bytes = 11GiB' 'retention_bytes = 10GiB'
check a_writer_without_a_file_needs_no_old_data
check a_missing_default_data_dir_is_refused
check the_shipper_starts_only_with_a_rule_for_readers
check writing_needs_a_stopped_broker_and_a_complete_copy
check a_log_that_ends_with_another_record_is_refused crc32c lame
check a_log_that_ends_with_another_record_is_refused plain ate
check a_log_that_ends_with_another_record_is_refused plain "$(printf %0100d 0)"
check the_rehearsal_needs_no_data_dir_and_warns_of_ack_forced
check old_logs_that_cannot_be_checked_are_refused
check on_gap_gets_a_reader_past_empty_values
check a_check_fails_while_kafka_is_away
check only_an_outage_warns_and_not_a_closed_connection
check a_new_topic_is_created_and_unnamed_ones_are_left_out
check without_a_file_kafka_gives_the_partition_count
check an_unknown_user_matches_no_one_and_does_not_stop_the_start
check clients_cannot_take_the_descriptors_that_kafka_needs
check a_killed_serve_leaves_no_socket_to_kafka
finish
