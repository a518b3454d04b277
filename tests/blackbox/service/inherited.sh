#!/bin/bash
# The programs keep no descriptor that they inherit, and no low soft limit on descriptors.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

run_supervisor_with_descriptor_3() {
	exec logsupervisor "$@" 3>inherited
}

# The last descriptor is above the limit, where a loop up to the limit would miss it.
the_supervisor_closes_inherited_descriptors() {
	local fd
	for fd in {20..200} 900; do
		eval "exec $fd>inherited"
	done
	ulimit -n 800
	supervisor=run_supervisor_with_descriptor_3 start_broker
	find "/proc/$broker/fd" -mindepth 1 ! -name '[012]' -printf '%l\n' >open 2>/dev/null || :
	grep -q /data/lock open
	sed -n /inherited/p open | diff /dev/null -
	stop_broker
}

has_hard_limit() {
	[ "$(prlimit --pid "$1" --nofile --noheadings --raw --output SOFT)" = "$(ulimit -H -n)" ]
}

the_broker_and_a_follower_raise_a_low_soft_limit() {
	ulimit -S -n 200
	start_broker
	has_hard_limit "$broker"
	logbroker follow t >out 2>follow.err &
	await has_hard_limit $!
	kill $!
	stop_broker
}

check the_supervisor_closes_inherited_descriptors
check the_broker_and_a_follower_raise_a_low_soft_limit
finish
