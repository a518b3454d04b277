#!/bin/bash
# The examples of loggateway(8) as printed, apart from the port: curl, Python's standard library and Chromium.
set -u
# shellcheck source=tests/clients/common.sh
. "$(dirname "$0")/common.sh"

# run_command N: the n-th curl command. It replaces the calling shell, so that a job's ID is that of curl.
run_command() {
	eval "exec $(print_example 'curl --data-binary' | sed -n "$1s/^\$ //p")"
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

python_follows_over_several_answers() {
	start_gateway
	seq -f %0100g 25000 >lines
	logbroker produce events <lines
	print_example urlopen >follow.py
	python3 follow.py >followed 2>python.err &
	await has_lines 25000 followed
	echo last | tee -a lines | logbroker produce events
	await has_lines 25001 followed
	cmp lines followed
	kill $!
	stop_broker
}

# Prints how buy.py ended. Its first append waits until the file "go" exists.
buy_after_go() {
	python3 - "$1" <<-'END' 2>&1 && echo bought
	import os, runpy, sys, time, urllib.request
	plain = urllib.request.urlopen
	def held(url, *body):
	    if body:
	        open(f"waiting-{sys.argv[1]}", "w").close()
	        while not os.path.exists("go"):
	            time.sleep(0.02)
	    return plain(url, *body)
	urllib.request.urlopen = held
	runpy.run_path("buy.py")
	END
}

# All three buyers read the same stock of two, so two of them must get 409 and read again.
python_sells_each_item_once() {
	local buyer buyers=()
	start_gateway
	print_example 'expect=' | sed s,/stock/,/events/, >buy.py
	echo 2 | logbroker produce events
	for buyer in 1 2 3; do
		buy_after_go $buyer >"buyer-$buyer" &
		buyers+=($!)
		await test -e "waiting-$buyer"
	done
	touch go
	wait "${buyers[@]}" || :
	[ "$(sort buyer-? | xargs)" = 'bought bought none left' ]
	[ "$(logbroker consume events | xargs)" = '2 1 0' ]
	stop_broker
}

# Opens the recipe's HTML in place of a script, and logs the text that it adds to its element.
show_page() {
	run_in_page <<-END
	new MutationObserver(changes => changes.filter(change => change.target.id === "log")
	    .forEach(change => console.log(change.addedNodes[0].data))).observe(document, {childList: true, subtree: true});
	</script>$(print_example EventSource)<script>
	END
}

the_page_shows_every_partition() {
	start_browser
	partitions=3 start_gateway
	show_page
	await test -e connected
	seq 30 | logbroker produce events
	await has_lines 30 chromium.out
	stop_browser
	sort -n chromium.out | cmp - <(seq 30)
	stop_broker
}

# The browser waits three seconds before it connects again, and misses records meanwhile.
event_source_gets_each_record_once_across_a_kill() {
	start_browser
	start_gateway
	echo old | logbroker produce events
	show_page
	await test -e connected
	seq 100 | logbroker produce events
	await has_lines 100 chromium.out
	seq 101 20000 | logbroker produce events
	kill_gateway
	seq 20001 20100 | logbroker produce events
	await slowly grep -qx 20100 chromium.out
	echo 20101 | logbroker produce events
	await grep -qx 20101 chromium.out
	stop_browser
	seq 20101 | cmp - chromium.out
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
		print_example 'fetch(url'
		echo 'navigator.sendBeacon(url, new Blob([JSON.stringify({a: 3})], {type: "application/json"}));'
	} | run_in_page
	await slowly has_records 3
	stop_browser
	logbroker consume json | sort | cmp - <(printf '{"a":%d}\n' 1 2 3)
	stop_broker
}

check curl_appends_reads_and_follows
check python_follows_over_several_answers
check python_sells_each_item_once
need_browser
check the_page_shows_every_partition
check event_source_gets_each_record_once_across_a_kill
check a_page_stores_json_by_fetch_and_by_beacon
finish
