#!/bin/bash
# The command line and the settings files of logbroker-kafka.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kafka/mock.sh
. "$(dirname "$0")/mock.sh"
export LOGBROKER_ADDR=unix:$scratch/no-broker

# is_refused TEXT ARGUMENT...
is_refused() {
	local status=0
	logbroker-kafka "${@:2}" 2>run.err || status=$?
	[ $status -eq 2 ]
	grep -qF -- "$1" run.err
}

# a_file_is_refused TEXT CONTENT
a_file_is_refused() {
	printf '%b' "$2" >k.conf
	is_refused "$1" status -F k.conf t
}

a_setting_that_breaks_a_promise_is_refused() {
	is_refused "-X number 2: remove ${1%=*};" mirror -X linger.ms=1 -X "$1" t
}

help_and_version_need_no_settings() {
	[[ $("$build/logbroker-kafka" --version) == 'logbroker-kafka '*'(librdkafka '* ]]
	[[ $("$build/logbroker-kafka" serve --help) == usage:* ]]
}

a_windows_file_is_read_and_later_settings_win() {
	start_mock 1
	mock_topic t 1
	printf '\xEF\xBB\xBF# note\r\n\r\n\tclient.rack = a=b #c \r\nclient.id=first\r\ntopic.acks=-1\r\nenable.idempotence=1' \
	    >k.conf
	logbroker-kafka serve -F kafka.conf -F k.conf -X client.id=second -X debug=conf --no-old-data --listen 127.0.0.1:0 t \
	    2>run.err &
	await grep -qs '^ready:' run.err
	grep -q 'client.rack = a=b #c$' run.err
	grep -q 'client.id = second$' run.err
}

statistics_are_not_collected() {
	start_mock 1
	mock_topic t 1
	logbroker-kafka serve -F kafka.conf -X statistics.interval.ms=1 -X debug=conf --no-old-data --listen 127.0.0.1:0 t \
	    2>run.err &
	await grep -qs '^ready:' run.err
	[[ $(<run.err) != *'statistics.interval.ms = 1'* ]]
}

an_endless_file_is_refused() {
	is_refused 'larger than 1 MiB' status -F <(yes '# note' | head -c 50000000) t
}

# The verb waits for a Kafka that is down.
a_signal_ends_the_first_process_of_a_container() {
	unshare -rpf true 2>/dev/null || { skip 'no PID namespaces' "${FUNCNAME[0]}"; return; }
	start_mock 1
	mock_topic t 1
	mock down 1
	unshare -rpf --kill-child logbroker-kafka serve -F kafka.conf --timeout 60s --no-old-data --listen 127.0.0.1:0 t \
	    2>run.err &
	await grep -qs 'Connection refused' run.err
	terminate_first_process $!
}

check statistics_are_not_collected
check an_endless_file_is_refused
check a_signal_ends_the_first_process_of_a_container
check help_and_version_need_no_settings
check a_windows_file_is_read_and_later_settings_win
check is_refused 'the verb must be'
check is_refused 'needs at least one topic' mirror
check is_refused 'named twice' mirror t t
check is_refused 'topic number 2' verify t t/0
check is_refused 'only for serve' mirror --read-only t
check is_refused 'only for serve' mirror --shared t
check is_refused '--gateway needs -f' serve --gateway t
check is_refused 'serve has no -b' serve -b "$LOGBROKER_ADDR"
check is_refused 'invalid option --bogus;' status --bogus t
check is_refused 'missing value for option -F' status t -F
check is_refused '--timeout needs' status --timeout 0 t
check is_refused 'set bootstrap.servers' status t
check is_refused 'absent: No such file' status -F absent t
check is_refused 'Is a directory' status -F . t
check a_file_is_refused 'k.conf:3: expected KEY=VALUE' '# note\n\nlinger.ms 5\n'
check a_file_is_refused 'k.conf:1: unknown setting' 'lingering=5\n'
check a_file_is_refused "k.conf:2: unknown setting 'linger.m'" '\xC2\xA0linger.ms\xC2\xA0=\xC2\xA05\nlinger.m=5'
check is_refused "-X number 1: unknown setting 'bootstrap.server'" status -X bootstrap.server=a t
check a_file_is_refused 'is for Java' 'ssl.truststore.location=a\n'
check a_file_is_refused 'linger.ms: outside allowed range' 'linger.ms=-1\n'
check a_file_is_refused 'k.conf:1: save the file as UTF-8' '\xFF\xFEa\x00=\x00'
check a_file_is_refused 'k.conf:1: save the file as UTF-8' '# note\rsecurity.protocol=ssl\r'
for setting in acks=1 request.required.acks=0 topic.acks=1 enable.idempotence=false enable.gapless.guarantee=0 \
    transactional.id=a allow.auto.create.topics=true auto.offset.reset=earliest delivery.report.only.error=true \
    enable.auto.commit=true test.mock.num.brokers=1; do
	check a_setting_that_breaks_a_promise_is_refused $setting
done
finish
