# shellcheck shell=bash
# Sends numbered records to the Compose file's broker, and compares the topic and the consumer's output with them.
#
#   $work/ledger     "RECORD MILLISECONDS" for each acknowledged record that the topic must have
#   $work/printed/   the output of each container that the consumer has had
: "${work:?}"
gateway=127.0.0.1:9094

clear_ledger() {
	rm -rf "$work/printed"
	mkdir "$work/printed"
	: >"$work/ledger"
}

# send COUNT [PAUSE]
send() {
	local record
	for _ in $(seq "$1"); do
		record=r${EPOCHREALTIME/./}
		curl -fsS -o /dev/null -d "$record" $gateway/topics/events || return
		echo "$record $(date +%s%3N)" >>"$work/ledger"
		sleep "${2:-0}"
	done
}

# Starts a producer that never pauses, also while the broker is down.
start_producer() {
	local record
	touch "$work/producing"
	for _ in {1..100000}; do
		[ -e "$work/producing" ] || break
		record=r${EPOCHREALTIME/./}
		! curl -fs -m 2 -o /dev/null -d "$record" $gateway/topics/events || echo "$record $(date +%s%3N)" >>"$work/ledger"
	done &
	producer=$!
	await_more_records
}

has_sent() {
	[ "$(wc -l <"$work/ledger")" -ge "$1" ]
}

await_more_records() {
	await has_sent $(($(wc -l <"$work/ledger") + 50))
}

# The topic must have each acknowledged record. It may also have one whose answer was cut off, so the ledger adopts those.
stop_producer() {
	local lost
	await_more_records
	rm "$work/producing"
	wait "$producer"
	read_topic >"$work/topic"
	lost=$(cut -d' ' -f1 "$work/ledger" | grep -cvxFf "$work/topic") || true
	echo "$lost of $(wc -l <"$work/ledger") acknowledged records are lost"
	[ "$lost" = 0 ]
	sed 's/$/ 0/' "$work/topic" >"$work/ledger"
}

# Prints the running producer's longest time without an acknowledgement.
print_outage() {
	awk 'last && $2 - last > most { most = $2 - last } { last = $2 } END { printf "%.1f s", most / 1000 }' "$work/ledger"
}

read_topic() {
	curl -fsS "$gateway/topics/events/records?until=now"
}

# Call this before the consumer's container is removed.
save_output() {
	local id
	for id in $(engine ps -aq --filter name=logbroker-consumer-1); do
		engine logs "$id" >"$work/printed/$id" 2>/dev/null
	done
}

locate_consumer_log() {
	if [ "$ENGINE" = docker ]; then inspect consumer '{{.LogPath}}'; else inspect consumer '{{.HostConfig.LogConfig.Path}}'; fi
}

# keep_output COMMAND...: the command removes the consumer's container while that still prints.
keep_output() {
	local id
	id=$(engine ps -aq --filter name=logbroker-consumer-1)
	{
		"$@"
		grep -oE 'r[0-9]{16}|hello' <&4 >"$work/printed/$id"
	} 4<"$(locate_consumer_log)"
}

list_printed() {
	save_output
	find "$work/printed" -type f -exec cat {} +
}

count_repeats() {
	list_printed | awk 'seen[$0]++' | wc -l
}

consumer_has_all() {
	[ -z "$(comm -23 <(cut -d' ' -f1 "$work/ledger" | sort) <(list_printed | sort -u))" ]
}

# New records arrive, the topic equals the ledger, and the consumer has skipped nothing.
ledger_holds() {
	await curl -fs -o /dev/null $gateway/topics/events/offsets
	send 5
	diff <(cut -d' ' -f1 "$work/ledger") <(read_topic)
	await consumer_has_all
}

# write_off KILLED_MS: removes the lost records from the ledger. They must be its last ones, and at most 15 s older than the kill.
write_off() {
	local kept lost_ms
	kept=$(read_topic | wc -l)
	lost_ms=$(awk -v kept="$kept" -v killed="$1" 'NR == kept + 1 { lost = killed - $2 } END { print lost + 0 }' "$work/ledger")
	echo "| a kill and the loss of all volumes cost $lost_ms ms of records"
	[ "$lost_ms" -le 15000 ]
	sed -i "$((kept + 1)),\$d" "$work/ledger"
}
