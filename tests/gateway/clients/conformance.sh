#!/bin/bash
# The server conformance tests of the Durable Streams protocol. conformance.list says which do not apply.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"

# conformance.test.js decides which tests overlap.
applicable_conformance_tests_pass() {
	partitions=400 origin=https://example.com start_gateway
	GATEWAY=$gateway NO_COLOR=1 timeout 300 env -C "$tools/npm" node_modules/.bin/vitest run --pool=threads --no-cache \
	    --reporter=dot --disable-console-intercept --testTimeout=60000 --hookTimeout=300000 --sequence.concurrent \
	    --maxConcurrency=1000 conformance.test.js
	stop_broker
}

need_npm conformance.test.js conformance.list proxy.js
check applicable_conformance_tests_pass
finish
