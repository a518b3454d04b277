#!/bin/bash
# The Durable Streams clients from PyPI and npm, with their default settings.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"

# client_appends_and_reads COMMAND...: the tool must then see the client's records.
client_appends_and_reads() {
	start_gateway
	PYTHONPATH=$tools/python timeout 120 "$@" "http://$gateway"
	logbroker consume events | cmp - <(printf 'é %d\n' {0..7})
	# Python writes JSON in ASCII, with a space after a comma.
	logbroker consume json | sed 's/\\u00e9", /é",/' | cmp - <(printf '["é",%d]\n' {0..7})
	logbroker consume binary | cmp - <(printf '\0\377\r\n%d\n' {0..7})
	stop_broker
}

# CAVEATS in loggateway(8) warns of this. Remove the warning when a new version of the client reports the refusal.
the_idempotent_producer_of_npm_stores_nothing_and_succeeds() {
	start_gateway
	(cd "$tools/npm" && timeout 120 node --input-type=module - "http://$gateway/topics/events/0") <<-'END'
	import { DurableStream, IdempotentProducer } from "@durable-streams/client";
	const producer = new IdempotentProducer(await DurableStream.connect({ url: process.argv[2] }), "producer");
	producer.append("lost\n");
	await producer.flush();
	END
	await grep -q ' 405' broker.err
	logbroker consume events | cmp - /dev/null
	stop_broker
}

install_once python "$here/requirements.txt"
check client_appends_and_reads python3 "$here/library.py"
need_npm library.js
check client_appends_and_reads node "$tools/npm/library.js"
check the_idempotent_producer_of_npm_stores_nothing_and_succeeds
finish
