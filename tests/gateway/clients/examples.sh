#!/bin/bash
# The examples of loggateway(8) as printed, apart from the port: curl, Python's standard library and Chromium.
# tests/manual/examples/rows_gateway.py puts the complete programs through mishaps.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"

# run_command N: runs the n-th curl command. It replaces the calling shell, so that a job's ID is that of curl.
run_command() {
	eval "exec $(print_example @app.log | sed -n "$1s/^\$ //p")"
}

curl_appends_reads_and_follows() {
	start_gateway
	printf 'one\n\n é & two=%%20\n' >app.log
	(run_command 1) 2>curl.err | cmp - /dev/null
	logbroker consume events | cmp - app.log
	(run_command 2) 2>curl.err | cmp - app.log
	run_command 3 >events 2>curl.err &
	await grep -qs '^event: control' events
	echo three | logbroker produce events
	await grep -q '"streamNextOffset":"0\{19\}4' events
	[ "$(grep '^data: [^{]' events)" = "$(printf 'data: %s\n' one ' é & two=%20' three)" ]
	kill $!
	stop_broker
}

curl_finds_offsets_and_reads_from_them() {
	partitions=2 start_gateway
	seq 0 17 | logbroker produce events/0
	seq 0 251 | logbroker produce events/1
	[ "$(print_example offset=0:17 | sed 's/^\$ //' | sh 2>curl.err | xargs)" = '17 250 251' ]
	[ "$(print_example since=1h | sed -n 's/^\$ //p' | sh 2>curl.err)" = 0:0,1:0 ]
	stop_broker
}

# The page folds the JSON, and the cursor depends on the time.
unfold() {
	sed 's/"streamCursor":"[0-9]*"/CURSOR/' | tr -d ' \n'
}

has_printed_as_shown() {
	[ "$(unfold <"$2")" = "$(print_example "$1" | sed 1d | unfold)" ]
}

the_description_and_the_events_are_as_shown() {
	partitions=2 start_gateway
	echo hello | logbroker produce events/0
	print_example '"watermark"' | sed -n 's/^\$ //p' | sh >description 2>curl.err
	has_printed_as_shown '"watermark"' description
	print_example streamCursor | sed -n 's/^\$ /exec /p' | sh >events 2>curl.err &
	await grep -qs upToDate events
	stop_broker
	wait $!
	has_printed_as_shown streamCursor <(sed '/upToDate/ { n; q; }' events)
}

# Prints how buy.py ended. Its first append waits until the file "go" exists.
buy_after_go() {
	python3 - "$1" <<-'END' 2>&1 && echo bought
	import os, runpy, sys, time, urllib.request
	plain = urllib.request.urlopen
	def held(url, body, **options):
	    if body:
	        open(f"waiting-{sys.argv[1]}", "w").close()
	        while not os.path.exists("go"):
	            time.sleep(0.02)
	    return plain(url, body, **options)
	urllib.request.urlopen = held
	runpy.run_path("buy.py")
	END
}

# All three buyers read the same stock of two, so two of them must get 409 and read again.
python_sells_each_item_once() {
	local buyer buyers=()
	start_gateway
	sed "s,:9094/topics/stock/,:${gateway##*:}/topics/events/," "$top/client/examples/stock.py" >buy.py
	echo 2 | logbroker produce events
	for buyer in 1 2 3; do
		buy_after_go $buyer >"buyer-$buyer" &
		buyers+=($!)
		await test -e "waiting-$buyer"
	done
	touch go
	wait "${buyers[@]}" || :
	[ "$(grep -hv '^retrying: HTTP Error 409' buyer-? | sort | xargs)" = 'bought bought none left' ]
	[ "$(logbroker consume events | cut -d ' ' -f 1 | xargs)" = '2 1 0' ]
	stop_broker
}

# open_page BROWSER [SED_SCRIPT]: the page's records go to the file "shown", and its states to page.err.
open_page() {
	print_example '<script' | sed "s|//localhost:|//$host:|; ${2:-}" >index.html
	timeout 120 "$top/tests/manual/examples/browser.py" "$1" index.html >shown 2>page.err &
	page=$!
}

close_page() {
	kill "$page"
	wait "$page"
}

# the_page_stops_at BROWSER SED_SCRIPT LOG_KEYS MESSAGE
the_page_stops_at() {
	local status=0
	choose_own_address
	origin='*' log_keys=$3 start_gateway
	open_page "$1" "$2"
	wait "$page" || status=$?
	[ $status = 1 ]
	grep -q "^Stopped: .*$4" page.err
	stop_broker
}

# The page cannot read this 403, so it retries. It also needs its position before the first record, which comes in an outage.
the_page_names_allow_origin_and_misses_no_first_record() {
	choose_own_address
	start_gateway
	echo old | logbroker produce events
	open_page "$1"
	await slowly grep -qs '^Retrying.*allow_origin' page.err
	stop_broker
	origin='*' start_gateway
	await slowly grep -qx Following page.err
	stop_broker
	(gateway=off start_gateway && echo first | logbroker produce events && stop_broker)
	origin='*' start_gateway
	await slowly has_lines 1 shown
	close_page
	[ "$(<shown)" = first ]
	stop_broker
}

has_records() {
	[ "$(logbroker consume json | grep -c '"a"')" -ge "$1" ]
}

a_page_stores_json_by_fetch_and_by_beacon() {
	start_browser
	start_gateway
	{
		echo "const url = 'http://$gateway/topics/json';"
		echo 'fetch(url, {method: "POST", body: JSON.stringify([{a: 1}, {a: 2}])});'
		echo 'navigator.sendBeacon(url, new Blob([JSON.stringify({a: 3})], {type: "application/json"}));'
	} | run_in_page
	await slowly has_records 3
	stop_browser
	logbroker consume json | sort | cmp - <(printf '{"a":%d}\n' 1 2 3)
	stop_broker
}

check curl_appends_reads_and_follows
check curl_finds_offsets_and_reads_from_them
check the_description_and_the_events_are_as_shown
check python_sells_each_item_once
need_browser
check the_page_stops_at chromium s,/events/,/evnets/, '' evnets
check the_page_stops_at chromium '' 'allow_read = 127.0.0.2' allow_read
check the_page_names_allow_origin_and_misses_no_first_record chromium
check a_page_stores_json_by_fetch_and_by_beacon
finish
