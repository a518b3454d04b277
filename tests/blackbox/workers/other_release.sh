#!/bin/bash
# A supervisor runs only programs of its own release. The other release is a copy of this one with another version in its bytes.
# shellcheck disable=SC2317 # check calls the functions
set -u
srcdir=$(realpath "${srcdir:-.}")
# shellcheck source=tests/kit/shell.sh
. "$srcdir/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$srcdir/tests/kit/skip.sh"
topics='t = 1'
supervisor=bin/logsupervisor
refusal='from another release than the running supervisor; restart the service to finish the upgrade'
version=$(logsupervisor --version | awk '{ print $NF }')

# start_installed PROGRAM...: runs the broker from copies of these programs.
start_installed() {
	mkdir bin
	cp "${@/#/$build/}" bin
	start_broker
}

# As a package manager does, this replaces the files and leaves the processes running. Only the last character differs.
install_other_release() {
	sed -i "s/${version//./\\.}/${version%?}x/g" bin/*
	[[ $(bin/logsupervisor --version) == *" ${version%?}x" ]]
}

# find_child NAME
find_child() {
	pgrep -P "$broker" -x "$1"
}

post_record() {
	curl -s --noproxy '*' -m 120 -o /dev/null -w '%{http_code}' -d "$1" \
	    "$(sed -n 's/^gateway: address=//p' broker.err)/topics/t/0"
}

the_old_worker_serves_until_the_restart() {
	local workers
	start_installed logsupervisor logworker
	workers=$(find_child logworker)
	install_other_release
	has_status 3 logbroker status --check >check.err 2>&1
	grep -q 'restart the service' check.err
	has_status 3 logbroker restart-worker 0 2>tool.err
	grep -qF "$refusal" tool.err
	grep -qF "$refusal; the old process keeps serving" broker.err
	echo a | logbroker produce t
	xargs kill -0 <<<"$workers"
	stop_broker
	start_broker
	[ "$(logbroker consume t)" = a ]
	logbroker status --check >/dev/null
	stop_broker
}

the_check_passes_while_the_installed_release_is_the_running_one() {
	start_installed logsupervisor logworker
	cp -r bin same
	install same/* bin
	logbroker status | grep 'runs an old program' >/dev/null
	logbroker status --check >/dev/null
	install_other_release
	has_status 3 logbroker status --check >/dev/null 2>&1
	install same/* bin
	logbroker status --check >/dev/null
	logbroker restart-worker 0 >/dev/null
	rm bin/*
	has_status 3 logbroker status --check >/dev/null 2>&1
	stop_broker
}

the_old_gateway_serves_and_reloads_but_is_not_replaced() {
	local gateway broker_keys=$'[gateway]\nlisten = 127.0.0.1:0'
	start_installed logsupervisor logworker loggateway
	[ "$(post_record a)" = 204 ]
	gateway=$(find_child loggateway)
	install_other_release
	sed -i '/^\[gateway\]/a allow_origin = *' broker.ini
	logbroker reload | grep 'allow_origin.*(applied)' >/dev/null
	[ "$(post_record b)" = 204 ]
	kill "$gateway"
	await grep -qF "$refusal" broker.err
	await grep -q 'the gateway ended with status 1' broker.err
	echo c | logbroker produce t
	stop_broker
	start_broker
	[ "$(post_record d)" = 204 ]
	[ "$(logbroker consume t | xargs)" = 'a b c d' ]
	stop_broker
}

check the_old_worker_serves_until_the_restart
check the_check_passes_while_the_installed_release_is_the_running_one
if [ -x "$build/loggateway" ] && command -v curl >/dev/null; then
	check the_old_gateway_serves_and_reloads_but_is_not_replaced
else
	skip 'no loggateway or no curl' the_old_gateway_serves_and_reloads_but_is_not_replaced
fi
finish
