#!/bin/bash
# The protocol's black-box tests against serve. They delete topics, so they get a node of their own.
#
# shellcheck source=tests/kafka/real/kit.sh
. "$(dirname "$0")/kit.sh"

srcdir=$(realpath "$(dirname "$0")/../../..")
cd "$build" && make -s -j"$(nproc)" kafka-protocol-programs || exit
kafka_prefer_fast_start
kafka_start "$scratch/kafka" 1 auto.create.topics.enable=false log.segment.delete.delay.ms=0 || exit
env -u LOGBROKER_CONTROL srcdir="$srcdir" bash "$srcdir/tests/kafka/protocol.sh" "$kafka_servers"
