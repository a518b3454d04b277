#!/bin/bash
# A client gives up a request while the network drops its packets. The request must not arrive later, after its retry.
# The script runs in a network namespace of its own.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
if [ "${1:-}" != --in-namespace ] && unshare -rn ip link set lo up; then
	exec unshare -rn "$0" --in-namespace
fi
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"

topics='t = 1'
mocks=$(realpath "$(dirname "$0")/shipper")

drop_packets() {
	ip route add blackhole "${address%:*}" table local
}

# Succeeds if a socket holds data that the broker has not received. A FIN counts as one byte.
has_unsent() {
	ss -Htn dst "$address" | awk '$3 > 1 { found = 1 } END { exit !found }'
}

has_no_unsent() {
	! has_unsent
}

log_reaches() {
	[ "$(logbroker consume t | wc -l)" -ge "$1" ]
}

log_is() {
	[ "$(logbroker consume t)" = "$1" ]
}

# expect_log_after_the_loss RECORDS
expect_log_after_the_loss() {
	ip route del blackhole "${address%:*}" table local
	await has_no_unsent
	await log_reaches "$(wc -w <<<"$1")"
	log_is "$1"
	stop_broker
}

kill_client() {
	await has_unsent
	kill -KILL "$client"
	wait "$client" 2>/dev/null || :
}

# produce_into_the_loss OPTION...: "first" is stored, and "second" is not delivered.
produce_into_the_loss() {
	start_broker
	mkfifo input
	logbroker produce "$@" t <input 2>produce.err &
	client=$!
	exec 4>input
	echo first >&4
	await log_is first
	drop_packets
	echo second >&4
}

a_killed_producer_sends_nothing_later() {
	produce_into_the_loss -a written
	kill_client
	expect_log_after_the_loss first
}

a_request_that_timed_out_does_not_arrive_later() {
	produce_into_the_loss -a written --timeout 3s
	exec 4>&-
	wait "$client" && return 1
	expect_log_after_the_loss first
}

ack_none_still_arrives_after_the_close() {
	produce_into_the_loss -a none
	kill_client
	expect_log_after_the_loss $'first\nsecond'
}

a_killed_gateway_sends_nothing_later() {
	local post=(curl -fsS --unix-socket gateway.sock http://localhost/topics/t -d)
	start_broker
	printf '[broker]\nlisten = %s\n[gateway]\nlisten = unix:%s\n[topics]\nt = 1\n' "$address" "$PWD/gateway.sock" >gateway.ini
	loggateway -f gateway.ini 2>gateway.err &
	client=$!
	await grep -qs ^ready: gateway.err
	"${post[@]}" first >/dev/null
	drop_packets
	"${post[@]}" second 2>curl.err &
	kill_client
	expect_log_after_the_loss first
}

# The shipper's next start would send the entry again. The shipper has connected when its journalctl opens the pipe.
a_killed_shipper_sends_nothing_later() {
	topics=$'t = 1\n[log]\nallow_read = 127.0.0.0/8' start_broker
	mkfifo output
	PATH=$mocks:$PATH logbroker-journal "$address" t 2>shipper.err &
	client=$!
	exec 4>output
	drop_packets
	rm output
	echo '{"__CURSOR":"s=1","MESSAGE":"1"}' | tee output >&4
	exec 4>&-
	kill_client
	expect_log_after_the_loss ''
}

for name in a_killed_producer_sends_nothing_later a_request_that_timed_out_does_not_arrive_later \
    ack_none_still_arrives_after_the_close a_killed_gateway_sends_nothing_later a_killed_shipper_sends_nothing_later; do
	if [ "${1:-}" = --in-namespace ] && ip link set lo up; then
		check $name
	else
		skip 'no network namespaces' $name
	fi
done
finish
