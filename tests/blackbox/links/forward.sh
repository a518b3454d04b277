# shellcheck shell=bash
# The case "forward" of case.sh: the recipe of logbroker-operations(7), with the edge machine on the far side.
# shellcheck disable=SC2154,SC2034 # variables shared with case.sh, link.sh and kit/shell.sh

print_script() {
	sed -n '/^\.Ss Forward a topic/,/^\.S[sh] /p' "$here/../../../man/logbroker-operations.7" |
	    awk '/^\.Ed/ { exit } inside; /^\.Bd/ { inside = 1 }' |
	    sed "s/\\\\(aq/'/g; s/\\\\e/\\\\/g"
}

run_edge_supervisor() {
	exec "${far[@]}" logsupervisor "$@"
}

# start_site edge|central: each broker has a directory of that name, and its process in $brokers.
start_site() {
	local address=$near:9092 supervisor=logsupervisor topics='events = 4'
	[ "$1" = central ] || address=127.0.0.1:9092 supervisor=run_edge_supervisor topics+=$'\n[log]\nvisibility = durable'
	mkdir -p "$1"
	cd "$1" || exit
	start_broker
	cd ..
	brokers[$1]=$broker
	unset LOGBROKER_ADDR
}

# restart_site edge|central stop|kill
restart_site() {
	broker=${brokers[$1]}
	cd "$1" || exit
	"$2_broker"
	cd ..
	sleep 2
	start_site "$1"
}

# Does what the unit asks of systemd: runs the script again whenever it ends, and first ends what it left running.
keep_forwarding() {
	while :; do
		setsid "${far[@]}" sh forward-events &
		echo $! >forwarder
		wait $! || :
		kill -KILL -- -$! || :
		sleep 1
	done 2>>client.err
}

# Binary records with a newline, a NUL and a byte that is no UTF-8, until the file "enough" exists.
feed_edge() {
	local count=0 padding
	padding=$(printf %0200d 0)
	until [ -e enough ]; do
		# shellcheck disable=SC2046 # one argument for each record
		printf "\\0\\0\\0\\323%08d\\n\\0\\377$padding" $(seq $((count + 1)) $((count + 400))) |
		    "${far[@]}" logbroker produce --framing len32 -a forced --batch-records 100 --retry --timeout off events
		count=$((count + 400))
		sleep 0.5
	done 2>feeder.err
}

# list_records [PREFIX...]: each record with its partition, in the order of that partition.
list_records() {
	"$@" logbroker consume -o jsonl events | jq -r '"\(.partition) \(.payload_base64)"' | sort -s -n -k 1,1
}

count_central() {
	LOGBROKER_ADDR=$near:9092 count_stored events
}

has_more_than() {
	[ "$(count_central)" -gt "$1" ]
}

# suffer COMMAND...: causes a fault, after which records must arrive again.
suffer() {
	"$@"
	sleep 1
	within 60 "records after '$*'" has_more_than "$(count_central)"
}

cut_link_for() {
	cut_link
	sleep "$1"
	mend_link
}

# A pipe loses records here: its reader has saved the checkpoint, and its writer has not delivered them.
kill_all_in_outage() {
	cut_link
	sleep 4
	await kill_matching .
	forget_connections	# otherwise the kernel would still deliver the rest
	mend_link
}

find_in_recipe() {
	pgrep -s "$(<forwarder)" -f "$1"
}

# kill_in_recipe PATTERN: kills the process of the recipe whose command line matches, while a batch is on its way.
kill_in_recipe() {
	await find_in_recipe '^logbroker.* produce' >/dev/null
	sleep 0.4
	await kill_matching "$1"
}

kill_matching() {
	find_in_recipe "$1" | xargs kill -KILL 2>/dev/null
}

has_caught_up() {
	"${far[@]}" logbroker topics -o json --checkpoint events.pos | jq -e '[.. | .lag? | numbers] | add == 0' >/dev/null
}

# If systemd is installed, it must accept the unit.
check_unit() {
	sed "s|/usr/local/bin|$PWD|" "$here/../../../etc/examples/forward-events.service" >forward-events.service
	grep -qx Restart=always forward-events.service
	chmod +x forward-events
	! command -v systemd-analyze >/dev/null || [ -z "$(systemd-analyze verify ./forward-events.service 2>&1)" ]
}

case_forward() {
	local -A brokers
	local feeder
	print_script | sed "s/central:/$near:/; s,/var/lib/forward/,," >forward-events
	check_unit
	start_link 10 150
	start_site central
	start_site edge
	feed_edge &
	feeder=$!
	sleep 2		# the first run must also forward older records
	keep_forwarding &
	suffer true
	suffer kill_in_recipe '^logbroker follow'
	suffer kill_in_recipe '^logbroker.* produce'
	suffer kill_in_recipe '^sh -ec'
	suffer kill_all_in_outage
	suffer cut_link_for 35
	suffer forget_connections
	suffer restart_site central stop
	suffer restart_site central kill
	suffer restart_site edge stop
	suffer restart_site edge kill
	touch enough
	wait $feeder
	within 60 'a lag of 0' has_caught_up
	# The feeder may have doubled records when the edge broker was killed.
	list_records "${far[@]}" | awk '!seen[$0]++' >sent
	LOGBROKER_ADDR=$near:9092 list_records >received
	awk '!seen[$0]++' received | cmp -s - sent || fail 'without its doubles, the copy differs from the original'
	judge at-least-once
}
