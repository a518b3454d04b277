#!/bin/bash
# serve --gateway: how serve starts, reloads and stops loggateway.
#
# shellcheck disable=SC2317,SC2119 # check calls the functions; the node count is optional
# shellcheck source=tests/kafka/mock.sh
. "$(dirname "$0")/mock.sh"

if [ "${WITH_GATEWAY:-yes}" = no ]; then
	skip 'built without the gateway' "${0##*/}"
	finish
	exit
fi

# configure [LINES...]: the lines follow [gateway]. Its address is $http, and $broker_keys are in [broker].
configure() {
	printf '[broker]\nlisten = 127.0.0.1:0\ndata_dir = %s/data\n%s\n[topics]\ns = 3\nt = 2\n[gateway]\nlisten = %s\n' \
	    "$PWD" "${broker_keys:-}" "${http:-127.0.0.1:0}" >broker.ini
	printf '%b\n' "$@" >>broker.ini
}

prepare() {
	start_mock
	mock_topic s 3
	mock_topic t 2
	mkdir data
	: >data/lock
	configure "$@"
}

# launch_serve OPTION...: starts $program, which logs to $log.
launch_serve() {
	: >"${log:-serve.err}"
	"${program:-logbroker-kafka}" serve -F kafka.conf -f broker.ini "$@" 2>>"${log:-serve.err}" &
	serve=$!
}

# Sets LOGBROKER_ADDR, and url if there is a gateway.
await_ready() {
	await grep -q ^ready: "${log:-serve.err}"
	LOGBROKER_ADDR=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' "${log:-serve.err}")
	export LOGBROKER_ADDR
	url=$(sed -n 's|^gateway: address=\([^,]*\).*|http://\1|p' "${log:-serve.err}")
}

start_serve() {
	launch_serve "$@"
	await_ready
}

stop_serve() {
	kill "$serve"
	wait "$serve"
}

find_gateway() {
	pgrep -P "$serve"
}

# An orphan can stay a zombie.
has_ended() {
	! grep -qs '^State:.[^Z]' "/proc/$1/status"
}

# answers STATUS PATH [CURL_OPTION...]: the body is then in the file "body".
answers() {
	[ "$(curl -s -m 100 --noproxy '*' -o body -w '%{http_code}' "${@:3}" "$url$2")" = "$1" ]
}

refuses_connections() {
	local status=0
	curl -s -m 100 --noproxy '*' -o /dev/null "$url/topics" || status=$?
	[ $status -eq 7 ]
}

# fails COMMAND...
fails() {
	! "$@"
}

serves_without_http() {
	[ -z "$url" ]
	fails find_gateway
	echo native | logbroker produce -p 0 t
	stop_serve
}

# Makes serve find this script in place of loggateway. $gateway_program is the real one there.
wrap_gateway() {
	cp "$build/tests/kafka/logbroker-kafka" .
	printf '#!/bin/sh\n%s\n' "$1" >loggateway
	chmod +x loggateway
	export gateway_program=$build/loggateway
	program=$PWD/logbroker-kafka
}

http_and_native_clients_share_the_records() {
	prepare
	start_serve --gateway
	answers 204 /topics/t/1 -d one
	echo two | logbroker produce -p 1 t
	answers 200 /topics/t/1
	[ "$(<body)" = $'one\ntwo' ]
	stop_serve
	[ "$(grep -c ^ready: serve.err)" = 1 ]
	fails grep -E ' (error|warning) gateway|not served' serve.err
}

a_plain_get_has_all_records() {
	prepare
	start_serve --gateway
	seq -f %0999g 3000 | tee sent | logbroker produce t
	answers 200 /topics/t/records
	sort body | cmp - sent
	stop_serve
}

# This gateway cannot know that it talks to serve, so it tries PRODUCE version 3 first.
a_standalone_gateway_appends_each_record_once() {
	local gateway
	prepare
	start_serve
	loggateway -f broker.ini -b "$LOGBROKER_ADDR" 2>gateway.err &
	gateway=$!
	await grep -qs ^ready: gateway.err
	url=http://$(grep -oP '^ready: listen=\K\S+' gateway.err)
	answers 204 /topics/t/0 -d one
	answers 204 '/topics/t/0?ack=forced' -d two
	[ "$(logbroker consume t/0)" = $'one\ntwo' ]
	fails grep 'Kafka client' serve.err
	kill "$gateway"
	wait "$gateway"
	stop_serve
}

# serve leaves a pipelined request unread while it waits for Kafka. The gateway must keep that connection.
a_slow_kafka_does_not_count_as_a_stalled_worker() {
	prepare
	start_serve --gateway
	answers 204 /topics/t/0 -d one
	mock delay 1 400
	answers 204 '/topics/t/0?ack=forced' -d two
	stop_serve
}

a_refused_append_names_its_cause_in_kafka() {
	prepare
	start_serve --gateway --shared
	answers 501 '/topics/t/0?expect=0' -d one
	grep -q '^logbroker-kafka serve --shared refuses expect' body
	printf %09000000d 0 | answers 413 /topics/t/0 --data-binary @-
	grep -q 'max.message.bytes in Kafka' body
	mock fail 0 87
	answers 503 /topics/t/0 -d one
	grep -q "^Kafka refuses .* ACL Write.* its log says why" body
	stop_serve
}

# shellcheck disable=SC2016 # the script expands the variables
the_ready_line_waits_for_the_gateway() {
	prepare
	wrap_gateway 'touch began; while [ ! -e go ] && kill -0 $PPID; do sleep 0.01; done; exec "$gateway_program" "$@"'
	launch_serve --gateway
	await test -e began
	kill -HUP "$serve"
	await grep -q reloaded serve.err
	fails grep ^ready: serve.err
	touch go
	await_ready
	answers 200 /topics
	stop_serve
}

# With the recipe for nginx, the proxy connects from 127.0.0.2, and no rule names 127.0.0.1 or a user.
the_rules_see_the_http_client() {
	prepare '[topic t]\nallow_write = 127.0.0.2\nallow_read = 127.0.0.2, 127.0.0.3'
	start_serve --gateway
	answers 204 /topics/t/0 -d one --interface 127.0.0.2
	answers 403 /topics/t/0 -d two --interface 127.0.0.3
	answers 403 /topics/t/0 -d two
	answers 403 /topics/t/0
	fails logbroker produce -p 0 t <<<two 2>produce.err
	grep -q ACCESS_DENIED produce.err
	answers 200 /topics/t/0 --interface 127.0.0.3
	[ "$(<body)" = one ]
	stop_serve
}

the_private_socket_refuses_other_processes() {
	local private
	prepare
	start_serve --gateway
	private=$(tr '\0' '\n' <"/proc/$(find_gateway)/cmdline" | grep ^unix:@)
	fails logbroker -b "$private" --timeout 1 produce -p 0 t <<<stranger 2>produce.err
	await grep -q "refused process .* private socket" serve.err
	answers 200 /topics/t/0
	[ ! -s body ]
	stop_serve
}

reload() {
	: >serve.err
	kill -HUP "$serve"
	await grep -q reloaded serve.err
}

a_reload_changes_the_rules_of_both_and_nothing_else() {
	local gateway
	prepare
	start_serve --gateway
	gateway=$(find_gateway)
	answers 403 /topics -H 'Origin: https://app.example'
	configure 'allow_origin = https://app.example\nallow_host = log.example\nignore_parameters = x' \
	    '[topic t]\nallow_write = none'
	reload
	await answers 403 /topics/t/0 -d one
	fails logbroker produce -p 0 t <<<one 2>produce.err
	answers 204 /topics/s/0 -d one
	answers 200 /topics -H 'Origin: https://app.example' -H 'Host: log.example'
	answers 400 '/topics/t/0?x=1'
	configure 'mistake'
	reload
	answers 403 /topics/t/0 -d one
	answers 403 /topics -H 'Host: other.example'
	configure 'allow_host = other.example'
	reload
	await answers 200 /topics -H 'Host: other.example'
	configure
	reload
	await answers 204 /topics/t/0 -d one
	[ "$(find_gateway)" = "$gateway" ]
	stop_serve
}

a_dead_gateway_comes_back_with_the_rules_in_force() {
	prepare
	start_serve --gateway
	configure '[topic t]\nallow_write = none'
	reload
	configure
	kill -KILL "$(find_gateway)"
	await grep -q 'the gateway ended with signal 9.*restarting' serve.err
	answers 204 /topics/s/0 -d one
	answers 403 /topics/t/0 -d one
	stop_serve
}

# Opens descriptor 4, and leaves an append there that lacks its last byte.
begin_append() {
	local address=${url#http://} line
	exec 4<>"/dev/tcp/${address%:*}/${address#*:}"
	printf 'POST /topics/t/0 HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 1\r\n\r\n' >&4
	read -rt 100 line <&4
	[[ $line = 'HTTP/1.1 100 '* ]]
	read -rt 100 line <&4
}

# The gateway is frozen while serve begins to stop, so that its append comes after the others are refused.
sigterm_lets_the_gateway_finish_its_requests() {
	local gateway line
	broker_keys='drain_timeout = 100s' prepare
	start_serve --gateway
	gateway=$(find_gateway)
	begin_append
	kill -STOP "$gateway"
	kill "$serve"
	await fails logbroker --timeout 1 topics >topics.out 2>&1
	printf x >&4
	kill -CONT "$gateway"
	read -rt 100 line <&4
	[[ $line = 'HTTP/1.1 204 '* ]]
	wait "$serve"
	[ ! -e "/proc/$gateway" ]
	refuses_connections
}

a_frozen_gateway_is_killed_at_drain_timeout() {
	local gateway
	broker_keys='drain_timeout = 1s' prepare
	start_serve --gateway
	gateway=$(find_gateway)
	kill -STOP "$gateway"
	stop_serve
	[ ! -e "/proc/$gateway" ]
	grep -q 'did not stop within drain_timeout' serve.err
}

# drain_timeout is longer than the patience of await.
the_gateway_ends_when_serve_is_killed() {
	local gateway
	broker_keys='drain_timeout = 10min' prepare
	start_serve --gateway
	gateway=$(find_gateway)
	answers 204 /topics/t/0 -d one
	curl -sN -m 300 --noproxy '*' "$url/topics/t/0?offset=0&live=sse" >events &
	await grep -q one events
	{ kill -KILL "$serve" && wait "$serve"; } 2>/dev/null || :
	await refuses_connections
	await has_ended "$gateway"
}

# shellcheck disable=SC2016 # the script expands the variables
the_gateway_inherits_only_its_own_descriptors() {
	prepare
	wrap_gateway 'find "/proc/$$/fd" -mindepth 1 -fprintf descriptors "%f %l\n"; exec "$gateway_program" "$@"'
	start_serve --gateway 9<kafka.conf
	# The shell adds its script.
	[ "$(grep -v '/loggateway$' descriptors | cut -d ' ' -f 1 | sort -n | xargs)" = '0 1 2 3 4 5 6' ]
	stop_serve
}

only_the_named_topics_are_served() {
	prepare '[topic s]\nallow_write = none'
	start_serve --gateway t
	answers 404 /topics/s/0
	answers 204 /topics/t -d one
	configure '[topic t]\nallow_write = none'
	reload
	await answers 403 /topics/t -d two
	stop_serve
}

read_only_refuses_http_appends() {
	prepare
	mock produce t 0 one
	start_serve --gateway --read-only --listen 127.0.0.1:0
	answers 403 /topics/t/0 -d two
	grep -q '^logbroker-kafka serve runs with --read-only' body
	answers 200 /topics/t/0
	[ "$(<body)" = one ]
	stop_serve
}

without_an_address_the_option_does_nothing() {
	http=off prepare
	start_serve --gateway
	serves_without_http
	fails grep -i 'gateway\]\|HTTP' serve.err
}

without_the_option_the_address_stays_free() {
	http=unix:$PWD/http.sock prepare
	start_serve --read-only --listen 127.0.0.1:0
	[ -z "$url" ]
	[ ! -e http.sock ]
	stop_serve
	[ "$(grep -c '\[gateway\] of broker.ini is not served.*--gateway' serve.err)" = 1 ]
}

an_address_in_use_costs_only_http() {
	local first
	prepare
	log=first.err start_serve --gateway --read-only
	first=$serve
	http="unix:$PWD/http.sock, ${url#http://}" configure
	start_serve --gateway
	grep -q 'warning.*without HTTP.*127.0.0.1:' serve.err
	[ ! -e http.sock ]
	serves_without_http
	serve=$first stop_serve
}

a_stop_removes_the_socket_file() {
	http=unix:$PWD/http.sock prepare
	start_serve --gateway
	url=http://localhost answers 200 /topics --unix-socket http.sock
	stop_serve
	[ ! -e http.sock ]
}

a_missing_program_costs_only_http() {
	prepare
	wrap_gateway ''
	rm loggateway
	start_serve --gateway
	grep -q 'warning.*without HTTP: no loggateway' serve.err
	serves_without_http
}

a_program_that_cannot_run_is_reported_and_tried_again() {
	prepare
	wrap_gateway ''
	echo junk >loggateway
	start_serve --gateway
	grep -q "failed start of $(pwd -P)/loggateway: Exec format error" serve.err
	ln -sf "$gateway_program" loggateway
	answers 200 /topics
	stop_serve
}

the_option_needs_a_file() {
	local status=0
	: >kafka.conf
	logbroker-kafka serve -F kafka.conf --gateway t 2>serve.err || status=$?
	[ $status -eq 2 ]
	grep -q -- '--gateway.*-f' serve.err
}

check http_and_native_clients_share_the_records
check a_standalone_gateway_appends_each_record_once
check a_slow_kafka_does_not_count_as_a_stalled_worker
check a_refused_append_names_its_cause_in_kafka
check the_ready_line_waits_for_the_gateway
check a_plain_get_has_all_records
check the_rules_see_the_http_client
check the_private_socket_refuses_other_processes
check a_reload_changes_the_rules_of_both_and_nothing_else
check a_dead_gateway_comes_back_with_the_rules_in_force
check sigterm_lets_the_gateway_finish_its_requests
check a_frozen_gateway_is_killed_at_drain_timeout
check the_gateway_ends_when_serve_is_killed
check the_gateway_inherits_only_its_own_descriptors
check only_the_named_topics_are_served
check read_only_refuses_http_appends
check without_an_address_the_option_does_nothing
check without_the_option_the_address_stays_free
check an_address_in_use_costs_only_http
check a_stop_removes_the_socket_file
if [ -x "${SBINDIR:-/usr/local/sbin}/loggateway" ]; then
	skip 'loggateway is installed' a_missing_program_costs_only_http
else
	check a_missing_program_costs_only_http
fi
check a_program_that_cannot_run_is_reported_and_tried_again
check the_option_needs_a_file
finish
