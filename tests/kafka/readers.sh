#!/bin/bash
# What the gateway and the tool report about serve: offsets without a record, and an absent Kafka. Also a follower's linger.

# shellcheck source=tests/kafka/mirror_kit.sh
. "$(dirname "$0")/mirror_kit.sh"

# start_serve VALUE...: topic t gets these values in partition 0. An empty value is a gap.
start_serve() {
	start_mock 1
	mock_topic t 2
	put_in_kafka "$@"
	printf '[topics]\nt = 2\n%s' "${topic_keys:-}" >broker.ini
	logbroker-kafka serve -F kafka.conf -f broker.ini --no-old-data --listen 127.0.0.1:0 2>serve.err &
	await grep -qs '^ready:' serve.err
	LOGBROKER_ADDR=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' serve.err)
	export LOGBROKER_ADDR
}

# serve reports only the part of a gap that it has loaded, so the tool reads the topic first.
start_gateway() {
	start_serve "$@"
	logbroker consume --on-gap earliest t >consume.err 2>&1
	printf '[gateway]\nlisten = 127.0.0.1:0\n' >>broker.ini
	loggateway -f broker.ini -b "$LOGBROKER_ADDR" 2>gateway.err &
	await grep -qs '^ready:' gateway.err
	url=http://$(sed -n 's/^ready: [a-z]*=\([^ ]*\).*/\1/p' gateway.err)/topics/t
}

# answers STATUS TEXT TARGET
answers() {
	[ "$(curl -sm 120 --noproxy '*' -D head.err -o body.err -w '%{http_code}' "$url$3")" = "$1" ]
	[[ $(xargs -0 <body.err) == "$2"* ]]
}

next_offset() {
	sed -n 's/^Stream-Next-Offset: \(.*\)\r/\1/p' head.err
}

gap='offset 2 has no record in partition 0; go on at offset 5'

# A reader that follows the advice must lose nothing, so it first gets the records before the gap.
a_reader_gets_the_records_before_a_gap_and_then_its_end() {
	local position
	start_gateway a b '' '' '' c
	for parameters in '' '&limit=100' '&on_gap=earliest' '&live=long-poll&limit=100'; do
		answers 200 $'a\nb' "/records?offset=-1$parameters"
		position=$(next_offset)
		answers 500 "$gap" "/records?offset=$position$parameters"
		grep -q '^Logbroker-Partition: 0' head.err
		grep -q 'logbroker seek --checkpoint PATH t/0 --to 5$' body.err
		answers 500 "$gap" "/records?offset=0:2$parameters"
		answers 500 "$gap" "/0?offset=2$parameters"
		answers 200 c "/records?offset=0:5$parameters"
	done
	answers 409 'offset 7 was beyond the end' '/records?offset=0:7'
}

a_plain_get_does_not_end_at_a_gap() {
	local status=0
	start_gateway a b '' '' '' c
	curl -fsm 120 --noproxy '*' -o body.err "$url/records" || status=$?
	[[ $status == 18 || $status == 56 ]]
	grep -q "cut off by 500: $gap" gateway.err
}

# serve does not know GAP.
skippable_gaps_changes_nothing() {
	topic_keys=$'[topic t]\nskippable_gaps = yes\n' start_gateway a b '' '' '' c
	answers 200 c '/0?offset=5&until=now'
	answers 200 0:3 '/offsets?offset=0:3&on_gap=earliest&partitions=0'
	answers 500 "$gap" '/0?offset=2&on_gap=earliest'
}

a_position_in_a_gap_is_valid() {
	start_gateway a b '' '' '' c
	answers 200 0:3 '/offsets?offset=0:3'
	answers 200 '' '/records?offset=0:2&limit=0'
	answers 200 0:4 '/offsets?last=2'
}

a_period_that_ends_before_a_gap_is_complete() {
	MOCK_TIMES=$(date +%s000)=2 start_gateway a b '' '' '' c
	answers 200 $'a\nb' '/records?offset=-1&until=1h'
	answers 200 '' '/records?offset=0:2&until=1h'
	answers 200 '' '/0?offset=2&until=1h'
}

a_stream_names_a_gap_that_appears_later() {
	local stream
	start_gateway a b
	curl -sNm 120 --noproxy '*' "$url/records?live=sse" >events.err &
	stream=$!
	await grep -qs upToDate events.err
	put_in_kafka ''
	wait $stream || :
	grep -q '500 offset 2 has no record in partition 0; go on at offset 3' events.err
	answers 204 '' '/records?offset=0:3&live=long-poll&timeout=0'
}

# This follows the consumer's advice against the real gateway. tests/libraries has the other languages.
a_consumer_names_the_command_that_passes_a_gap() {
	local consumer=(env "PYTHONPATH=$source/client/python" python3 -B -c 'import sys, logbroker
logbroker.Topic(sys.argv[1]).consumer("job", until="now").run(lambda record: print(record.data.decode()))')
	start_gateway a b '' '' '' c
	"${consumer[@]}" "$url" >handled 2>consumer.err && return 1
	grep -q "500 offset 2 has no record in partition 0; to step over it, .*/job.* t/0 --to 5$" consumer.err
	eval "$(grep -o 'logbroker seek --checkpoint .*' consumer.err) --apply" >seek.err 2>&1
	"${consumer[@]}" "$url" >>handled 2>consumer.err
	[ "$(xargs <handled)" = 'a b c' ]
}

is_closed() {
	logbroker topics -o jsonl t 2>topics.err | grep -q '"closed"'
}

a_report_without_kafka_is_incomplete() {
	start_serve a b
	logbroker consume --checkpoint job -n 1 t >/dev/null
	mock down 1
	await is_closed
	logbroker topics -o prometheus --checkpoint job >metrics.err 2>report.err
	grep -qx 'logbroker_checkpoint_report_incomplete{checkpoint="job",topic="t"} 1' metrics.err
	grep -q '^logbroker_checkpoint_lag_records.*partition="0"} 1$' metrics.err
	grep -q 'job: the report is incomplete' report.err
}

# Three of these records fill a request.
a_follower_gathers_records() {
	start_serve a
	logbroker follow --from earliest -n 4 --linger 1h --max-bytes 27 --exec-batch xargs t/0 >batches.err &
	await grep -q a batches.err
	for record in b c d; do
		echo $record | logbroker produce t/0
	done
	wait $!
	[ "$(<batches.err)" = $'a\nb c d' ]
}

a_record_waits_only_for_the_linger() {
	start_serve a
	timeout 50 logbroker follow --from earliest -n 2 --linger 1s t/0 >records.err &
	await grep -q a records.err
	echo b | logbroker produce t/0
	wait $!
}

source=$(realpath "$(dirname "$0")/../..")
check_together a_follower_gathers_records
check_together a_record_waits_only_for_the_linger
check_together a_report_without_kafka_is_incomplete
if [ "${WITH_GATEWAY:-}" != no ] && hash curl; then
	check_together a_reader_gets_the_records_before_a_gap_and_then_its_end
	check_together a_position_in_a_gap_is_valid
	check_together a_plain_get_does_not_end_at_a_gap
	check_together skippable_gaps_changes_nothing
	check_together a_period_that_ends_before_a_gap_is_complete
	check_together a_stream_names_a_gap_that_appears_later
	if lack=$("$source/tests/kit/runtimes.sh" python3); then
		check_together a_consumer_names_the_command_that_passes_a_gap
	else
		skip "$lack" a_consumer_names_the_command_that_passes_a_gap
	fi
else
	skip 'needs loggateway and curl' "${0##*/}"
fi
finish_together
