#!/bin/bash
# curl sends 100,000 records with keys while the broker is restarted, a worker is replaced and a worker is killed.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
partitions=8
worker_count=2

# Writes 200 batches of "KEY:KEY NUMBER". Each also gets a copy as pairs.
write_batches() {
	seq 100000 | awk '{ key = "user" ($1 * 7919 % 1009); print key ":" key " " $1 }' >input
	split -d -a 3 -l 500 input batch.
	python3 - batch.* <<-'END'
	import struct, sys
	for name in sys.argv[1:]:
	    fields = (field for line in open(name, "rb") for field in line.rstrip().split(b":"))
	    open(name + ".pairs", "wb").write(b"".join(struct.pack(">I", len(field)) + field for field in fields))
	END
}

# send_batches PARAMETER SUFFIX: repeats each batch until it is stored. Now and then it waits for disturb_at.
send_batches() {
	local batch
	for batch in batch.???; do
		await curl -fs -m 120 --data-binary "@$batch$2" "http://$gateway/topics/events?$1"
		echo "$batch" >>sent
		[[ $batch != batch.?[49]0 ]] || await test -e "go-${batch#batch.}"
	done
}

# disturb_at BATCH COMMAND...: runs the command while the batches after BATCH are sent.
disturb_at() {
	await grep -qs "$1" sent
	touch "go-$1"
	"${@:2}"
}

restart_broker() {
	stop_broker
	start_gateway
}

kill_worker() {
	kill -KILL "$(pgrep -P "$broker" -x logworker | head -n 1)"
}

# The tool sends the same input to the topic "binary". A retry may add copies, but the first copies must be the tool's log.
no_record_is_lost_and_each_key_keeps_its_order() {
	local sender partition
	choose_own_address
	start_gateway
	write_batches
	send_batches "$@" &
	sender=$!
	disturb_at 040 restart_broker
	disturb_at 090 logbroker restart-worker --all >/dev/null
	disturb_at 140 kill_worker
	disturb_at 190 true
	wait $sender
	logbroker produce --key-delim : binary input
	for ((partition = 0; partition < partitions; partition++)); do
		logbroker consume "events/$partition" | awk '!seen[$0]++' | cmp - <(logbroker consume "binary/$partition")
	done
	[ "$(logbroker consume binary | wc -l)" = 100000 ]
	echo probe | logbroker produce -k user7 events
	[ "$(logbroker consume --framing jsonl events | grep -E '"(probe|user7 )' |
	    grep -o '"partition":[0-9]*' | sort -u | wc -l)" = 1 ]
	stop_broker
}

the_example_of_the_manual_stores_its_lines() {
	start_gateway
	print_example key_delim= | sed 's/^\$ //' | sh 2>curl.err
	[ "$(logbroker consume events | sort | xargs)" = 'login login logout' ]
	stop_broker
}

check no_record_is_lost_and_each_key_keeps_its_order key_delim=: ''
check no_record_is_lost_and_each_key_keeps_its_order framing=pairs .pairs
check the_example_of_the_manual_stores_its_lines
finish
