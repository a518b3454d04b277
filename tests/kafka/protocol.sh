#!/bin/bash
# Runs the broker's black-box tests of protocol.list against `logbroker-kafka serve`. Start it in the build directory,
# after `make kafka-protocol-programs`.
#
#   protocol.sh            the rows "mock", each on its own mock cluster
#   protocol.sh SERVERS    the rows "mock" and "real" on a Kafka node for tests; this deletes topics
#
# PROTOCOL_TESTS=REGEX selects other rows.
here=$(realpath "$(dirname "$0")")
# shellcheck source=tests/kafka/mock.sh
. "$here/mock.sh"
export LOGBROKER_BUILD=$build LOGBROKER_TEST_SERVE=$here/protocol_serve.sh PROTOCOL_SERVERS=${1:-} srcdir=$here/../..

# run_test PROGRAM TEST: also fails if the program has no such test. Only `finish` prints sums.
run_test() {
	local output
	if output=$(LOGBROKER_TEST_ONLY=$2 CK_VERBOSITY=normal "$build/tests/$1" 2>&1) &&
	    [[ $output == *'100%: Checks: '[1-9]* ]]; then
		sed -n '/^SKIPPED /p' <<<"$output"
	else
		grep -v '%: Checks: ' <<<"$output"
		return 1
	fi
}

each_test_of_the_protocol_has_a_row() {
	diff <(sed -n 's/^START_TEST(\(.*\))$/\1/p' "$here"/../blackbox/protocol/test_{protocol,conformance,closing}.c | sort) \
	    <(awk '$1 != "#" && $2 ~ /test_(protocol|conformance|closing)$/ { print $3 }' "$here/protocol.list" | sort)
}

check each_test_of_the_protocol_has_a_row
while read -r _ program name _; do
	check run_test "$program" "$name" </dev/null
done < <(grep -E "${PROTOCOL_TESTS:-^(mock${1:+|real}) }" "$here/protocol.list")
finish
