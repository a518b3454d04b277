#!/bin/bash
# records.py, records.go and records.mjs, as commands and as libraries. tests/examples takes them through the other mishaps.
set -u
# shellcheck source=tests/clients/common.sh
. "$(dirname "$0")/common.sh"
examples=$top/client/examples
partitions=7	# not a power of two, so that all bits of the hash count
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$examples

# build_programs DIRECTORY [SED_SCRIPT]
build_programs() {
	local suffix
	mkdir "$1"
	for suffix in py go mjs; do
		sed -E "${2:-}" "$examples/records.$suffix" >"$1/records.$suffix"
	done
	go build -o "$1/records" "$1/records.go"
}

# Builds records.go without its command, as part of a program that copies a topic as records_library.py does.
build_go_library() {
	sed -E '/^\/\/ The rest is the command/,$d; /^\t"(bufio|os\/signal|syscall)"$/d' \
	    "$examples/records.go" >"$scratch/library.go"
	cat >>"$scratch/library.go" <<-'END'
	func main() {
		var left int
		fmt.Sscan(os.Args[4], &left)
		p, _ := NewProducer(context.Background(), os.Args[3])
		err := Follow(context.Background(), os.Args[2], "position", func(batch []Record) error {
			for _, r := range batch {
				p.Send(r.Data, r.Data)
			}
			if left -= len(batch); left == 0 {
				return io.EOF
			}
			return p.Flush()
		})
		if err != io.EOF || p.Close() != nil {
			log.Fatal(err)
		}
	}
	END
	go build -o "$scratch/library" "$scratch/library.go"
}

# in_language LANGUAGE TEST [ARGUMENT...]: sets the commands $records, $impatient and $library, and starts a broker with $url.
in_language() {
	language=$1
	case $language in
	python) records=(python3 "$scratch/plain/records.py") library=(python3 "$here/records_library.py") ;;
	node) records=(node "$scratch/plain/records.mjs") library=(node "$here/records_library.mjs") ;;
	go) records=("$scratch/plain/records") library=("$scratch/library") ;;
	esac
	impatient=("${records[@]/\/plain\///impatient/}")
	choose_own_address
	start_gateway
	url=http://$gateway/topics/events
	"${@:2}"
	stop_broker
}

# start_proxy FAULT...: sets $proxy to the topic's URL at the proxy.
start_proxy() {
	rm -f proxy.out
	python3 "$here/records_proxy.py" "$gateway" "$@" >proxy.out 2>proxy.log &
	proxy_pid=$!
	await test -s proxy.out
	proxy=http://127.0.0.1:$(head -n 1 proxy.out)/topics/events
}

stop_proxy() {
	kill "$proxy_pid"
	wait "$proxy_pid" || :
}

# make_lines FIRST LAST: prints numbered records with 50 keys.
make_lines() {
	seq "$1" "$2" | awk '{ printf "cl\303\251-%d\t%090d\n", $1 % 50, $1 }'
}

# list_topic TOPIC: prints partition, offset and record, as the followers do.
list_topic() {
	local partition
	for ((partition = 0; partition < partitions; partition++)); do
		logbroker consume "$1/$partition" | nl -b a -d '' -v 0 -w 1 | sed "s/^/$partition\t/"
	done
}

list_first_copies() {
	list_topic "$1" | cut -f 1,3- | awk '!seen[$0]++'
}

# expect_same_bytes TOPIC TOPIC
expect_same_bytes() {
	local partition
	for ((partition = 0; partition < partitions; partition++)); do
		cmp <(logbroker consume --framing len32 "$1/$partition") <(logbroker consume --framing len32 "$2/$partition")
	done
}

has_records() {
	[ "$(logbroker consume events | wc -l)" -ge "$1" ]
}

# expect_failure PATTERN COMMAND...: the command ends with status 1, and its last message matches.
expect_failure() {
	local status=0
	timeout 120 "${@:2}" 2>failure.err || status=$?
	[ $status -eq 1 ] && tail -n 1 failure.err | grep -qiE "^records: .*$1"
}

# expect_end PID PATTERN: like expect_failure, for a job that writes to records.err.
expect_end() {
	local status=0
	await test ! -e "/proc/$1"
	wait "$1" || status=$?
	[ $status -eq 1 ] && tail -n 1 records.err | grep -qE "^records: .*$2"
}

# follow_all URL: the file "followed" must get exactly the topic.
follow_all() {
	local follower
	list_topic events >expected
	"${records[@]}" follow "$1" position >>followed 2>records.err &
	follower=$!
	await slowly is_saved
	kill $follower
	expect_end $follower 'stopped by a signal'
	sort -s -n -k 1,1 followed | cmp - expected
}

is_saved() {
	[ -e position ] && curl -fsS -o rest "$url/records?offset=$(<position)" && [ ! -s rest ]
}

has_retried() {
	[ "$(grep -c retrying records.err)" -gt "$1" ]
}

keys_keep_their_order_through_a_restart_and_a_kill() {
	local producer interrupt retries key
	: >records.err
	{
		make_lines 1 20000
		await test -e stop_broker
		make_lines 20001 60000
		await test -e kill_broker
		make_lines 60001 100000
	} | "${records[@]}" produce "$url" 2>records.err &
	producer=$!
	for interrupt in stop_broker:10000 kill_broker:30000; do
		await has_records "${interrupt#*:}"
		retries=$(grep -c retrying records.err || :)
		"${interrupt%:*}"
		touch "${interrupt%:*}"
		await has_retried "$retries"
		start_gateway
	done
	wait $producer
	make_lines 1 100000 | awk -F '\t' '{ print $2 >("key " $1) }'
	for key in key\ *; do
		logbroker produce -k "${key#key }" binary "$key"
	done
	list_first_copies events | awk '{ print $1, $2 % 50, $2 }' | sort -s -k 1,2 >stored
	list_first_copies binary | awk '{ print $1, $2 % 50, $2 }' | sort -s -k 1,2 | cmp - stored
	[ "$(wc -l <stored)" -eq 100000 ]
}

odd_lines_are_stored_as_the_tool_stores_them() {
	{
		printf 'a\t\357\273\277\n\tempty key\nempty record\t\ncr\tends in CR\r\ncr\r\t\r\ntabs\t\ta\tb\t\n'
		printf '\0\t\0\n\200\t\377\376\n\377\t\355\240\200\n\360\237\232\200\t\357\273\277"\\\342\200\250\302\205\n'
		printf 'large\t%0*d\n%02000d\tlong key\nlast\tno newline' $((7 << 20)) 1 1
	} >input
	"${records[@]}" produce "$url/" <input
	logbroker produce --key-delim $'\t' binary input 2>tool.log
	expect_same_bytes events binary
	follow_all "$url"
}

# The keys of the test vectors contain every byte value. Here each key is also the payload of its record.
a_program_copies_exact_bytes_with_their_keys() {
	local hex hash count=0
	while read -r hex hash _; do
		# shellcheck disable=SC2001 # clearer
		printf '%b' "$(sed 's/../\\x&/g' <<<"$hex")" >record
		logbroker produce --framing none events/0 record
		logbroker produce --framing none "json/$((hash % partitions))" record
		count=$((count + 1))
	done < <(grep '^[0-9a-f]' "$top/tests/vectors/partitioner-fnv1a.tsv"; echo 0a 252472541)
	timeout 120 "${library[@]}" copy "$url" "${url%events}binary" $count
	expect_same_bytes json binary
}

a_record_costs_a_tenth_of_a_post() {
	local post record
	read -r post record < <("${library[@]}" cost "$url")
	echo "records: in $language, a POST takes $post microseconds of processor time, and a record $record"
	has_records 101000
	awk "BEGIN { exit !(10 * $record <= $post) }"
}

# start_producer: returns when the producer has stored one record. Its input on descriptor 3 stays open.
start_producer() {
	mkfifo input
	"${records[@]}" produce "$url" <input 2>records.err &
	producer=$!
	exec 3>input
	printf 'key\tlone\n' >&3
	await has_records 1
}

memory_is_bounded_while_the_broker_is_away() {
	local feeder
	start_producer
	stop_broker
	yes "$(make_lines 1 1)" >&3 &
	feeder=$!
	await has_retried 3
	[ "$(awk '/^wchar/ { print $2 }' /proc/$feeder/io)" -lt $((10 << 20)) ]
	[ "$(awk '/^VmHWM/ { print $2 }' /proc/$producer/status)" -lt $((150 << 10)) ]
	kill $producer
	expect_end $producer 'not acknowledged'
	start_gateway
}

a_signal_ends_an_idle_producer() {
	start_producer
	kill $producer
	expect_end $producer 'stopped by a signal'
}

a_signal_to_a_pipeline_stores_no_half_line() {
	start_producer
	printf 'key\thalf' >&3
	kill -STOP $producer
	exec 3>&-
	kill $producer
	kill -CONT $producer
	expect_end $producer 'stopped by a signal'
	[ "$(logbroker consume events)" = lone ]
}

a_byte_order_mark_is_no_part_of_the_first_key() {
	printf '\357\273\277key\t1\nkey\t2\n' | "${records[@]}" produce "$url"
	printf '1\n2\n' | logbroker produce -k key binary
	expect_same_bytes events binary
}

a_refusal_counts_the_stored_records() {
	{ make_lines 1 20000; printf 'k\t%08388600d\n' 1; } |
	    expect_failure '413 [^;]*; the first 20000 records are stored, and later ones may be$' "${records[@]}" produce "$url"
	has_records 20000
}

a_refusal_ends_the_producer_while_its_input_is_open() {
	start_proxy 403
	mkfifo input
	"${records[@]}" produce "$proxy" <input 2>records.err &
	producer=$!
	exec 3>input
	make_lines 1 1 >&3
	expect_end $producer 403
	stop_proxy
}

bad_input_ends_the_producer_after_the_lines_before_it() {
	printf 'a\t1\nno tab\nb\t2\n' | expect_failure 'line 2 must be' "${records[@]}" produce "$url"
	printf 'a\t3\n\n' | expect_failure 'line 2 must be' "${records[@]}" produce "$url"
	expect_failure 'line 1 must be' "${records[@]}" produce "$url" </dev/zero
	"${records[@]}" produce "$url" </dev/null
	[ "$(logbroker consume events | xargs)" = '1 3' ]
}

a_wrong_url_is_an_error() {
	local wrong
	for wrong in "${url#http://}" "$url/0" "$url/records" "$url?ack=forced" "${url/topics/topic}" "http://$gateway"; do
		expect_failure 'URL must be like' "${records[@]}" produce "$wrong" </dev/null
	done
	expect_failure "404 unknown topic 'eventss'" "${records[@]}" follow "${url}s" position >followed
	expect_failure usage "${records[@]}" follow "$url"
	stop_broker
	expect_failure 'check the URL' "${impatient[@]}" produce "${url/\/\////ann:secret@}" </dev/null
	[[ $(<failure.err) != *secret* ]]
	start_gateway
}

a_malformed_url_does_not_show_its_password() {
	local wrong
	for wrong in "localhost:secret/secret@$gateway" "ann:[secret]@127.0.0.1:x" "ann:secret@127.0.0.1:x"; do
		expect_failure 'URL must be like' "${impatient[@]}" produce "http://$wrong/topics/events" </dev/null
		[[ $(<failure.err) != *secret* ]]
	done
	expect_failure 404 "${impatient[@]}" produce "http://$gateway/@prefix/topics/events" </dev/null
}

a_producer_outlasts_the_faults_of_a_proxy() {
	start_proxy 502 504 429 late head
	make_lines 1 20000 | tee input | "${impatient[@]}" produce "$proxy" 2>records.err
	logbroker produce --key-delim $'\t' binary input
	cmp <(list_first_copies events) <(list_first_copies binary)
	has_lines 7 proxy.out
	grep -qx reset proxy.out
	has_records 20001
	stop_proxy
}

a_follower_outlasts_cut_answers_and_resumes() {
	make_lines 1 50000 | logbroker produce --key-delim $'\t' events
	start_proxy head body 502 504
	follow_all "$proxy"
	has_lines 5 proxy.out
	make_lines 50001 50100 | logbroker produce --key-delim $'\t' events
	follow_all "$url"
	stop_proxy
}

the_position_is_not_saved_if_the_output_fails() {
	make_lines 1 2000 | logbroker produce events/0
	expect_failure 'space' "${records[@]}" follow "$url" position >/dev/full
	expect_failure 'pipe' "${records[@]}" follow "$url" position > >(:)
	expect_failure 'closed|descriptor|stdout' bash -c 'exec "$@" >&-' - "${records[@]}" follow "$url" position
	echo earlier >followed
	expect_failure 'large' bash -c 'trap "" XFSZ; ulimit -f 200; exec "$@" >>followed' - "${records[@]}" follow "$url" position
	[ "$(<followed)" = earlier ]
	[ ! -e position ]
}

a_bad_position_is_an_error() {
	local content
	make_lines 1 10 | logbroker produce events/0
	follow_all "$url"
	mv position saved
	for content in '' '\n' '\0\0\0\n' "$(head -c 30 saved)" "$(head -c 30 saved)\\n" 'x&last=1\n'; do
		printf '%b' "$content" | tee before >position
		expect_failure position "${records[@]}" follow "$url" position >followed
		cmp before position
		[ ! -s followed ]
	done
	expect_failure 'no such file' "${records[@]}" follow "$url" missing/position >followed
	[ ! -s followed ]
	stop_broker
	rm -r data
	start_gateway
	make_lines 11 30 | logbroker produce events/0
	expect_failure '409.*saved' "${records[@]}" follow "$url" saved >followed
	[ ! -s followed ]
}

a_closed_partition_is_reported() {
	local follower
	echo closed | logbroker produce events/3
	stop_broker
	mv data/events-3/*.log .
	start_gateway
	echo open | logbroker produce events/0
	"${records[@]}" follow "$url" position >followed 2>records.err &
	follower=$!
	await grep -qs 'closed or at a gap.*3' records.err
	await grep -q open followed
	kill $follower
	expect_end $follower signal
}

# The producer's warning must not wait for the handler, whose lock the main thread holds during flush.
a_logging_handler_outlasts_an_outage() {
	local program
	cat >program.py <<-'END'
	import logging, sys
	from records import Producer
	class Handler(logging.Handler):
	    def emit(self, record):
	        producer.send(b"key", record.getMessage().encode())
	        producer.flush()
	with Producer(sys.argv[1]) as producer:
	    logging.root.addHandler(Handler())
	    logging.error(input())
	    logging.error(input())
	END
	mkfifo input
	python3 program.py "$url" <>input 2>records.err &
	program=$!
	echo before >input
	await eval 'logbroker consume events | grep -q before'
	stop_broker
	echo during >input
	await grep -q retrying records.err
	start_gateway
	await test ! -e "/proc/$program"
	wait $program
	[ "$(logbroker consume events | uniq | xargs)" = 'before during' ]
}

# a_bundle_does_not_run_the_command FORMAT SUFFIX
a_bundle_does_not_run_the_command() {
	cat >program.mjs <<-END
	import { Producer } from "$examples/records.mjs";
	Producer.open("$url").then(async (producer) => { await producer.send("key", "bundled"); await producer.flush(); });
	END
	"$tools/npm/node_modules/.bin/esbuild" --bundle --platform=node --format="$1" --outfile="bundle.$2" \
	    program.mjs 2>esbuild.err
	timeout 120 node "bundle.$2" 2>records.err
	[ "$(logbroker consume events)" = bundled ]
}

# Windows cannot rename an open file. With -D, the follower keeps the process ID that follow_all signals.
the_position_file_is_closed_before_its_rename() {
	echo one | logbroker produce events
	records=(strace -D -f -y -o calls -e 'trace=/^(close|rename)' "${records[@]}")
	follow_all "$url"
	await grep -q exited calls
	grep -q 'rename.*position\.new' calls
	sed -n '/close(.*\/position>/p' calls | diff /dev/null -
}

install_once npm "$here/package-lock.json"
build_programs "$scratch/plain" && build_go_library || exit
build_programs "$scratch/impatient" 's/((SILENCE|silence)\w+ += )40/\12/; s/((START|start)\w+ += )10/\15/' || exit
for language in python go node; do
	for test in keys_keep_their_order_through_a_restart_and_a_kill odd_lines_are_stored_as_the_tool_stores_them \
	    a_program_copies_exact_bytes_with_their_keys memory_is_bounded_while_the_broker_is_away a_signal_ends_an_idle_producer \
	    a_signal_to_a_pipeline_stores_no_half_line a_byte_order_mark_is_no_part_of_the_first_key \
	    a_refusal_counts_the_stored_records a_malformed_url_does_not_show_its_password \
	    a_refusal_ends_the_producer_while_its_input_is_open bad_input_ends_the_producer_after_the_lines_before_it \
	    a_wrong_url_is_an_error a_producer_outlasts_the_faults_of_a_proxy a_follower_outlasts_cut_answers_and_resumes \
	    the_position_is_not_saved_if_the_output_fails a_bad_position_is_an_error a_closed_partition_is_reported; do
		check in_language $language $test
	done
done
check in_language python a_logging_handler_outlasts_an_outage
check in_language node a_bundle_does_not_run_the_command esm mjs
check in_language node a_bundle_does_not_run_the_command cjs cjs
check in_language go the_position_file_is_closed_before_its_rename
check in_language python a_record_costs_a_tenth_of_a_post
check in_language node a_record_costs_a_tenth_of_a_post
finish
