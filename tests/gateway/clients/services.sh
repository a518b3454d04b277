#!/bin/bash
# The web views, consumer services and producers of logbroker-tutorial(7) and logbroker-libraries(3), as printed apart
# from addresses and topics.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
tutorial=logbroker-tutorial.7
libraries=logbroker-libraries.3
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$top/client/python:$tools/python

# print_display PAGE TEXT: prints the page's example that contains TEXT, adapted to $gateway and the topic "events".
print_display() {
	PYTHONPATH=$top/tests python3 -c 'import sys; from kit import manual
print(manual.Display(*sys.argv[1:]).text(), end="")' "$@" |
	    sed -E "s,//[a-z0-9.]+:9[01]94/topics/[a-z]+,//$gateway/topics/events,; s,/var/lib/,,; s/Path.home\(\)/Path()/"
}

# install_library LANGUAGE TEXT: runs the line of its README that contains TEXT, with the folders of the source tree.
install_library() {
	local line
	line=$(grep -m 1 -F "$2" "$top/client/$1/README.md")
	sh -ec "${line//\/usr\/share\/logbroker/\'$top/client\'}" >installed
}

# prepare LANGUAGE PAGE TEXT: starts a broker, and sets the command $program.
prepare() {
	choose_own_address
	start_gateway
	case $1 in
	python)
		print_display "$2" "$3" >program.py
		program=(python3 program.py)
		;;
	node)
		echo '{}' >package.json
		export npm_config_offline=true npm_config_loglevel=error
		install_library node 'npm pack'
		npm ci >installed
		print_display "$2" "$3" >program.mjs
		program=(node program.mjs)
		;;
	go)
		printf 'module example.com/shop\ngo 1.27\n' >go.mod
		install_library go 'mkdir -p internal'
		print_display "$2" "$3" >program.go
		go build -trimpath -o program program.go
		program=(./program)
		;;
	esac
}

# expect_answer STATUS: the tutorial's request must get this status.
expect_answer() {
	local command
	command=$(print_display $tutorial 'curl --retry' | sed -n "s/127.0.0.1/$host/; s/^\\$ //p")
	[ "$(sh -c "$command --retry 0 --no-fail -sS -m 60 -o answer -w '%{http_code}'")" = "$1" ]
}

the_view_says_whether_the_order_is_stored() {
	local site frozen
	prepare python $tutorial Flask
	mv program.py shop.py
	FLASK_RUN_HOST=$host python3 -m flask --app shop run >flask.out 2>flask.err &
	site=$!
	await grep -qs 'Running on' flask.err
	expect_answer 201
	[ "$(<answer)" = stored ]
	stop_broker
	expect_answer 503
	start_gateway
	expect_answer 201
	[ "$(logbroker consume events | grep -c '7.*3')" = 2 ]
	frozen=$(pgrep -P "$broker" -x loggateway)
	kill -STOP "$broker" "$frozen"	# A running supervisor would replace the gateway after 10 seconds.
	expect_answer 504
	kill -CONT "$frozen" "$broker"
	kill $site
	stop_broker
}

# The pipe holds only some of the records, so the first signal finds the service busy. The second finds it idle.
the_service_stops_after_its_record_and_repeats_nothing() {
	local service line
	prepare "$@"
	seq -f '{"id":"record-%01000g"}' 1200 | logbroker produce events
	mkfifo output
	"${program[@]}" >output 2>program.err &
	service=$!
	{ read -r line; kill $service; echo "$line"; cat; } <output >first
	wait $service
	echo '{"id":"record-last"}' | logbroker produce events
	"${program[@]}" >second 2>program.err &
	service=$!
	await grep -qs record-last second
	kill $service
	wait $service
	grep -oh 'record-[0-9a-z]*' first second | cmp - <(logbroker consume events | cut -d '"' -f 4)
	stop_broker
}

# The program is paused while the broker starts, so its records are still queued when the second signal comes.
# timeout(1) also sends two.
the_producer_delivers_its_queue_after_sigterm() {
	local producer
	prepare "$@"
	stop_broker
	"${program[@]}" 2>program.err &
	producer=$!
	await grep -qs retrying program.err
	kill -TERM $producer
	await grep -qx 'ShdPnd:\s*0*' /proc/$producer/status
	kill -STOP $producer
	start_gateway
	kill -TERM $producer
	kill -CONT $producer
	wait $producer
	logbroker consume events >stored
	has_lines 1 stored
	seq -f 'tick %g' 0 $(($(wc -l <stored) - 1)) | cmp - stored
	stop_broker
}

# The Markdown pages are made from the manual, so they have its programs.
the_go_programs_are_as_gofmt_prints_them() {
	awk '/^```/ { file = $0 == "```go" ? ++count ".go" : ""; next } file { print >file }' \
	    "$top"/README.md "$top"/client/*/README.md "$top"/man/markdown/*.md
	gofmt -d ./*.go 2>&1 | diff /dev/null -
}

install_once python "$here/requirements.txt"
check the_go_programs_are_as_gofmt_prints_them
check the_view_says_whether_the_order_is_stored
check the_service_stops_after_its_record_and_repeats_nothing python $tutorial 'def send_mail'
check the_service_stops_after_its_record_and_repeats_nothing python $libraries asyncio
check the_service_stops_after_its_record_and_repeats_nothing node $libraries console.log
check the_service_stops_after_its_record_and_repeats_nothing go $libraries NewConsumer
check the_producer_delivers_its_queue_after_sigterm python $libraries 'as producer'
check the_producer_delivers_its_queue_after_sigterm node $libraries stopping
check the_producer_delivers_its_queue_after_sigterm go $libraries NewProducer
finish
