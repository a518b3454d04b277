#!/bin/bash
# curl and pandas read a whole topic of eight partitions with one GET. A record begins with its partition's number.
# Other clients only show that they notice a cut answer.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
# shellcheck source=tests/gateway/clients/nginx-recipe.sh
. "$here/nginx-recipe.sh"
partitions=8
worker_count=2
authorization="Basic $(printf ann:secret | base64)"
others=()	# the processes besides the broker

# Each reader takes a URL, writes the file "headers", and takes the body when the file "go" exists.
read_with_curl() {
	curl -fsS -m 300 -u ann:secret -D headers "$@" | { await slowly test -e go; cat; }
}

curl_http_1() {
	read_with_curl --http1.1 "$1"
}

curl_http_2() {
	read_with_curl --http2 "$1"
}

pandas_json() {
	PYTHONPATH=$tools/pandas timeout 300 python3 "$here/dataframe.py" "$1" "$authorization"
}

pandas_lines() {
	pandas_json "$1?framing=jsonl"
}

# fill_topic TOPIC FORMAT: appends 32 MB, which is more than the socket buffers on the way can hold.
fill_topic() {
	local partition
	for partition in {0..7}; do
		seq -f "${2/P/$partition}" 4000 | logbroker produce -p "$partition" "$1"
	done
}

# Appends to all partitions in turn until the file "stop" exists.
keep_writing() {
	local round
	for ((round = 0; ; round++)); do
		[ ! -e stop ] || return 0
		seq -f "$((round % 8)) round $round %g" 10 | logbroker produce -p $((round % 8)) events
		echo $round >>rounds
	done
}

by_partition() {
	sort -s -n -k 1,1 "$@"
}

# begin_reading READER BASE_URL: returns while the answer is still incomplete.
begin_reading() {
	"$1" "$2/topics/events/records" >body 2>reader.err &
	reader=$!
	await slowly grep -qsi '^stream-next-offset:' headers
}

stop_others() {
	local process
	for process in "${others[@]}"; do
		kill "$process"
		wait "$process"
	done
}

# choose_route direct|nginx: sets $base.
choose_route() {
	base=http://$gateway
	[ "$1" = nginx ] || return 0
	make_certificate
	start_proxy
	others+=("$nginx")
	base=$proxy
}

# gets_each_record_up_to_the_position READER ROUTE
gets_each_record_up_to_the_position() {
	local writer position
	choose_own_address
	start_gateway
	choose_route "$2"
	fill_topic events 'P %0998g'
	: >rounds
	keep_writing &
	writer=$!
	await has_lines 8 rounds
	begin_reading "$1" "$base"
	await has_lines $(($(wc -l <rounds) + 9)) rounds
	touch go
	wait "$reader"
	touch stop
	wait $writer
	position=$(tr -d '\r' <headers | sed -n 's/^stream-next-offset: //Ip')
	curl -fsS -m 120 "http://$gateway/topics/events/records?offset=$position&until=now" >rest
	has_lines $((32000 + 80)) body
	has_lines 80 rest
	cmp <(by_partition body rest) <(logbroker consume events | by_partition)
	stop_others
	stop_broker
}

pandas_reads_a_json_topic_as_rows() {
	start_gateway
	fill_topic json '{"payload":"P %098g"}'
	touch go
	pandas_json "http://$gateway/topics/json/records" >body
	cmp <(by_partition body) <(logbroker consume json | cut -d '"' -f 4 | by_partition)
	stop_broker
}

start_supervised() {
	start_gateway
}

# The gateway outlives the broker, as on another machine. It waits for the broker until its request_timeout.
start_alone() {
	start_gateway
	stop_broker
	sed '/^\[broker]/a request_timeout = 5s' broker.ini >alone.ini
	gateway=off start_gateway
	loggateway -f alone.ini -b "$LOGBROKER_ADDR" 2>alone.err &
	others+=($!)
	await grep -qs '^ready:' alone.err
	gateway=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' alone.err)
}

# fails_when_the_broker_is_killed READER ROUTE supervised|alone
fails_when_the_broker_is_killed() {
	choose_own_address
	"start_$3"
	choose_route "$2"
	fill_topic events 'P %0998g'
	begin_reading "$1" "$base"
	[ "$1" != curl_http_2 ] || grep -q '^HTTP/2 200' headers
	kill_broker
	touch go
	if wait "$reader"; then
		echo "$1 succeeded with $(wc -l <body) records"
		return 1
	fi
	grep -qE '^curl: \((18|56|92)\)|IncompleteRead|ConnectionResetError' reader.err
	stop_others
}

# Each copy_with_ function takes a URL, and copies the body to standard output.
copy_with_curl() {
	curl -fsS -m 300 -u ann:secret "$1"
}

copy_with_wget() {
	timeout 300 wget -nv --ca-certificate="${SSL_CERT_FILE:-/dev/null}" --header="Authorization: $authorization" -O - "$1"
}

copy_with_python_lines() {
	timeout 300 python3 - "$1" "$authorization" <<-'END'
	import sys
	from urllib.request import Request, urlopen
	for line in urlopen(Request(sys.argv[1], headers={"Authorization": sys.argv[2]})):
	    sys.stdout.buffer.write(line)
	END
}

copy_with_node() {
	timeout 300 node --input-type=module - "$1" "$authorization" <<-'END'
	const answer = await fetch(process.argv[2], { headers: { Authorization: process.argv[3] } });
	for await (const part of answer.body) await new Promise((done) => process.stdout.write(part, done));
	END
}

copy_with_go() {
	cat >copy.go <<-'END'
	package main
	import ("io"; "log"; "net/http"; "os")
	func main() {
		answer, err := http.Get(os.Args[1])
		if err == nil { _, err = io.Copy(os.Stdout, answer.Body) }
		if err != nil { log.Fatal(err) }
	}
	END
	timeout 300 go run copy.go "${1/:\/\//://ann:secret@}"
}

# The gateway cuts the answer after a whole chunk. The topic is full again, so a client that resumes would get another answer.
replace_records() {
	logbroker trim events --all --apply >/dev/null
	fill_topic events 'P %0998g'
}

# notices_a_cut CLIENT ROUTE CAUSE ERROR
notices_a_cut() {
	choose_own_address
	start_gateway
	choose_route "$2"
	fill_topic events 'P %0998g'
	"copy_with_$1" "$base/topics/events/records" 2>reader.err | { head -c 1 >begun; await test -e go; cat >body; } &
	reader=$!
	await slowly test -s begun
	"$3"
	touch go
	if wait "$reader"; then
		echo "$1 succeeded with $(wc -l <body) records"
		return 1
	fi
	grep -qE "$4" reader.err
	stop_others
	stop_broker
}

install_once debian "$here/debian.list"
install_once pandas "$here/pandas.txt"
check pandas_reads_a_json_topic_as_rows
for way in 'curl_http_1 direct' 'pandas_lines direct' 'curl_http_1 nginx' 'curl_http_2 nginx' 'pandas_lines nginx'; do
	read -r client route <<<"$way"
	check gets_each_record_up_to_the_position "$client" "$route"
	check fails_when_the_broker_is_killed "$client" "$route" supervised
	check fails_when_the_broker_is_killed "$client" "$route" alone
done
for cause in replace_records kill_gateway; do
	check notices_a_cut python_lines direct $cause 'IncompleteRead|ConnectionResetError'
	check notices_a_cut wget direct $cause 'ERROR 400'
done
check notices_a_cut wget nginx replace_records 'ERROR 400'
for route in direct nginx; do
	check notices_a_cut curl $route replace_records '^curl: \((18|56|92)\)'
	check notices_a_cut node $route replace_records terminated
	check notices_a_cut go $route replace_records 'unexpected EOF|stream error'
done
finish
