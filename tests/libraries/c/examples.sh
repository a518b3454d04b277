#!/bin/bash
# The example programs as the first process of a container. test_examples.c has their other tests.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"

# sigterm_ends_the_first_process EXAMPLE [ARGUMENT]
sigterm_ends_the_first_process() {
	start_broker
	echo stored | logbroker produce t
	mkfifo input
	exec 3<>input
	echo sent >&3
	unshare -rpf --kill-child "$build/client/examples/$1" "$address" t "${@:2}" <input >output &
	await has_begun "$1"
	terminate_first_process $!
	stop_broker
}

has_begun() {
	if [ "$1" = follow ]; then
		[ -s output ]
	else
		[[ $(logbroker consume t) == *sent* ]]
	fi
}

if unshare -rpf true; then
	check sigterm_ends_the_first_process follow .
	check sigterm_ends_the_first_process produce
	finish
else
	skip "no PID namespaces" sigterm_ends_the_first_process
fi
