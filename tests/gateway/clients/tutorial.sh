#!/bin/bash
# FIRST STEPS and PROGRAMS of logbroker-tutorial(7) as printed, apart from addresses and topics. tests/manual/examples runs the same
# programs through mishaps, services.sh runs the web view and the consumer, and recipes.sh the other consumers.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
page=logbroker-tutorial.7

# print_program TEXT: prints the page's example that contains TEXT, with the gateway and the topic of start_gateway.
print_program() {
	print_example "$1" $page | sed "s,/orders,/json,; s/127.0.0.1:9194/$gateway/; s/\\\\(aq/'/g"
}

# Prints the displays of FIRST STEPS, for $host. Each command is one line.
print_first_steps() {
	sed -n '/^\.Sh FIRST STEPS/,/^\.Sh BASIC CONCEPTS/{ /^\.Bd/,/^\.Ed/{ /^\./!p } }' "$top/man/$page" |
	    sed "/\\\\e\$/{ N; s/\\\\e\n// }; s/\\\\(aq/'/g; s/127.0.0.1/$host/g"
}

hide_times() {
	sed -E 's/^[0-9-]{10}T[0-9:]{8}Z\s+/TIME /'
}

# Only the page's first command puts the programs into PATH. No topic and no port is replaced.
a_reader_with_only_the_build_gets_from_the_first_steps_to_pandas() {
	local example python
	python=$(python3 -c 'import sys; print(sys.executable)')
	mkdir bin
	ln -s "$python" bin/python3.15
	choose_own_address
	ln -s "$build" build
	ln -s "$top/client" client
	print_first_steps >steps
	sed -n 's/^\$ //p' steps >commands
	export PATH=$PWD/bin:/usr/bin:/bin no_proxy='*'
	eval "$(sed -n 1p commands)"
	TMPDIR=. sh -c "exec $(sed -n 2p commands)" >broker.out 2>broker.err &
	broker=$!
	await grep -qs '^Ctrl-C' broker.out
	sh -ec "$(tail -n +3 commands)" >shown
	hide_times <shown | diff <(grep -v '^\$ ' steps | hide_times) -
	no_proxy='' eval "$(print_example '-m venv' $page | sed 's/^\$ //; s/\\(ti/./')" >installed
	for example in 'key=str(key)' read_json; do
		print_example "$example" $page | sed "s/127.0.0.1/$host/" |
		    PYTHONPATH=$tools/pandas timeout 120 python3 -B - >printed
	done
	grep -qxF '[1002 rows x 2 columns]' printed
	stop_broker
}

# The tool must put the same keys into the same partitions.
topic_has_the_orders_by_key() {
	logbroker consume -o jsonl json | sort >stored
	[ "$(wc -l <stored)" = 1000 ]
	seq 0 999 | awk '{ printf "%d:{\"id\": \"old-%d\", \"customer\": %d}\n", $1 % 10, $1, $1 % 10 }' |
	    logbroker produce --key-delim : binary
	logbroker consume -o jsonl binary | sed 's/"binary"/"json"/' | sort | cmp - stored
}

append_stores_all() {
	partitions=2 start_gateway
	print_program 'key=str(key)' | PYTHONPATH=$top/client/python timeout 120 python3 -B -
	topic_has_the_orders_by_key
	stop_broker
}

pandas_loads_more_than_one_plain_answer_holds() {
	partitions=4 start_gateway
	seq -f '{"n":%g,"text":"a line that is long enough to fill several answers"}' 50000 | logbroker produce json
	{ print_program read_json; echo 'assert sorted(table["n"]) == list(range(1, 50001))'; } >load.py
	PYTHONPATH=$tools/pandas timeout 120 python3 load.py >printed
	stop_broker
}

pandas_changes_no_value() {
	start_gateway
	echo '{"zip": "01067", "price": 0.3, "sent_at": 1700000000}' | logbroker produce json
	{ print_program read_json; echo 'assert table.values.tolist() == [["01067", 0.3, 1700000000]]'; } >load.py
	PYTHONPATH=$tools/pandas timeout 120 python3 load.py >printed
	stop_broker
}

booblik_appends_and_follows() {
	start_gateway
	echo old | logbroker produce events
	cat >follow.py <<-END
	from booblik import AckPolicy, Connection
	with Connection.connect("$LOGBROKER_ADDR") as broker:
	    broker.produce("events", 0, [b"one", b"two"], AckPolicy.FORCED)
	    consumer = broker.consumer("events", 0, broker.metadata("events")["events"][0].log_start_offset)
	    while True:
	        for record in consumer.poll():
	            print(record.decode(), flush=True)
	END
	PYTHONPATH=$tools/python python3 follow.py >followed 2>python.err &
	await grep -qsx two followed
	echo new | logbroker produce events
	await grep -qx new followed
	[ "$(xargs <followed)" = 'old one two new' ]
	logbroker consume events | cmp - followed
	kill $!
	stop_broker
}

install_once python "$here/requirements.txt"
install_once pandas "$here/pandas.txt"
check a_reader_with_only_the_build_gets_from_the_first_steps_to_pandas
check append_stores_all
check pandas_loads_more_than_one_plain_answer_holds
check pandas_changes_no_value
check booblik_appends_and_follows
finish
