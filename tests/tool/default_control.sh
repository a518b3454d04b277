#!/bin/bash
# LOGBROKER_ADDR and the default control socket, in namespaces with a private /run and network.
# shellcheck disable=SC2317,SC2016 # check calls the functions; the inner shell expands "$0"
set -u
if [ "${1:-}" != isolated ] && unshare -rmn true; then
	exec unshare -rmn bash -ec 'mount -t tmpfs none /run; mkdir /run/logbroker; ip link set lo up
	    ip address add 192.0.2.1/32 dev lo; ip route add 198.51.100.0/24 dev lo src 192.0.2.1; exec "$0" isolated' "$0"
fi
# shellcheck source=tests/kit/shell.sh
. "${srcdir:-.}/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "${srcdir:-.}/tests/kit/skip.sh"
unset LOGBROKER_CONTROL LOGBROKER_ADDR
control=/run/logbroker/control.sock

start_service() {
	printf '[broker]\nlisten = %s\nhttp = off\ncontrol = %s\ndata_dir = %s\nworkers = 1\n[topics]\nt = 1\n' \
	    "$1" $control "$PWD/data" >broker.ini
	logsupervisor -f broker.ini 2>broker.err &
	broker=$!
	await grep -q '^ready:' broker.err
}

# notices COUNT ARGUMENT...: the command succeeds with so many notices.
notices() {
	logbroker "${@:2}" </dev/null >/dev/null 2>tool.err
	[ "$(grep -c "goes to the broker at .*$control" tool.err || :)" = "$1" ]
}

# addresses_are_compared LISTEN SAME OTHER: SAME and OTHER are lists of addresses.
addresses_are_compared() {
	ln -s . link
	start_service "${1/HERE/$PWD}"
	for address in $2; do LOGBROKER_ADDR=$address notices 0 status; done
	for address in $3; do LOGBROKER_ADDR=$address notices 1 status; done
	stop_broker
}

each_verb_names_the_broker_once() {
	start_service 127.0.0.1:9092
	notices 0 status
	export LOGBROKER_ADDR=127.0.0.1:9093
	for words in status 'status --check' clients reload 'restart-worker 0' 'trim t --all' \
	    'trim t --all --apply' 'backup copy'; do
		# shellcheck disable=SC2086 # several words
		notices 1 $words
	done
	notices 0 status --control $control
	LOGBROKER_CONTROL=$control notices 0 status
	stop_broker
}

# Its first request is a silent one.
the_continuous_backup_names_the_broker_once() {
	start_service 127.0.0.1:9092
	LOGBROKER_ADDR=:9093 logbroker backup --continuous --state state "$PWD/pieces" 2>tool.err &
	await compgen -G 'pieces/*/*/*.point' >/dev/null
	kill $!
	wait $!
	stop_broker
	[ "$(grep -c "goes to the broker at .*$control" tool.err || :)" = 1 ]
}

trim_at_a_terminal_needs_the_socket() {
	local status=0
	start_service 127.0.0.1:9092
	echo kept | logbroker produce t
	LOGBROKER_ADDR=:9093 script -qec 'logbroker trim t --all --apply' /dev/null </dev/null >said || status=$?
	[ $status = 2 ]
	grep -q -- --control said
	LOGBROKER_ADDR=:9093 script -qc 'echo t | xargs logbroker trim --all --apply' /dev/null </dev/null >said
	grep -q -- --control said
	LOGBROKER_ADDR=:9093 script -qec 'logbroker trim t --all && logbroker status' /dev/null </dev/null >said
	[ "$(logbroker consume t)" = kept ]
	LOGBROKER_ADDR=:9093 script -qec "logbroker trim t --all --apply --control $control" /dev/null </dev/null >said
	[ -z "$(logbroker consume t)" ]
	stop_broker
}

if [ "${1:-}" = isolated ]; then
	check addresses_are_compared 127.0.0.1:9092 'localhost 9092 tcp://127.0.0.1/ 0.0.0.0:9092 [::ffff:127.0.0.1]' \
	    ':9093 :909 127.0.0.2 [::1] 192.0.2.1 unix:/run/other broker.invalid bad:0'
	check addresses_are_compared 0.0.0.0:9092 'localhost 127.0.0.2 192.0.2.1 0.0.0.0' '198.51.100.7 203.0.113.1 :9093 [::1]'
	check addresses_are_compared '[::]:9092' '[::1] [::]:9092' '127.0.0.1 [::1]:9093'
	check addresses_are_compared unix:HERE/sock './sock unix:./link/sock' './other localhost unix:@sock'
	check each_verb_names_the_broker_once
	[ "${WITH_ZSTD:-}" = no ] || check the_continuous_backup_names_the_broker_once
	check trim_at_a_terminal_needs_the_socket
else
	skip "no namespaces" default_control
fi
finish
