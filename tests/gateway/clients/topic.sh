#!/bin/bash
# Real clients follow a whole topic through one URL while the broker's processes change.
set -u
# shellcheck source=tests/gateway/clients/followers.sh
. "$(dirname "$0")/followers.sh"

# while_appending LABEL COMMAND...: runs the command when the first of 1.6 MB of new records have reached a follower.
while_appending() {
	local before producer
	before=$(wc -l <expected)
	append_records "$1" 2000 &
	producer=$!
	await has_lines $((before + 1)) npm-sse.out
	"${@:2}"
	wait $producer
	append_records "after-$1" 10
	expect_each_record_once
}

replace_workers() {
	logbroker restart-worker --all >/dev/null
}

followers_get_each_record_once_across_kills_and_restarts() {
	choose_own_address
	start_browser
	# The crash below finds unflushed records, which the page cache keeps.
	log_keys=$'visibility = written\nflush_interval = off'
	start_gateway
	append_records backlog 2000
	start_followers "http://$gateway"
	expect_each_record_once

	while_appending kill kill_gateway
	while_appending replacement replace_workers

	append_records before-restart 2000
	stop_broker
	partitions=9
	start_gateway
	append_records after-restart 10
	expect_each_record_once

	kill_broker
	start_gateway
	append_records after-crash 10
	expect_each_record_once
	stop_followers
	stop_broker
}

need_followers
check followers_get_each_record_once_across_kills_and_restarts
finish
