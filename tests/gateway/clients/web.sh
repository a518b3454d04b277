#!/bin/bash
# Ordinary web clients with their default settings.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"

# with_browser FUNCTION [ARGUMENT...]
with_browser() {
	start_browser
	start_gateway
	"$@"
	stop_browser
	stop_broker
}

a_tab_shows_utf8() {
	echo Grüße | logbroker produce events
	echo "location = 'http://$gateway/topics/events/records';" | run_in_page
	await slowly has_lines 1 chromium.out
	echo Grüße | cmp - chromium.out
}

# the_polyfill_resumes_after_a_kill ROUTE
the_polyfill_resumes_after_a_kill() {
	cat "$tools/npm/node_modules/event-source-polyfill/src/eventsource.js" - <<-END | run_in_page
	new EventSourcePolyfill("http://$gateway/topics/events/$1?live=sse")
	    .addEventListener("data", event => console.log(event.data));
	END
	seq 100 | logbroker produce events
	await slowly has_lines 100 chromium.out
	kill_gateway
	seq 101 200 | logbroker produce events
	await slowly has_lines 200 chromium.out
	seq 200 | cmp - chromium.out
}

requests_decodes_utf8() {
	start_gateway
	echo Grüße | logbroker produce events
	PYTHONPATH=$tools/python timeout 120 python3 - "http://$gateway/topics/events/"{0,records,'records?live=sse'} <<-'END'
	import sys, requests
	for url in sys.argv[1:]:
	    lines = requests.get(url, stream=True).iter_lines(decode_unicode=True)
	    assert next(line for line in lines if "Gr" in line).endswith("Grüße"), url
	END
	stop_broker
}

# If a cut looked like the end, the npm client would deliver half an event, and then all of it again.
fetch_of_node_notices_a_cut_stream() {
	local reader
	start_gateway
	timeout 120 node -e 'fetch(process.argv[1]).then(answer => (console.log("open"), answer.text()))
	    .then(() => console.log("ended"), () => console.log("cut"))' "http://$gateway/topics/events/records?live=sse" >outcome &
	reader=$!
	await grep -qs open outcome
	kill_gateway
	wait $reader
	[ "$(xargs <outcome)" = 'open cut' ]
	stop_broker
}

check fetch_of_node_notices_a_cut_stream
install_once python "$here/requirements.txt"
check requests_decodes_utf8
need_browser
check with_browser a_tab_shows_utf8
install_once npm "$here/package-lock.json"
check with_browser the_polyfill_resumes_after_a_kill 0
check with_browser the_polyfill_resumes_after_a_kill records
finish
