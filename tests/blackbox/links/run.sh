#!/bin/bash
# Runs clients over slow, long and broken links, and prints a row for each case. It needs root and /dev/net/tun.
#
#   LOGBROKER_BUILD=DIR tests/blackbox/links/run.sh [CASE...]
#
# DIR must have the programs of client/examples too. A CLIENT has its default settings. The writers are produce, put (the
# example produce.c) and post (curl); the readers are consume, get (follow.c) and relay (relay.c).
#
#   backlog-CLIENT-LINK  a backlog in 16 partitions, at 150 ms; LINK is 1, 2 or 10 Mbit/s, or lossy: 10 Mbit/s and 1 % loss
#   single-CLIENT        a backlog in one partition at 1 Mbit/s
#   record-CLIENT        a record of 7 MB at 1 Mbit/s
#   dead-CLIENT          the link is dead for a while; also with retry (produce --retry), follow and events (an event stream)
#   router-CLIENT        a router loses its table
#   nat-CLIENT           a NAT forgets a connection after 30 idle seconds
#   tls-CLIENT           the same through the socat recipe of broker.ini(5)
#   gone                 the link stays dead, and produce reports that after its timeout
#   paused               a silent broker that acknowledges TCP gets no record twice from --retry
#   vanished             a reader whose machine vanishes leaves the list of clients
#   trickle              1,000 senders that trickle are closed, while another one is served
#   beside-LOAD          forced writes and a follower beside a flood or a replay
#   limit-RESOURCE       a flood of a broker with 64 MiB of memory, or a cpu quota of 0.03
#   trips                the round trips of "echo x | logbroker produce t"
#   forward              the recipe of logbroker-operations(7), through outages and kills
#
# The cases mostly wait, so they run side by side. case.sh has their limits. LOGBROKER_TEST_KEEP=1 keeps the logs.
set -u
here=$(dirname "$(realpath "$0")")
LOGBROKER_BUILD=$(realpath "${LOGBROKER_BUILD:-.}")
export LOGBROKER_BUILD
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$here/../../kit/skip.sh"
# shellcheck source=tests/blackbox/links/link.sh
. "$here/link.sh"

cases=(forward backlog-{produce,put,consume,get,relay}-{1,2,10,lossy} single-{consume,get} record-{produce,post,consume,get}
    dead-{produce,put,retry,follow,events} router-{produce,retry,follow} nat-{produce,put,follow} tls-{produce,follow}
    gone paused vanished trickle beside-{flood,replay} limit-{memory,cpu} trips)
case_seconds=200

# A case has its own namespaces, so its processes and devices end with it. Only its cgroup remains.
clean_up() {
	local file
	trap '' INT TERM HUP
	{ jobs -pr | xargs -r kill -KILL; wait; } 2>/dev/null
	for file in "$scratch"/*/cgroup; do
		[ ! -s "$file" ] || await rmdir "$(<"$file")" 2>/dev/null
	done
	if [ -n "${LOGBROKER_TEST_KEEP:-}" ]; then
		echo "logs are in $scratch"
	else
		rm -rf "$scratch"
	fi
}

# start_case NUMBER NAME
start_case() {
	mkdir "$1-$2" || exit
	env -C "$1-$2" TMPDIR="$PWD/$1-$2" link_program="$PWD/link" setpriv --pdeathsig KILL timeout -s KILL --foreground \
	    $case_seconds setpriv --pdeathsig KILL "${isolate[@]}" "$here/case.sh" "$2" >"$1-$2/result" 2>&1 &
	pids[$1]=$!
}

# report_case NUMBER NAME
report_case() {
	local status=0
	wait "${pids[$1]}" || status=$?
	cat "$1-$2/result"
	checks=$((checks + 1))
	[ $status -ne 0 ] || return 0
	[ $status -ne 137 ] || printf '| %-22s FAIL: no end after %d s\n' "$2" $case_seconds
	echo "$0:1:F:links:$2:0: failed"
	failures=$((failures + 1))
}

[ $# -gt 0 ] || set -- "${cases[@]}"
for name; do
	[[ " ${cases[*]} " == *" $name "* ]] || { echo "$0: unknown case '$name' (known: ${cases[*]})" >&2; exit 64; }
done
for program in logsupervisor loggateway client/examples/{produce,follow,relay}; do
	[ -x "$build/$program" ] || { echo "$0: $build has no $program; build it, or set LOGBROKER_BUILD" >&2; exit 64; }
done
if ! can_make_links; then
	skip 'needs root and /dev/net/tun' "$@"
	finish
	exit
fi

cd "$scratch" || exit
trap clean_up EXIT
trap 'exit 130' INT TERM HUP
compile_rig link || exit
pids=()
for ((number = 1; number <= $#; number++)); do
	start_case $number "${!number}"
	sleep 0.3	# staggers the starts of the cases
done
echo '| case                   seconds  records  missing  doubled'
for ((number = 1; number <= $#; number++)); do
	report_case $number "${!number}"
done
finish
