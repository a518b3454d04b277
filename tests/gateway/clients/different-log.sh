#!/bin/bash
# Real clients follow a whole topic whose log loses records and then gets others at the same offsets. Each must be refused.
set -u
# shellcheck source=tests/gateway/clients/followers.sh
. "$(dirname "$0")/followers.sh"

# Leaves 100 flushed records in each partition. The broker then flushes only when it stops.
begin_log() {
	choose_own_address
	start_browser
	log_keys=$'visibility = written\nflush_interval = off'
	start_gateway
	append_records old 100
	stop_broker
}

# follow_records_to_lose [PARTITION...]
follow_records_to_lose() {
	start_followers "http://$gateway"
	append_records lost 50 "$@"
	expect_each_record_once
	{ cat expected; echo refused; } >received
}

# reuse_offsets [PARTITION...]: appends on other ports. A follower that saw the short log would be refused for its offset alone.
reuse_offsets() {
	address='' gateway=off start_gateway
	append_records new 80 "$@"
	stop_broker
}

expect_refusals() {
	local follower
	for follower in "${followers[@]}"; do
		await slowly has_finished "$follower" || :
		has_records "$follower" received
	done
	await grep -q 'status of 409' chromium.err
	stop_followers
}

followers_are_refused_after_a_restore() {
	begin_log
	start_gateway
	logbroker backup backup >/dev/null
	follow_records_to_lose
	stop_broker
	rm -r data
	logbroker restore backup data >restore.err 2>&1
	reuse_offsets
	start_gateway
	expect_refusals
	stop_broker
}

# The copy is the disk's state at the cut: the broker has not stopped, and has flushed nothing since. Only one partition loses
# records. The gateway runs alone and survives, as on another machine, so its open streams must notice the loss.
followers_are_refused_after_a_power_cut() {
	local alone
	begin_log
	cp broker.ini alone.ini
	address=$host:0 gateway=off start_gateway
	address=$LOGBROKER_ADDR
	loggateway -f alone.ini -b "$address" 2>alone.err &
	alone=$!
	await grep -qs '^ready:' alone.err
	gateway=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' alone.err)
	cp -a data disk
	follow_records_to_lose 5
	[ "$(logbroker status -o json | grep -o '"unsynced_bytes":[1-9][0-9]*')" = "\"unsynced_bytes\":$((50 * (100 + 8)))" ]
	kill_broker
	rm -r data
	mv disk data
	reuse_offsets 5
	gateway=off start_gateway
	expect_refusals
	kill $alone
	wait $alone
	stop_broker
}

need_followers
check followers_are_refused_after_a_restore
check followers_are_refused_after_a_power_cut
finish
