#!/bin/bash
# Messages of the tool that depend on the broker's state.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

an_unknown_topic_is_reported_with_the_known_ones() {
	local verb
	start
	for verb in produce consume follow topics; do
		has_status 3 logbroker $verb u <<<x >tool.err 2>&1
		has_lines 1 "unknown topic 'u' .*(known: t, t2).*restart" tool.err
	done
}

an_unknown_partition_is_reported_with_the_highest_one() {
	start
	has_status 3 logbroker consume t/1
	said 'highest partition is 0'
}

check an_unknown_topic_is_reported_with_the_known_ones
check an_unknown_partition_is_reported_with_the_highest_one
finish
