# shellcheck shell=sh
# Sourced by shell tests: the counterpart of unit_skip().

# shellcheck disable=SC2034 # the tests use it
without_kafka='built without logbroker-kafka, which needs librdkafka 2.0.2 or later'

# skip REASON NAME...: counts checks that cannot run here.
skip() {
	reason=$1
	shift
	for name; do
		checks=$((checks + 1))
		echo "SKIPPED $name: $reason"
	done
}
