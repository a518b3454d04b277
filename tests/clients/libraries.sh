#!/bin/bash
# The Durable Streams clients from PyPI and npm, with their default settings.
set -u
# shellcheck source=tests/clients/common.sh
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

install_once python "$here/requirements.txt"
check client_appends_and_reads python3 "$here/library.py"
need_npm library.js
check client_appends_and_reads node "$tools/npm/library.js"
finish
