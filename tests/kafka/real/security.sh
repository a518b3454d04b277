#!/bin/bash
# SASL over TLS, with the settings from a file. No password may appear in a log, even with debugging on.
# The login has only the rights that logbroker-kafka(8) lists.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

logs_hold_no_secret() {
	! grep -F "$secret" ./*.err
}

all_verbs_work_and_log_no_password() {
	local options=(-F kafka.conf -X debug=all)
	write_settings "$secret"
	new_topic 1
	kafka_servers=$plain_servers allow --topic "$topic" --operation={Describe,DescribeConfigs,Read,Write,Create}
	start_broker
	seq 1000 | logbroker produce "$topic"
	start_mirror "${options[@]}"
	kafka_servers=$plain_servers await_mirror
	run_verb status "${options[@]}" >status.err 2>&1
	run_verb verify "${options[@]}" >verify.err 2>&1
	stop_process "$mirror"
	stop_broker
	start_serve serve "${options[@]}" -f broker.ini
	LOGBROKER_ADDR=$serve_address
	seq 1001 2000 | logbroker produce "$topic"
	logbroker consume "$topic" | cmp - <(seq 2000)
	stop_process "$serve"
	logs_hold_no_secret
}

a_wrong_password_is_reported_but_not_logged() {
	write_settings "wrong-$secret"
	new_topic 1
	start_broker
	fails run_verb "$@" -F kafka.conf --timeout 5s
	grep -q 'Authentication failed' failure.err
	logs_hold_no_secret
	stop_broker
}

an_old_librdkafka_is_named_when_scram_fails() {
	local version
	version=$(logbroker-kafka --version | sed 's/.*librdkafka \([0-9.]*\).*/\1/')
	write_settings "$secret"
	new_topic 1
	fails run_verb serve -F kafka.conf -X sasl.mechanism=SCRAM-SHA-512 --no-old-data --listen 127.0.0.1:0 --timeout 5s
	printf '%s\n' 2.6.1 "$version" | sort -CV || grep -q 'invalid credentials.*before 2.6.1' failure.err
}

start_secure_node "$scratch" || exit
plain_servers=$kafka_servers
kafka_servers=$secure_servers
check all_verbs_work_and_log_no_password
check a_wrong_password_is_reported_but_not_logged mirror -X debug=all
check a_wrong_password_is_reported_but_not_logged serve --no-old-data --listen 127.0.0.1:0
check an_old_librdkafka_is_named_when_scram_fails
finish
