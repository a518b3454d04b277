#!/bin/bash
# run.sh [PART...]: tests logbroker-kafka and from_kafka.py against Apache Kafka on this machine.
# Needs JDK 25, Maven, kcat, jq, curl, openssl and nftables.
# Some parts also need Python, pip, psycopg, confluent-kafka, Go and Node.js.
# Each part is a script in this folder. Lines that begin with "kafka: " hold figures.
#
#   LOGBROKER_BUILD         the build directory (default: the current one)
#   LOGBROKER_TEST_KAFKA    the address of a disposable node; mirror, move, serve, times, shared and the speeds then start none
#   LOGBROKER_TEST_NGINX    the nginx for balancer and machines (default: Debian's); try one of 1.29.7 or later too
set -u

parts=(mirror move serve times security protocol counter outbox kills interruptions loss failover
    shared frozen silent balancer machines speed shared_speed from_kafka from_hosted from_kafka_speed)
[ $# -gt 0 ] || set -- "${parts[@]}"
for part; do
	if [[ " ${parts[*]} " != *" $part "* ]]; then
		echo "$0: unknown part '$part' (known: ${parts[*]})" >&2
		exit 64
	fi
done

status=0
for part; do
	started=$SECONDS
	"$(dirname "$0")/$part.sh" || status=1
	echo "kafka: part $part took $((SECONDS - started)) s"
done
exit $status
