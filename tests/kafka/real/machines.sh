#!/bin/bash
# Applications in Python, Go and Node.js keep ledgers while their topics move to three Kafka nodes. Then they use two shared serves
# behind nginx, while each serve and each node is killed. The commands and the recipe come from logbroker-kafka(8).
# The script runs in a network namespace of its own, so that the manual's addresses need no change.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
here=$(cd "$(dirname "$0")" && pwd)
top=${here%/tests/kafka/real}
if [ "${1:-}" != --in-namespace ]; then
	# shellcheck source=tests/kit/kafka.sh
	. "$top/tests/kit/kafka.sh"
	hash curl go ip node openssl python3 ss unshare && kafka_fetch && bash "$top/tests/gateway/clients/unpack.sh" &&
	    exec unshare -rn "$0" --in-namespace
	exit 1
fi
# shellcheck source=tests/kafka/real/kit.sh
. "$here/kit.sh"
# shellcheck source=tests/kafka/real/recipe.sh
. "$here/recipe.sh"

names=({python,go,node}-{events,orders})
poll_seconds=0.2

# type_command TEXT
type_command() {
	local command
	command=$(print_manual Session "$1") && timeout 300 bash -c "$command"
}

# type_serve NAME TEXT [ARGUMENTS]: logs to NAME.err; sets serve.
type_serve() {
	local command
	command=$(print_manual Session "$2")
	: >"$1.err"
	bash -c "exec $command ${3:-}" >>"$1.err" 2>&1 &
	serve=$!
	await_while $serve grep -q '^ready:' "$1.err"
}

# start_application LANGUAGE-TOPIC write|read URL NAME
start_application() {
	local program
	case $1 in
	python-*) program=(python3 "$here/ledger/ledger.py") ;;
	go-*) program=("$scratch/ledger") ;;
	node-*) program=(node "$here/ledger/ledger.mjs") ;;
	esac
	"${program[@]}" "$2" "$3/topics/${1#*-}" "$4" >>"$1.$2" 2>>"$1.$2.err" &
}

# start_writers URL STAGE
start_writers() {
	local name
	rm -f stop
	writers=()
	for name in "${names[@]}"; do
		start_application "$name" write "$1" "$name-$2"
		writers+=($!)
	done
}

stop_writers() {
	local process
	touch stop
	for process in "${writers[@]}"; do
		wait "$process"
	done
}

# start_consumers URL
start_consumers() {
	local name
	for name in "${names[@]}"; do
		start_application "$name" read "$1" "$name"
		consumers[$name]=$!
	done
}

stop_consumers() {
	local process
	for process in "${consumers[@]}"; do
		stop_process "$process"
	done
}

count_stored() {
	grep -c ^stored "$1.write" || :
}

has_stored() {
	[ "$(count_stored "$1")" -ge "$2" ]
}

# Each writer stores more, and each consumer then gets the last record of its language's writer.
await_progress() {
	local name last
	local -A goal
	for name in "${names[@]}"; do
		touch "$name.write"
		goal[$name]=$(($(count_stored "$name") + 90))
	done
	for name in "${names[@]}"; do
		await_while "${consumers[$name]}" has_stored "$name" "${goal[$name]}"
		last=$(grep ^stored "$name.write" | tail -n 2 | sed -n '1s/^stored //p')
		await_while "${consumers[$name]}" grep -qxF "$last" "$name.read"
	done
}

# The numbers are those of the manual's steps. The consumers run all the time.
move_to_kafka() {
	local command
	start_writers http://localhost:9094 before
	start_consumers http://localhost:9094
	await_progress
	# 1 and 2
	install -m 600 /dev/null kafka.conf
	print_manual Session 'echo bootstrap' | sed "s/kafka1:[^ ]*/$kafka_servers/" | bash
	command=$(print_manual Session 'logbroker-kafka mirror')
	eval "$command" 2>mirror.err
	mirror=$!
	await_while $mirror has_topics
	# 3
	type_serve trial --read-only
	stop_process "$serve"
	fails grep 'will refuse' trial.err
	await_progress
	# 4 and 5
	stop_writers
	type_command 'while logbroker-kafka status' >status.err 2>&1
	type_command 'logbroker-kafka verify' >verify.err 2>&1
	# 6
	kill $mirror "$broker"
	wait $mirror
	wait "$broker"
	type_serve moved 'broker.ini --gateway'
	start_writers http://localhost:9094 moved
	# 7
	type_command 'ping --check' >ping.err
	type_command 'curl -f' >curl.err 2>&1
	await_progress
	stop_writers
	stop_consumers
	stop_process "$serve"
}

has_topics() {
	[ "$(run_kcat -L -J 2>/dev/null | jq '[.topics[].partitions[] | select(.leader >= 0)] | length')" = 5 ]
}

# start_machine 1|2: the machines share one network here, so each copy of broker.ini has its own addresses.
start_machine() {
	mkdir -p "machine$1"
	cp kafka.conf "machine$1"
	sed "s/127.0.0.1/10.0.0.$1/" broker.ini >"machine$1/broker.ini"
	cd "machine$1"
	type_serve "../machine$1" 'broker.ini --gateway' "$(print_serve_args)"
	cd ..
	machines[$1]=$serve
}

refuses_connections() {
	[ -z "$(ss -Htln src "10.0.0.$1:9094")" ]
}

kill_machine() {
	kill_process "${machines[$1]}"
	await refuses_connections "$1"
}

# post RECORD: prints the status and the header Logbroker-Stored.
post() {
	curl -sS -m 120 -o /dev/null -w '%{http_code} %header{logbroker-stored}' -d "$1" "$proxy/topics/orders"
}

has_unread_request() {
	[ -n "$(ss -Htn state established src 10.0.0.1:9094 | awk '$1 > 0')" ]
}

# The first machine gets a POST and dies, after the second has started. The ledgers would show a record that nginx passed on.
a_sent_post_is_not_passed_on() {
	local gateway sender
	[ "$(post refused-by-all)" = '502 no' ]
	start_machine 1
	await_while "$nginx" curl -fs -o /dev/null "$proxy/topics"
	gateway=$(pgrep -P "${machines[1]}")
	kill -STOP "$gateway"
	post sent-once >sent.out &
	sender=$!
	await has_unread_request
	start_machine 2
	kill -KILL "${machines[1]}" "$gateway"
	wait "${machines[1]}" 2>/dev/null || :
	wait $sender
	[ "$(<sent.out)" = '502 ' ]
	start_machine 1
}

list_leaders() {
	run_kcat -L -J 2>/dev/null | jq -c '[.topics | sort_by(.topic)[].partitions[].leader]'
}

all_replicas_are_in_sync() {
	run_kcat -L -J 2>/dev/null | jq -e '[.topics[].partitions[].isrs | length] | min == 3' >/dev/null
}

kill_each_serve_and_node() {
	local number leaders
	for number in 1 2; do
		kill_machine $number
		await_progress
		start_machine $number
		await_progress
	done
	for number in 0 1 2; do
		kafka_kill $number
		await_progress
		kafka_restart $number
		await_while "$nginx" all_replicas_are_in_sync
	done
	leaders=$(list_leaders)
	kafka_tool LeaderElectionCommand --bootstrap-server "$kafka_servers" --election-type preferred --all-topic-partitions \
	    >election.err
	await_while "$nginx" has_other_leaders "$leaders"
	await_progress
}

has_other_leaders() {
	local leaders
	leaders=$(list_leaders) && [ "$leaders" != "$1" ]
}

has_refused() {
	[ "$(grep -c ^refused "$1.write")" -gt "$2" ]
}

# With no serve left, each library must learn from nginx that its append stored nothing.
kill_both_serves() {
	local name
	local -A before
	for name in "${names[@]}"; do
		before[$name]=$(grep -c ^refused "$name.write" || :)
	done
	kill_machine 1
	kill_machine 2
	for name in "${names[@]}"; do
		await_while "$nginx" has_refused "$name" "${before[$name]}"
	done
	start_machine 1
	start_machine 2
	await_progress
}

# list_ledgers OUTCOME: "PARTITION OFFSET RECORD" for the records of $topic with this outcome.
list_ledgers() {
	sed -n "s/^$1 //p" ./*-"$topic.write" | sort
}

expect_none() {
	head >"$1.err"
	[ ! -s "$1.err" ]
}

compare_ledgers_with_kafka() {
	local name
	read_kafka -o beginning -f '%p %o %s\n' 2>kcat.err | sort -s -n -k 1,1 >kafka.log
	comm -23 <(list_ledgers stored) <(sort kafka.log) | expect_none lost-or-misplaced
	cut -d ' ' -f 3 kafka.log | sort >records
	uniq -d records | expect_none doubled
	{ list_ledgers stored; list_ledgers unknown; } | cut -d ' ' -f 3 | sort | comm -13 - records |
	    expect_none refused-but-stored
	for name in {python,go,node}-$topic; do
		await_while "${consumers[$name]}" has_lines "$name.read" "$(wc -l <kafka.log)"
		sort -s -n -k 1,1 "$name.read" | cmp - kafka.log
	done
	echo "kafka: machines, $topic: $(wc -l <kafka.log) records, each read once in each language; the writers saw" \
	    "$(cut -d ' ' -f 1 ./*-"$topic.write" | sort | uniq -c | xargs)"
}

applications_survive_the_move_and_each_kill() {
	local writers machines topic
	local -A consumers
	start_cluster 3 min.insync.replicas=2 broker.session.timeout.ms=6000 auto.leader.rebalance.enable=false
	printf '%s\n' '[broker]' 'listen = 127.0.0.1:9092' 'http = off' "control = $PWD/control.sock" "data_dir = $PWD/data" \
	    '[gateway]' 'listen = 127.0.0.1:9094' '[topics]' 'events = 4' 'orders = 1' >broker.ini
	logsupervisor -f broker.ini 2>broker.err &
	broker=$!
	await_while $broker grep -qs '^ready:' broker.err
	move_to_kafka

	for topic in events orders; do
		set_in_kafka message.timestamp.type=LogAppendTime
	done
	print_manual Display socket.timeout.ms >>kafka.conf
	prepare_nginx >nginx.conf
	start_nginx
	a_sent_post_is_not_passed_on
	start_consumers $proxy
	start_writers $proxy shared
	await_progress
	kill_each_serve_and_node
	kill_both_serves
	stop_writers
	for topic in events orders; do
		compare_ledgers_with_kafka
	done
	stop_consumers
	stop_process "$nginx"
	stop_process "${machines[1]}"
	stop_process "${machines[2]}"
	kafka_stop
}

unset LOGBROKER_ADDR
printf '%s\n' 'link set lo up' 'address add 10.0.0.1 dev lo' 'address add 10.0.0.2 dev lo' | ip -batch - || exit
env -C "$here/ledger" go build -buildvcs=false -o "$scratch/ledger" || exit
check applications_survive_the_move_and_each_kill
finish
