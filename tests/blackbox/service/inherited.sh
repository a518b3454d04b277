#!/bin/bash
# The supervisor keeps no descriptor that it inherits.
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

check the_supervisor_closes_inherited_descriptors
finish
