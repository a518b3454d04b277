#!/bin/bash
# kit/broker.c runs this in place of logsupervisor, in the directory of broker.ini. The first start there gets empty topics;
# a restart keeps them. protocol.sh sets the environment.
set -eo pipefail

list_topics() {
	sed -n '/^\[topics\]/,/^\[/ s/=//p' broker.ini
}

# The subshell lets the cluster outlive serve. Check ends it with the test's process group.
prepare_mock() (
	# shellcheck source=tests/kafka/mock.sh
	. "${0%/*}/mock.sh"
	start_mock 1
	list_topics | while read -r name partitions; do
		mock_topic "$name" "$partitions" max.message.bytes=16777216
	done
)

prepare_real() {
	list_topics | xargs "$LOGBROKER_BUILD/tests/kafka/protocol_topics" "$PROTOCOL_SERVERS"
	echo "bootstrap.servers=$PROTOCOL_SERVERS" >kafka.conf
}

if [ -n "$PROTOCOL_SERVERS" ]; then
	[ -e kafka.conf ] || prepare_real
	exec "$LOGBROKER_BUILD/logbroker-kafka" serve -F kafka.conf --no-old-data "$@"
fi
[ -e kafka.conf ] || prepare_mock
# The mock does not end a waiting fetch when records arrive.
MOCK_TOPICS=$PWD/mock.topics exec "$LOGBROKER_BUILD/tests/kafka/logbroker-kafka" serve -F kafka.conf --no-old-data \
    -X fetch.wait.max.ms=5 "$@"
