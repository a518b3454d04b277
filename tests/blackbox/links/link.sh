# shellcheck shell=bash
# A link with real TCP between two network namespaces. The script that sources this file is on the near side, with the broker.
# It needs /dev/net/tun, and root or user namespaces. For example:
#
#   #!/bin/bash
#   . tests/blackbox/links/link.sh
#   enter_namespaces "$@"                  # starts the script again; all its processes end with it
#   . tests/kit/shell.sh                   # takes the programs from LOGBROKER_BUILD
#   cd "$scratch"
#   start_link 2 150                       # 2 Mbit/s, a round trip of 150 ms
#   address=$near:0
#   start_broker                           # a plain command runs on the near side
#   seq 1000 | "${far[@]}" logbroker produce t
#   cut_link; sleep 5; mend_link; forget_connections

links=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
PATH+=:/usr/sbin:/sbin
near=192.0.2.1
far_address=192.0.2.2
isolate=(unshare --net --pid --mount-proc --kill-child)
[ "$EUID" -eq 0 ] || isolate+=(--map-root-user)

can_make_links() {
	[ -w /dev/net/tun ] && "${isolate[@]}" true 2>/dev/null
}

# enter_namespaces ARGUMENT...: runs the script again, as the first process of new namespaces.
enter_namespaces() {
	[ $$ -eq 1 ] || exec setpriv --pdeathsig KILL "${isolate[@]}" "$BASH" "$0" "$@"
}

# compile_rig NAME: builds NAME.c of this folder here. Make does not, so that the scripts also run against an earlier release.
compile_rig() {
	"${CC:-gcc}" -std=c23 -D_GNU_SOURCE -O2 -Wall -Wextra -Werror -o "$1" "$links/$1.c"
}

# start_link MBIT_PER_S ROUND_TRIP_MS [PERCENT_LOST [NAT_SECONDS]]: afterwards "${far[@]}" COMMAND runs on the far side.
# `far` is not a function, so that $! is the command's own process. $link_program may name a program that is built already.
start_link() {
	local answer
	[ $$ -eq 1 ] || { echo "$0: call enter_namespaces before start_link" >&2; exit 64; }
	[ -x "${link_program:=./link}" ] || compile_rig link
	mkfifo link.pipe
	"$link_program" "$1" "$2" "${3:-0}" "${4:-0}" >link.pipe &
	link=$!
	read -r answer <link.pipe && [ "$answer" = ready ] || return
	renice -n -20 $link &>/dev/null || :	# a real link does not wait for a processor
	far=(nsenter --target "$link" --net)
	print_ip_commands $near $far_address | ip -batch -
	print_ip_commands $far_address $near | "${far[@]}" ip -batch -
}

# print_ip_commands ADDRESS PEER
print_ip_commands() {
	printf '%s\n' 'link set lo up' "address add $1 peer $2 dev link0" 'link set link0 txqueuelen 10000 up'
}

# Drops all packets, and sends no error to either side.
cut_link() {
	kill -USR1 "$link"
}

mend_link() {
	kill -USR2 "$link"
}

# The router loses its table: open connections become mute, and new ones work.
forget_connections() {
	kill -HUP "$link"
}
