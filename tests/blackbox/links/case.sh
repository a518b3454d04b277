#!/bin/bash
# One case of run.sh, which starts it in an empty directory as the first process of new namespaces. The case A-B-C is the
# function case_A with the arguments B and C. The broker is on the near side of the link, and the clients are on the far side.
# Each case compares the lines of the files "sent" and "received".
# shellcheck disable=SC2317 # functions are called by name
set -eEu
here=$(dirname "$0")
name=$1
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/blackbox/links/link.sh
. "$here/link.sh"
# shellcheck source=tests/blackbox/links/forward.sh
. "$here/forward.sh"
trap 'fail "line $LINENO: $BASH_COMMAND"' ERR

examples=$build/client/examples
url=http://$near:9094/topics/t/0
began=$SECONDS

# fail REASON: ends the case.
fail() {
	printf '| %-22s %7d  FAIL: %s\n' "$name" $((SECONDS - began)) "$1"
	tail -qn 3 client.err broker.err 2>/dev/null | cut -c -200
	exit 1
}

# within SECONDS WHAT COMMAND...: repeats the command until it succeeds, and sets $took.
within() {
	local start=$SECONDS
	until "${@:3}"; do
		[ $((SECONDS - start)) -lt "$1" ] || fail "waited $1 s for $2"
		sleep 0.5
	done
	took=$((SECONDS - start))
}

# judge PROMISE [NOTE]: prints the row. Each record must have arrived "once", "at-least-once" or "at-most-once".
judge() {
	local missing foreign doubled
	read -r missing foreign doubled < <(awk '
	    FILENAME == "sent" { copies[$0] = 0; missing++; next }
	    { if (!($0 in copies)) foreign++; else if (copies[$0]++) doubled++; else missing-- }
	    END { print missing + 0, foreign + 0, doubled + 0 }' sent received)
	[ -s sent ] || fail 'nothing was sent'
	[ "$foreign" -eq 0 ] || fail "$foreign records were never sent"
	[[ $missing -eq 0 || $1 == at-most-once ]] || fail "$missing records are missing"
	[[ $doubled -eq 0 || $1 == at-least-once ]] || fail "$doubled records are doubled"
	printf '| %-22s %7d %8d %8d %8d%s\n' "$name" $((SECONDS - began)) "$(wc -l <sent)" "$missing" "$doubled" "${2:+  $2}"
}

# Raises the priority of a case that computes little, but must not wait for the processor while the others start.
raise_priority() {
	renice -n -15 $$ &>/dev/null || :
}

# print_records FIRST LAST: numbered lines of 1,000 bytes.
print_records() {
	seq -f "%07.0f $(printf %0991d 0)" "$1" "$2"
}

# start_near PARTITIONS LINK_ARGUMENT...: the link, and a broker with the topics t and other.
start_near() {
	start_link "${@:2}"
	address=$near:9092
	topics="t = $1"$'\n'"other = $1"$'\n[gateway]\n'"listen = $near:9094"
	start_broker
	: >received
}

count_stored() {
	logbroker topics "${1:-t}" | awk 'NR > 1 { sum += $4 } END { print sum + 0 }'
}

has_received() {
	[ "$(grep -cE '^(data: ?)?[0-9]{7} ' output)" -ge "$1" ]
}

is_listed() {
	[[ $(logbroker clients) == *$far_address* ]]
}

is_not() {
	! "$@"
}

is_writer() {
	[[ $1 =~ ^(produce|retry|put|post)$ ]]
}

# start_client CLIENT INPUT: sets $client to its process.
start_client() {
	local command
	case $1 in
	produce) command=(logbroker produce t) ;;
	retry) command=(logbroker produce --retry --timeout off t) ;;
	put) command=("$examples/produce" "$address" t) ;;
	post) command=(curl -fsS --noproxy '*' --data-binary @- "$url") ;;
	consume) command=(logbroker consume t) ;;
	follow) command=(logbroker follow --from earliest t) ;;
	events) command=(curl -fsSN --noproxy '*' "$url?offset=-1&live=sse") ;;
	get) command=("$examples/follow" "$address" t . end) ;;
	relay) command=("$examples/relay" "$address" t other) ;;
	esac
	: >output
	"${far[@]}" "${command[@]}" >>output 2>client.err <"$2" &
	client=$!
}

await_success() {
	wait "$client" || fail "exit status $?"
}

# collect CLIENT: writes the file "received".
collect() {
	case $1 in
	consume | follow) cat output ;;
	events) sed -nE 's/^data: ?([0-9])/\1/p' output ;;
	get) cut -d ' ' -f 3- output ;;
	relay) logbroker consume other ;;
	*) logbroker consume t ;;
	esac >received
}

# start_transfer CLIENT: starts to transfer the file "sent".
start_transfer() {
	is_writer "$1" || logbroker produce --batch-records 50 t sent
	began=$SECONDS
	start_client "$1" sent
}

# finish_transfer CLIENT PROMISE [NOTE]
finish_transfer() {
	if [[ $1 == follow || $1 == events ]]; then
		within 90 'all records' has_received "$(wc -l <sent)"
	else
		await_success
	fi
	collect "$1"
	judge "${@:2}"
}

transfer() {
	start_transfer "$1"
	finish_transfer "$1" once
}

# count_arrived CLIENT
count_arrived() {
	if is_writer "$1"; then count_stored; else wc -l <output; fi
}

# has_arrived CLIENT COUNT
has_arrived() {
	[ "$(count_arrived "$1")" -ge "$2" ]
}

# start_fed_client CLIENT: the client sends or reads the lines that we write to descriptor 3.
start_fed_client() {
	mkfifo input
	if is_writer "$1"; then
		start_client "$1" input
	else
		logbroker produce --batch-records 50 t <input &
		start_client "$1" /dev/null
	fi
	exec 3>input
}

feed_around_fault() {
	head -n 15000 sent
	until [ -e broken ]; do
		sleep 0.5
	done
	tail -n 5000 sent
}

# break_midway CLIENT FAULT...: runs the fault when the first of 20 MB have arrived at 10 Mbit/s. The last 5 MB wait for it, so
# that it hits the transfer on a busy machine too.
break_midway() {
	start_near 1 10 150
	print_records 1 20000 >sent
	start_fed_client "$1"
	feed_around_fault >&3 || : &
	exec 3>&-
	within 30 'the first records' has_arrived "$1" 1000
	"${@:2}"
	touch broken
}

# Each backlog takes longer than the timeouts of 30 s, or is more than a client reads ahead. With loss, some kinds of TCP reach
# only 1 Mbit/s.
case_backlog() {
	local -A records=([1]=8000 [2]=16000 [10]=20000 [lossy]=10000)
	if [ "$2" = lossy ]; then start_near 16 10 150 1; else start_near 16 "$2" 150; fi
	print_records 1 "${records[$2]}" >sent
	transfer "$1"
}

case_single() {
	start_near 1 1 150
	print_records 1 6000 >sent
	transfer "$1"
}

case_record() {
	start_near 1 1 150
	printf '%07000000d\n' 1 >sent
	transfer "$1"
}

# An outage that is shorter than the timeout ends no client. TCP itself may take as long again to resume.
case_dead() {
	local outage=10 promise=once
	[ "$1" != retry ] || outage=45 promise=at-least-once
	break_midway "$1" cut_link
	sleep $outage
	mend_link
	finish_transfer "$1" $promise "dead for $outage s"
}

case_router() {
	local count promise=once
	break_midway "$1" forget_connections
	if [ "$1" = produce ]; then
		wait "$client" || promise=at-most-once
		collect produce
		judge $promise
		return
	fi
	sleep 1		# packets that have passed the router still arrive
	count=$(count_arrived "$1")
	if [ "$1" = retry ]; then
		within 19 'more records' has_arrived retry $((count + 1))
		[ -s client.err ] || fail 'the outage was not reported'
		finish_transfer retry at-least-once "went on after $((took + 1)) s"
	else
		finish_transfer follow once
	fi
}

case_nat() {
	start_near 1 10 150 0 30
	pause_between_records "$1"
}

case_tls() {
	start_near 1 10 150 0 30
	start_tunnel
	pause_between_records "$1"
}

# print_tunnel_end TEXT: the display of broker.ini(5) that has TEXT. Its first two lines make a certificate.
print_tunnel_end() {
	awk -v RS='[.][BE]d[^\n]*\n' "/$1/" "$here/../../../man/broker.ini.5" |
	    sed "s/\\\\e/\\\\/; s/broker.example.org/$near/; s/TCP:127.0.0.1:9092/TCP:$address/"
}

# Afterwards, the tool on the far side reaches the broker through TLS.
start_tunnel() {
	print_tunnel_end OPENSSL-LISTEN >broker.sh
	print_tunnel_end TCP-LISTEN >client.sh
	head -qn 2 broker.sh client.sh | sh 2>openssl.err
	tail -n +3 broker.sh | sh 2>>client.err &
	tail -n +3 client.sh | "${far[@]}" sh 2>>client.err &
	far+=(env LOGBROKER_ADDR=127.0.0.1:9095)
	within 30 'the tunnel' is_reachable
}

is_reachable() {
	"${far[@]}" logbroker ping &>/dev/null
}

# pause_between_records CLIENT: pauses for longer than the NAT remembers an idle connection.
pause_between_records() {
	print_records 1 2 >sent
	start_fed_client "$1"
	pass_record "$1" 1
	sleep 45
	pass_record "$1" 2
	exec 3>&-
	finish_transfer "$1" once "the record took $took s"
}

# pass_record CLIENT NUMBER
pass_record() {
	print_records "$2" "$2" >&3
	within 20 "record $2" has_arrived "$1" "$2"
}

case_gone() {
	break_midway produce cut_link
	within 35 'the end of produce' is_not test -e "/proc/$client"
	wait "$client" && fail 'exit status 0 with unanswered records'
	collect produce
	judge at-most-once "exit after $took s"
}

# The stopped broker's window fills, as when it paces a producer or waits for a flush.
case_paused() {
	break_midway retry signal_broker STOP
	sleep 25
	signal_broker CONT
	finish_transfer retry once
}

case_vanished() {
	start_near 1 1 150
	print_records 1 8000 >sent
	start_transfer follow
	within 30 'the first records' has_arrived follow 1
	is_listed || fail 'the reader is not listed'
	cut_link
	within 45 'the reader to leave the list' is_not is_listed
	head -n "$(wc -l <output)" output >received
	judge at-most-once "listed for $took s"
}

# Begins a request of 1 MiB on each connection, and adds a byte every five seconds.
trickle() {
	local sockets=() socket
	trap '' PIPE
	ulimit -n 2048
	while [ ${#sockets[@]} -lt 1000 ]; do
		exec {socket}<>"/dev/tcp/${LOGBROKER_ADDR/://}" || return
		printf '\0\20\0\0\0\1\0\1\0\0\0\1' >&$socket
		sockets+=("$socket")
	done
	touch connected
	while sleep 5; do
		for socket in "${sockets[@]}"; do
			printf '\0' >&"$socket"
		done 2>/dev/null
	done
}

count_connections() {
	ss -Htn state established dst $far_address | wc -l
}

has_no_connection() {
	[ "$(count_connections)" -eq 0 ]
}

case_trickle() {
	local open
	raise_priority
	start_near 1 10 0
	"${far[@]}" bash -c "$(declare -f trickle); trickle" &
	within 30 '1,000 connections' test -e connected
	print_records 1 1000 >sent
	start_client produce sent
	await_success
	open=$(count_connections)
	[ "$open" -ge 1000 ] || fail "only $open connections were open beside the producer"
	within 45 'the broker to close them' has_no_connection
	collect produce
	judge once "closed after $took s"
}

# The load fills the link, and uses the other topic.
case_beside() {
	local number
	start_near 1 10 150
	if [ "$1" = flood ]; then
		yes "$(print_records 1 1)" | "${far[@]}" logbroker produce other &
	else
		print_records 1 60000 | logbroker produce -a forced other
		find data -name '*.log' -exec dd if={} iflag=nocache count=0 status=none \;
		"${far[@]}" logbroker consume other >/dev/null &
	fi
	load=$!
	start_client follow /dev/null
	for number in {1..10}; do
		print_records "$number" "$number" | tee -a sent | "${far[@]}" logbroker produce -a forced t
		within 10 "record $number" has_received "$number"
	done
	[ -e /proc/$load ] || fail "the $1 ended early"
	finish_transfer follow once
}

# make_cgroup CONTROLLER V1_FILE V1_VALUE V2_FILE V2_VALUE: makes a cgroup inside our own. run.sh removes it.
make_cgroup() {
	local parent file=$2 value=$3
	parent=/sys/fs/cgroup/$1$(sed -nE "s/^[0-9]+:(.*,)?$1(,[^:]*)?://p" /proc/self/cgroup)
	[ -d "/sys/fs/cgroup/$1" ] || parent=/sys/fs/cgroup$(sed -n 's/^0:://p' /proc/self/cgroup) file=$4 value=$5
	mktemp -d "$parent/links-XXXXXX" >cgroup && echo "$value" >"$(<cgroup)/$file"
}

run_limited_supervisor() {
	echo 0 >"$(<cgroup)/cgroup.procs"
	exec logsupervisor "$@"
}

# 32 producers with records of 1 MB, so that the broker holds many incomplete requests.
case_limit() {
	local -A limits=([memory]='memory.limit_in_bytes,64M,memory.max,64M' [cpu]='cpu.cfs_quota_us,3000,cpu.max,3000 100000')
	local limit number children producers=()
	IFS=, read -ra limit <<<"${limits[$1]}"
	make_cgroup "$1" "${limit[@]}" 2>/dev/null || { echo "SKIPPED $name: cannot limit $1 in a cgroup"; return; }
	supervisor=run_limited_supervisor start_near 4 50 150
	children=$(pgrep -P "$broker" -x logworker)
	for number in {1..32}; do
		seq -f "$number-%01000000.0f" 3 | tee "sent-$number" | "${far[@]}" logbroker produce t 2>>client.err &
		producers+=($!)
	done
	for client in "${producers[@]}"; do
		await_success
	done
	[ "$(pgrep -P "$broker" -x logworker)" = "$children" ] || fail 'a worker was restarted'
	cat sent-* >sent
	collect produce
	judge once
}

# On a link this long, the time of the fastest run is its round trips and little else.
case_trips() {
	local number start trips
	raise_priority
	start_near 1 10 500
	for number in {1..5}; do
		start=${EPOCHREALTIME/./}
		echo "$number" | tee -a sent | "${far[@]}" logbroker produce t
		echo $(((${EPOCHREALTIME/./} - start) / 500000)) >>trips
	done
	trips=$(sort -n trips | head -n 1)
	[ "$trips" -le 3 ] || fail "$trips round trips, expected 3"
	collect produce
	judge once "$trips round trips"
}

IFS=- read -ra words <<<"$name"
"case_${words[0]}" "${words[@]:1}"
