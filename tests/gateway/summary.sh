#!/bin/bash
# Consumers by name: logbroker clients --summary, and what the HTTP listener shows with and without show_readers.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

topics=$'t = 4\nu = 1\n[gateway]\nlisten = 127.0.0.1:0'
supervisor=supervisor_with_pages

supervisor_with_pages() {
	sed -i 's/^http = off/http = 127.0.0.1:0/' broker.ini
	exec logsupervisor "$@"
}

# get LISTENER PATH
get() {
	await grep -qE " $1=|^$1: address=" broker.err
	curl -fsSm 120 --noproxy '*' "http://$(grep -oP "( $1|^$1: address)=\K\S+" broker.err)/$2"
}

# shows PATH PATTERN
shows() {
	get http "$1" >page.err && grep -qE "$2" page.err
}

hides_the_name() {
	get http '{,metrics,status,status.json,history.json,healthz}' >page.err && ! grep -q billing page.err
}

# billing has 30 records left in two partitions.
start_with_readers() {
	start_broker
	seq 10 | logbroker produce t/0
	seq 20 | logbroker produce t/1
	get gateway 'topics/u/0?offset=0' >records
	get gateway 'topics/t/[0-1]?offset=0&limit=1&reader=billing' >records
}

the_tool_prints_the_sums() {
	local row='{"topic":"t","reader":"billing","lag":30,"partitions":2,"topic_partitions":4,"records_per_second":0.0,'
	start_with_readers
	logbroker clients --summary | sed -E 's/ +/ /g; s/[0-9]+s /0s /' >summary.err
	diff - summary.err <<-END
		TOPIC LAG PARTITIONS RECORDS/S IDLE READER
		t 30 2 of 4 0.0 0s billing
		u 0 1 of 1 0.0 0s (unnamed)
	END
	[[ $(logbroker clients --summary -o json t) =~ \
	    ^"[$row"'"idle_seconds":'[0-9.]+',"overtaken":false,"gone":false,"stuck":false}]'$ ]]
	[[ $(logbroker clients --summary -o jsonl u) == '{"topic":"u","reader":null,'* ]]
	has_status 3 logbroker clients --summary typo 2>typo.err
}

only_show_readers_reveals_the_names() {
	start_with_readers
	hides_the_name
	shows status.json '"consumers":null'
	has_status 22 get http consumers 2>curl.err
	sed -i '1a show_readers = yes' broker.ini
	logbroker reload >reload.err
	await shows metrics '^logbroker_reader_lag_records\{topic="t",reader="billing"\} 30$'
	shows metrics '^logbroker_reader_partitions\{topic="t",reader="billing"\} 2$'
	shows metrics '^logbroker_reader_idle_seconds\{topic="u",reader=""\} [0-9]{1,2}\.[0-9]{3}$'
	await shows status.json '"consumers":\[\{"topic":"t","reader":"billing","lag":30,"partitions":2,"topic_partitions":4,'
	await shows history.json '"reader_lag":20,"consumer":\{"topic":"t","reader":"billing","lag":30,'
	sed -i /show_readers/d broker.ini
	logbroker reload >reload.err
	await hides_the_name
}

http_shows_500_rows_and_the_tool_all() {
	broker_keys='show_readers = yes' start_with_readers
	get gateway 'topics/u/0?offset=0&reader=r[1-505]' >records
	shows metrics '^logbroker_readers_omitted 7$'
	[ "$(grep -c '^logbroker_reader_' page.err)" -eq 1500 ]
	shows status.json '"reader":"billing".*"consumers_omitted":7,"consumers_incomplete":false'
	[ "$(logbroker clients --summary -o jsonl | wc -l)" -eq 507 ]
}

# The rows of a gateway that dies go at once. Those of a closed connection go after a minute; see tests/unit/test_consumers.c.
a_named_reader_that_left_with_a_lag_stays_until_it_returns() {
	broker_keys='show_readers = yes' start_with_readers
	get gateway 'topics/t/0?offset=10&reader=done' >records
	await shows status.json '"reader":"done"'
	kill -KILL "$(grep -oP '"gateway":.*?"pid":\K[0-9]+' page.err)"
	await shows status.json \
	    '"consumers":\[\{"topic":"t","reader":"billing","lag":30,"partitions":0,[^}]*"gone":true,"stuck":false\}\]'
	logbroker produce t/1 <<<later
	shows metrics '^logbroker_reader_lag_records\{topic="t",reader="billing"\} 31$'
	shows metrics '^logbroker_partition_reader_lag_records\{topic="t",partition="1"\} 21$'
	shows metrics '^logbroker_partition_connected_lag_records\{topic="t",partition="1"\} 0$'
	logbroker trim --all --apply t/1 >trim.err
	await shows status 'has overtaken 1 reader;'
	shows metrics '^logbroker_partition_reads_overtaken_total\{topic="t",partition="1"\} 1$'
	logbroker clients >clients.err
	grep -qE '^t +1 read +0 +21 .* reader billing \(gone\) \(overtaken\)$' clients.err
	logbroker clients --summary | grep -qE '^t +31 +0 of 4 .* billing \(gone\) \(overtaken\)$'
	get gateway 'topics/t/1?offset=21&reader=billing' >records
	logbroker clients --summary -o json | grep -q '"lag":10,"partitions":1,.*"overtaken":false,"gone":true'
	logbroker clients --forget billing >forget.err
	logbroker clients -o jsonl >clients.err
	has_status 1 grep -q '"gone":true' clients.err
}

dev_shows_the_names() {
	TMPDIR=$PWD logsupervisor --dev --listen 127.0.0.1:0 --http 127.0.0.1:0 --gateway 127.0.0.1:0 >broker.err 2>&1 &
	await grep -qs '^ready:' broker.err
	shows status.json '"consumers":\[\]'
	kill $!
	wait $!
}

echo "Running suite(s): summary"
check the_tool_prints_the_sums
check only_show_readers_reveals_the_names
check http_shows_500_rows_and_the_tool_all
check a_named_reader_that_left_with_a_lag_stays_until_it_returns
check dev_shows_the_names
finish
