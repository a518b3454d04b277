#!/bin/bash
# logsupervisor --dev, as a user runs it.
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is test data
set -u
# shellcheck source=tests/kit/shell.sh
. "${srcdir:-.}/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "${srcdir:-.}/tests/kit/skip.sh"
as=()
top=$(realpath "${srcdir:-.}")

# start_dev NAME [ARGUMENT...]: the output goes to NAME.out, and the data below ${tmp:-tmp}.
start_dev() {
	install -d -m 777 "${tmp:-tmp}"
	TMPDIR=${tmp:-tmp} "${as[@]}" "${supervisor:-logsupervisor}" --dev "${@:2}" >"$1.out" 2>"$1.err" &
	broker=$!
	await grep -qs '^Ctrl-C' "$1.out"
}

# paste_commands NAME: runs the printed commands in another directory, without the build in PATH.
paste_commands() {
	"${as[@]}" env -C / PATH=/nonexistent /bin/sh -ec "$(grep '^  ' "$1.out" | grep -v '^  curl')" >pasted
	[ "$(grep -cx hello pasted)" = 1 ]
	grep -q serving pasted
}

is_empty() {
	[ -z "$(ls -A "$1")" ]
}

commands_work_and_a_signal_removes_the_data() {
	local tmp=$2
	start_dev a "${@:3}"
	paste_commands a
	signal_broker "$1"
	wait "$broker"
	is_empty "$tmp"
}

two_run_at_once_on_loopback_with_their_own_topics() {
	local first
	start_dev a orders=3 order
	first=$broker
	start_dev b
	paste_commands a
	grep -q 'produce orders$' a.out
	grep -qE '^ready: listen=127.0.0.1:[0-9]+ http=127.0.0.1:[0-9]+ .* partitions=4 ' a.err
	kill "$first"
	wait "$first"
	paste_commands b
	grep -q '^events  *0 ' pasted
	stop_broker
}

the_page_and_the_exported_variables_work() {
	local answer
	start_dev a
	exec 3<>"/dev/tcp/127.0.0.1/$(sed -n 's|^Live page: http://127.0.0.1:\(.*\)/$|\1|p' a.out)"
	printf 'GET / HTTP/1.0\r\n\r\n' >&3
	read -r answer <&3
	[[ $answer == *' 200 '* ]]
	LOGBROKER_ADDR=unix:/nonexistent sh -ec "$(grep '^  export' a.out); logbroker ping; logbroker reload" >/dev/null
	stop_broker
}

the_curl_commands_work() {
	start_dev a -- -x=2
	grep -qE '^gateway: address=127.0.0.1:[0-9]+$' a.err
	[ "$(no_proxy='*' sh -ec "$(grep '^  curl' a.out)" 2>curl.err)" = 'hello over HTTP' ]
	stop_broker
}

# The records fill both partitions, and more than one plain answer.
the_printed_read_gets_the_whole_topic() {
	start_dev a orders=2
	sh -ec "$(grep '^  export' a.out); seq -f %0100g 25000 | tee sent | logbroker produce orders"
	no_proxy='*' sh -ec "$(grep '^  curl.*/records' a.out)" 2>curl.err | sort | cmp - sent
	stop_broker
}

the_commands_for_a_json_topic_store_and_return_json() {
	start_dev a --json
	sh -ec "$(grep '^  echo' a.out)"
	[ "$(no_proxy='*' sh -ec "$(grep '^  curl' a.out)" 2>curl.err | tr -d '\n')" = '[{"hello":1},{"hello":2},{"hello":3}]' ]
	stop_broker
}

json_applies_to_every_topic() {
	start_dev a --json orders clicks=2
	no_proxy='*' curl -fsSI "$(sed -n 's/^gateway: address=//p' a.err)"/topics/{orders,clicks}/records >headers
	[ "$(grep -c '^Content-Type: application/json' headers)" = 2 ]
	stop_broker
}

an_attached_broker_ends_with_its_input() {
	mkdir tmp
	mkfifo input
	TMPDIR=tmp logsupervisor --dev --attached <input >a.out 2>a.err &
	broker=$!
	exec 3>input
	echo 'a line does not stop it' >&3
	await grep -qs '^Ctrl-C' a.out
	paste_commands a
	exec 3>&-
	wait "$broker"
	is_empty tmp
	is_refused 64 'needs a pipe' --attached </dev/null
}

# its_topics_wait_for_no_flush [OPTION]
its_topics_wait_for_no_flush() {
	start_dev a "$@"
	logsupervisor -T -f tmp/*/broker.ini >printed
	grep -q '^visibility = written ' printed
	stop_broker
}

# Sets $host to a loopback address that no other test uses.
choose_host() {
	host=127.$((BASHPID / 65536 + 1)).$((BASHPID / 256 % 256)).$((BASHPID % 256))
}

# Writes README's commands for the temporary broker to the file "commands", and starts the first.
start_broker_of_the_readme() {
	choose_host
	ln -s "$build" build
	sed -n "/^    .*127.0.0.1:919[24]/s/127.0.0.1/$host/gp" "$top/README.md" >commands
	TMPDIR=. sh -c "exec $(head -n 1 commands)" >a.out 2>a.err &
	broker=$!
	await grep -qs '^Ctrl-C' a.out
}

the_first_commands_of_the_readme_work() {
	start_broker_of_the_readme
	[ "$(no_proxy='*' sh -ec "$(tail -n +2 commands)" 2>curl.err | xargs)" = 'hello world hello world' ]
	stop_broker
}

the_first_program_of_the_readme_appends_and_reads() {
	start_broker_of_the_readme
	sed -n "/^\`\`\`python/,\${ /^\`\`\`$/q; /^\`/d; s/127.0.0.1/$host/; p }" "$top/README.md" >program.py
	[ "$(PYTHONPATH=$top/client/python python3 -B program.py)" = "0 b'order 7'" ]
	[ "$(PYTHONPATH=$top/client/python python3 -B program.py)" = "1 b'order 7'" ]
	stop_broker
}

# The first broker serves only to find free ports.
it_takes_fixed_addresses() {
	local names=(listen http) options
	choose_host
	[ ! -x "$build/loggateway" ] || names+=(gateway)
	names=("${names[@]/#/--}")
	start_dev a "${names[@]/%/=$host:0}"
	stop_broker
	mapfile -t options < <(grep -oE "(listen|http|address)=$host:[0-9]+" a.err | sed 's/^address/gateway/; s/^/--/')
	[ ${#options[@]} = ${#names[@]} ]
	start_dev b "${options[@]}" orders
	cmp <(grep -oE "$host:[0-9]+" a.err) <(grep -oE "$host:[0-9]+" b.err)
	paste_commands b
	is_refused 1 'in use' "${options[0]}"
	grep -q 'change --listen' a.err
	stop_broker
}

a_port_of_alertmanager_is_reported_with_the_key_to_change() {
	choose_host
	start_dev a --http "$host:9093"
	printf '[broker]\nlisten = %s:0\nhttp = %s:9093\ncontrol = off\ndata_dir = data\n[topics]\nt = 1\n' \
	    "$host" "$host" >second.ini
	timeout 60 logsupervisor -f second.ini 2>second.err || :
	grep -q 'Alertmanager.*change http in \[broker\]' second.err
	stop_broker
}

ping_recognizes_the_http_ports() {
	local address
	start_dev a
	while read -r address; do
		logbroker -b "${address#*=}" ping 2>ping.err || :
		grep -q 'this port speaks HTTP' ping.err
	done < <(grep -oE '(http|address)=[0-9.:]+' a.err)
	[ -s ping.err ]
	stop_broker
}

# A SIGTERM to all processes also begins a replacement. The stopped worker keeps this one unfinished.
# stop_during_hand_over SIGNAL: the frozen worker gets it when the supervisor has begun to stop the workers.
stop_during_hand_over() {
	local worker order
	start_dev a
	LOGBROKER_CONTROL=$(grep -o 'control=[^ ]*' a.err | cut -d= -f2)
	worker=$(list_children logworker)
	kill -STOP "$worker"
	logbroker restart-worker 0 2>order.err &
	order=$!
	await is_draining
	kill "$broker"
	await has_no_gateway
	kill "-$1" "$worker"
	wait $order || :
	grep -q 'the broker stops' order.err
}

a_stop_during_a_replacement_is_no_warning() {
	stop_during_hand_over CONT
	wait "$broker"
	has_status 1 grep -E 'cannot be replaced| error ' a.err
}

a_death_during_the_stop_is_not_blamed_on_the_successor() {
	stop_during_hand_over KILL
	has_status 1 wait "$broker"
	grep -q 'died (signal 9)' a.err
	has_status 1 grep 'instead of stopping cleanly' a.err
}

list_children() {
	local child
	for child in $(<"/proc/$broker/task/$broker/children"); do
		[ "$(<"/proc/$child/comm")" != "$1" ] || echo "$child"
	done
}

is_draining() {
	[[ $(logbroker status -o json) == *'"replacement":"draining"'* ]]
}

has_no_gateway() {
	[ -z "$(list_children loggateway 2>/dev/null)" ]
}

option_needs_dev() {
	local status=0
	logsupervisor "$1" -f missing.ini 2>a.err || status=$?
	[ $status = 64 ]
	grep -qE 'needs? --dev' a.err
}

the_removal_follows_no_link() {
	mkdir mine
	touch mine/file
	start_dev a
	ln -s "$PWD/mine" tmp/*/data
	stop_broker
	is_empty tmp
	[ -e mine/file ]
}

# The copy is in /tmp, because TMPDIR may be private or mounted noexec.
a_normal_user_runs_it_from_a_prefix_with_odd_characters() {
	local tmp=$prefix/tmp supervisor=$prefix/sbin/logsupervisor
	chmod 755 "$prefix"
	install -Dt "$prefix/sbin" "$build"/log{supervisor,worker}
	install -Dt "$prefix/bin" "$build/logbroker"
	[ $EUID -ne 0 ] || as=(setpriv --reuid 65534 --regid 65534 --clear-groups)
	start_dev a
	paste_commands a
	stop_broker
	is_empty "$tmp"
}

closing_the_terminal_removes_the_data() {
	mkdir tmp
	mkfifo keys
	TMPDIR=tmp SHELL=/bin/sh script -qc 'exec logsupervisor --dev' /dev/null <>keys >screen.err &
	await grep -qs '^Ctrl-C' screen.err
	{ kill -KILL $!; wait $! || :; } 2>/dev/null
	await is_empty tmp
}

# is_refused STATUS MESSAGE ARGUMENT...
is_refused() {
	local status=0
	mkdir refused
	TMPDIR=${tmp:-refused} timeout 60 logsupervisor --dev "${@:3}" 2>a.err || status=$?
	[ $status = "$1" ]
	grep -qF -- "$2" a.err
	is_empty refused
}

echo "Running suite(s): dev"
prefix=$(mktemp -d "/tmp/it's \$a prefix.XXXXXX")
trap 'rm -rf "$scratch" "$prefix"' EXIT
check commands_work_and_a_signal_removes_the_data INT 'with spaces ;#$x"'
check commands_work_and_a_signal_removes_the_data HUP "$(printf %0150d 0)" "$(printf %0249d 0)"
check commands_work_and_a_signal_removes_the_data TERM $'two\n  lines' -- -x=2
check two_run_at_once_on_loopback_with_their_own_topics
check an_attached_broker_ends_with_its_input
check the_page_and_the_exported_variables_work
if [ -x "$build/loggateway" ]; then
	check the_curl_commands_work
	check the_printed_read_gets_the_whole_topic
	check the_commands_for_a_json_topic_store_and_return_json
	check json_applies_to_every_topic
	check the_first_commands_of_the_readme_work
	if lack=$("$top/tests/kit/runtimes.sh" python3); then
		check the_first_program_of_the_readme_appends_and_reads
	else
		skip "$lack" the_first_program_of_the_readme_appends_and_reads
	fi
fi
check its_topics_wait_for_no_flush
check its_topics_wait_for_no_flush --json
check it_takes_fixed_addresses
check option_needs_dev --listen=127.0.0.1:0
check option_needs_dev --json
check the_removal_follows_no_link
check a_normal_user_runs_it_from_a_prefix_with_odd_characters
check closing_the_terminal_removes_the_data
for topic in '' '=1' .. a/b 'a b' %s "$(printf %0250d 0)"; do
	check is_refused 64 "'$topic': a topic name has" "$topic"
done
for count in '' 0 -1 1x 100000 18446744073709551617; do
	check is_refused 64 "'a=$count': the number of partitions" "a=$count"
done
check is_refused 64 "'a=1?[log]?': the number" $'a=1\n[log]\e'
check is_refused 64 "'a=2': the topic is named twice" a b a=2
for option in -fx -t -T; do
	check is_refused 64 'leave out -f, -t and -T' $option
done
for address in '' 9092 off 127.0.0.1:65536 unix:socket 'localhost ;:0'; do
	check is_refused 64 "--listen '$address'" --listen "$address"
done
check is_refused 64 "--http 'localhost?:0'" --http $'localhost\n:0'
check is_refused 64 "--http '127.0.0.1:1': the address is given twice" --listen 127.0.0.1:1 --http 127.0.0.1:1
check is_refused 64 "--gateway '127.0.0.1:1': the address is given twice" --gateway 127.0.0.1:1 --http 127.0.0.1:1
check a_port_of_alertmanager_is_reported_with_the_key_to_change
check ping_recognizes_the_http_ports
check a_stop_during_a_replacement_is_no_warning
check a_death_during_the_stop_is_not_blamed_on_the_successor
check is_refused 78 'use fewer partitions' {a..e}=99999
tmp=missing check is_refused 1 'set TMPDIR'
finish
