# shellcheck shell=bash
# Five followers of the topic "events": both Durable Streams clients with long polls and with events, and Chromium's EventSource.
# Each prints to NAME.out. A record begins with its partition's number. The file "expected" has the records that they must get.
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
followers=(python-long-poll python-sse npm-long-poll npm-sse chromium)
partitions=8
worker_count=2

need_followers() {
	install_once python "$here/requirements.txt"
	need_npm follower.js
	need_browser
}

# start_followers BASE_URL [AUTHORIZATION]: needs start_browser first.
start_followers() {
	local url=$1/topics/events/records live
	libraries=()
	for live in long-poll sse; do
		PYTHONPATH=$tools/python python3 "$here/follower.py" "$url" $live "${@:2}" >python-$live.out 2>python-$live.err &
		libraries+=($!)
		node "$tools/npm/follower.js" "$url" $live "${@:2}" >npm-$live.out 2>npm-$live.err &
		libraries+=($!)
	done
	run_in_page <<-END
	const source = new EventSource("$url?live=sse", { withCredentials: $# > 1 });
	source.addEventListener("data", event => console.log(event.data));
	source.onerror = () => source.readyState === EventSource.CLOSED && console.log("refused\n");
	END
}

stop_followers() {
	kill "${libraries[@]}" 2>/dev/null || :
	stop_browser
}

# append_records LABEL COUNT [PARTITION...]: appends COUNT records of 100 bytes to each partition, by default to all.
append_records() {
	local partition
	# shellcheck disable=SC2046 # one word for each partition
	[ $# -gt 2 ] || set -- "$@" $(seq 0 $((partitions - 1)))
	for partition in "${@:3}"; do
		seq -f "$partition $1 %0$((97 - ${#1}))g" "$2" | tee -a expected | logbroker produce -p "$partition" events
	done
}

is_refused() {
	[ "$(tail -n 1 "$1.out")" = refused ]
}

has_finished() {
	has_lines "$(wc -l <expected)" "$1.out" || is_refused "$1"
}

# has_records FOLLOWER FILE: the follower has each record of the file once, in its partition's order, and nothing else.
has_records() {
	cmp <(sort -s -n -k 1,1 "$1.out") <(sort -s -n -k 1,1 "$2") && return
	echo "$1 has $(wc -l <"$1.out") lines instead of $(wc -l <"$2"); its last is: $(tail -n 1 "$1.out")"
	return 1
}

expect_each_record_once() {
	local follower
	for follower in "${followers[@]}"; do
		await slowly has_finished "$follower" || :
		has_records "$follower" expected
	done
}
