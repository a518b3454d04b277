#!/bin/bash
# logbroker produce --expect against a real broker. test_tool_expect.c has the lost answers and brokers that refuse.
# shellcheck disable=SC2317 # check calls the functions
set -u
srcdir=$(realpath "${srcdir:-.}")
# shellcheck source=tests/kit/shell.sh
. "$srcdir/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$srcdir/tests/kit/skip.sh"
topics='t = 2'

# fails STATUS MESSAGE ARGUMENT...: runs produce, which must print nothing on standard output.
fails() {
	local status=0
	logbroker produce "${@:3}" >out 2>tool.err || status=$?
	[ $status = "$1" ]
	grep -qF -- "$2" tool.err
	[ ! -s out ]
}

holds() {
	[ "$(logbroker consume t | xargs)" = "$1" ]
}

only_the_end_is_accepted() {
	start_broker
	echo a >first
	[ "$(echo b | logbroker produce --expect 0 --offsets t/1 first -)" = $'1\t0\n1\t1' ]
	fails 11 'OFFSET_MISMATCH: t/1: nothing was written at offset 1; the end is now 2; after an earlier attempt, check' \
	    --expect 1 --offsets t/1 first
	fails 11 'the end is now 2' --expect 9223372036854775807 t/1 first
	[ "$(logbroker produce --expect=2 -a forced --offsets -o json -p 1 t first)" = '[{"partition":1,"offset":2}]' ]
	holds 'a b a'
	stop_broker
}

every_framing_works() {
	start_broker
	printf 'a\0b\0' | logbroker produce --expect 0 --framing nul t/0
	printf '\0\0\0\1c\0\0\0\1d' | logbroker produce --expect 2 --framing len32 t/0
	echo '[{"payload":"e"},{"payload_base64":"Zg=="}]' | logbroker produce --expect 4 --framing jsonl t/0
	printf g | logbroker produce --expect 6 --framing none t/0
	holds 'a b c d e f g'
	stop_broker
}

contradicting_options_are_refused() {
	local message arguments
	export LOGBROKER_ADDR=unix:absent
	while IFS='|' read -r message arguments; do
		# shellcheck disable=SC2086 # several arguments
		fails 2 "$message" $arguments </dev/null
	done <<-END
		must be an offset|--expect -1 t/0
		must be an offset|--expect= t/0
		must be an offset|--expect 9223372036854775808 t/0
		one partition|--expect 0 t
		one partition|--expect 0 -k key t
		one partition|--expect 0 --key-delim : t/0
		needs an answer|--expect 0 -a none t/0
		never resends|--expect 0 --retry t/0
		never resends|--expect 0 --wait-for-space t/0
		one request|--expect 0 --batch-records 1000000 t/0
		one request|--expect 0 --linger 0 t/0
		one request|--expect 0 --on-bad-record skip t/0
	END
}

unusable_input_sends_nothing() {
	start_broker
	echo '{"payload":"a"}' >good
	fails 2 'the input is empty' --expect 0 t/0 /dev/null
	fails 2 missing --expect 0 t/0 good missing
	fails 2 '1 read and not sent' --expect 0 --framing jsonl t/0 good - <<<'{"payload":'
	fails 3 'no partition 2' --expect 0 t/2 good
	fails 3 "unknown topic 'u'" --expect 0 u/0 good
	grep -q 'nothing was written' tool.err
	holds ''
	stop_broker
}

# The warning about the first file shows that its record has been read.
an_interrupted_input_sends_nothing() {
	local status=0
	start_broker
	printf a >first
	mkfifo rest
	logbroker produce --expect 0 t/0 first - <>rest 2>tool.err &
	await grep -qs 'no newline' tool.err
	kill $!
	wait $! || status=$?
	[ $status = 7 ]
	holds ''
	stop_broker
}

# A frame for t has 28 bytes before the records, and 4 before each.
the_largest_request_is_sent_whole() {
	start_broker
	head -c $((8388608 - 28 - 4 - 5)) /dev/zero >large
	fails 2 $((8388608 - 28 - 4)) --expect 0 --framing none t/0 < <(cat large large)
	fails 2 'must fit one request' --expect 0 --framing none t/0 large - < <(printf ab)
	printf a | logbroker produce --expect 0 --framing none t/0 large -
	[ "$(logbroker consume --from 1 t/0)" = a ]
	stop_broker
}

a_request_above_max_frame_bytes_is_refused() {
	broker_keys='max_frame_bytes = 64KiB' start_broker
	head -c $((65536 - 28 - 4)) /dev/zero >fits
	fails 3 "nothing was written; with --expect, the whole input must fit 8 MiB and the broker's max_frame_bytes" \
	    --expect 0 --framing none t/0 < <(cat fits; printf a)
	logbroker produce --expect 0 --framing none t/0 fits
	stop_broker
}

access_rules_apply() {
	topics=$'t = 1\ndrop = 1\n[topic t]\nallow_write = none\n[topic drop]\nallow_read = none' start_broker
	fails 3 ACCESS_DENIED --expect 0 t/0 <<<a
	fails 11 'the end is now 0' --expect 1 drop/0 <<<a
	stop_broker
}

# Six buyers want four items.
the_example_of_the_manual_sells_each_item_once() {
	topics=$'stock = 1\n[log]\nvisibility = '$1 start_broker
	cp "$srcdir/client/examples/buy.sh" buy
	echo 4 | logbroker produce stock/0
	seq 6 | xargs -P 6 -n 1 sh -c 'sh buy; echo $?' >statuses 2>buyers.err
	[ "$(sort statuses | xargs)" = '0 0 0 0 1 1' ]
	[ "$(logbroker consume stock/0 | cut -d ' ' -f 1 | xargs)" = '4 3 2 1 0' ]
	stop_broker
}

echo "Running suite(s): expect"
check only_the_end_is_accepted
check every_framing_works
check contradicting_options_are_refused
check unusable_input_sends_nothing
check an_interrupted_input_sends_nothing
check the_largest_request_is_sent_whole
check a_request_above_max_frame_bytes_is_refused
check access_rules_apply
for visibility in written durable; do
	if command -v jq >/dev/null; then
		check the_example_of_the_manual_sells_each_item_once $visibility
	else
		skip "no jq" "the_example_of_the_manual_sells_each_item_once $visibility"
	fi
done
finish
