# shellcheck shell=bash
# Sourced after kit/shell.sh by the tests of from_kafka.py, on the mock cluster and on a real node. Kafka is at $kafka_servers.
#
# shellcheck disable=SC2154 # variables of the scripts that source this file

kit=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
top=${kit%/tests/*}
# shellcheck source=tests/kit/python.sh
. "$top/tests/kit/python.sh"
use_venv confluent-kafka==2.16.2 || exit
PATH=$build:$PATH
export PYTHONPATH=$top/client/python:$top/tests PYTHONDONTWRITEBYTECODE=1

client() {
	KAFKA_SERVERS=$kafka_servers python3 "$kit/client.py" "$@"
}

# print_page Session|Display TEXT: the commands, or the whole display, with this text. It gets this check's addresses and position.
print_page() {
	python3 -c 'import sys; from kit import manual
print(getattr(manual, sys.argv[1])("logbroker-from-kafka.7", sys.argv[2]).text())' "$@" |
	    sed "s/kafka1:9092/$kafka_servers/; s/localhost:9094/$gateway/; s/0:17,1:250/${position:-}/; s|/var/lib/|$PWD/|
		s|/usr/share/doc/logbroker/|$top/client/|"
}

# type_page TEXT: runs the commands with this text in this shell.
type_page() {
	eval "$(print_page Session "$1")"
}

# prepare PARTITIONS [KEY=VALUE]: starts a broker with the topic orders and a key of [log], and follows "Preparation".
prepare() {
	local host=127.$((BASHPID / 65536 + 1)).$((BASHPID / 256 % 256)).$((BASHPID % 256))
	# shellcheck disable=SC2034 # for start_broker
	address=$host:0 gateway=$host:9094
	# shellcheck disable=SC2034 # for start_broker
	printf -v topics 'orders = %s\nother = %s\n[log]\n%s\n[gateway]\nlisten = %s' \
	    "$1" "$1" "${2:-flush_interval = 1s}" "$gateway"
	start_broker
	type_page /usr/share/doc
	type_page '>kafka.conf'
	type_page url=
}

# adapt CODE: puts Python code before the call of main(), where it replaces the program's own functions and constants.
adapt() {
	printf '%s\n' "$1" >adaption
	awk '/^if __name__/ { while ((getline line <"adaption") > 0) print line } 1' from_kafka.py >adapted.py
	mv adapted.py from_kafka.py
}

# after_append NUMBER CODE: the program runs this Python code after that append.
after_append() {
	adapt "
def append_batch(*arguments, original=logbroker.Topic.append_batch, numbers=itertools.count(1), **options):
    original(*arguments, **options)
    if next(numbers) == $1:
        $2
logbroker.Topic.append_batch = append_batch"
}

# before_reading CODE: the program runs this Python code after it has noted Kafka's ends.
before_reading() {
	adapt "
def run(copy, original=Copy.run):
    $1
    original(copy)
Copy.run = run"
}

# A line of Python that creates the file "paused", and waits until the test has removed it.
# shellcheck disable=SC2034 # for the tests
pause="os.system('touch paused; while [ -e paused ]; do sleep 0.01; done')"

leave_out_empty_values() {
	adapt 'def to_record(message): return message.value() or None'
}

# The option that copy and start_copy give. It may be empty.
form=--values-only

# copy [OPTION...]
copy() {
	python3 from_kafka.py -F kafka.conf ${form:+"$form"} "$@" "${KAFKA_TOPIC:-orders}" "$url" orders.state
}

# start_copy: sets $copier to the pid.
start_copy() {
	python3 from_kafka.py -F kafka.conf "$form" "${KAFKA_TOPIC:-orders}" "$url" orders.state 2>>copy.err &
	copier=$!
}

# stops_with PATTERN COMMAND...: the command fails with such a message and without a traceback, and prints no position.
stops_with() {
	has_status 1 "${@:2}" >stop.out 2>stop.err
	grep -qE "^from_kafka: .*$1" stop.err
	[ ! -s stop.out ]
	has_status 1 grep -q Traceback stop.err
}

count_records() {
	logbroker topics -o jsonl orders | jq -s 'map(.watermark - .start) | add'
}

has_records() {
	[ "$(count_records)" -ge "$1" ]
}

# replay_has_the_ledger FORM
replay_has_the_ledger() {
	python3 -c 'import logbroker, sys
for record in logbroker.Topic(sys.argv[1]).read(): print(record.data)' "$url" | client judge "$1"
}

# kill_copies COUNT: each run is killed in the middle of its work, every third after its broker.
# On a busy machine, a run could finish first. So it pauses after some appends, each time at another place in a step.
kill_copies() {
	local round before
	cp from_kafka.py whole.py
	for ((round = 1; round <= $1; round++)); do
		after_append $((12 + round % 5)) 'time.sleep(600)'
		before=$(count_records)
		start_copy
		await has_records $((before + 1))
		[ $((round % 3)) -ne 0 ] || kill_broker
		{ kill -KILL $copier || :; wait $copier || :; } 2>/dev/null
		[ $((round % 3)) -ne 0 ] || start_broker
		cp whole.py from_kafka.py
	done
	[ "$(count_records)" -lt $(($(wc -l <ledger) * 9 / 10)) ]
}

has_lines() {
	[ "$(wc -l <"$2")" -ge "$1" ]
}

# run_consumer RECORDS FILE COMMAND: runs the shell command until it has printed so many lines to the file.
run_consumer() {
	: >"$2"
	bash -c "$3" >"$2" 2>consumer.err &
	await has_lines "$1" "$2"
	kill $!
	wait $! || :
}

# move FORM KILLS: the five steps as printed, with the groups billing in Java and audit in Python.
# `write_to_kafka COUNT` of the caller sends records, and prints their lines of the ledger. The ledger has the history.
move() {
	local group position ported
	if [ "$1" = envelope ]; then
		form=--envelope
	else
		leave_out_empty_values
	fi
	sed -i 's/partition + "\\t" + offset + "\\t" + new String(record, UTF_8)/HexFormat.of().formatHex(record)/' Worker.java
	"$top/tests/kit/runtimes.sh" javac >&2
	javac -J-XX:TieredStopAtLevel=1 -d classes Worker.java "$kit/Ported.java" 2>javac.err
	client consume billing 700 >billing.kafka
	client consume audit $(($(wc -l <ledger) - 300)) >audit.kafka
	adapt 'STEP_BYTES = 30_000'
	kill_copies "$2"
	write_to_kafka 1000 >>ledger &
	eval "$(print_page Session 'kafka.conf orders' | sed "s/-F/$form &/")" 2>>copy.err
	wait $!
	write_to_kafka 1000 >>ledger
	position=$(type_page --last 2>>copy.err)
	client port "$1" 1000000 300 | tee ported | java -cp classes Ported "$url" 2>ported.err
	ported=$(wc -l <ported)
	stops_with 'billing has not finished' type_page --group
	for group in billing audit; do
		client consume $group 1000000 >>$group.kafka
		[ "$(eval "$(print_page Session --group | sed "s/billing/$group/")" 2>>copy.err)" = "$position" ]
	done
	run_consumer "$ported" billing.here "url=$url; $(print_page Session billing.position)"
	client judge "$1" billing.kafka <billing.here
	print_page Display 'import logbroker' >audit.py
	run_consumer "$ported" audit.here 'exec python3 audit.py'
	client judge "$1" audit.kafka <audit.here
	replay_has_the_ledger "$1"
}
