#!/bin/bash
# A machine behind the nginx of SEVERAL MACHINES in logbroker-kafka(8) loses all packets. This part needs no Kafka: each machine
# is a broker, which has the same gateway as serve. The script runs in a network namespace of its own.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
here=$(dirname "$0")
if [ "${1:-}" != --in-namespace ]; then
	hash curl ip nft openssl python3 unshare && bash "$here/../../gateway/clients/unpack.sh" &&
	    exec unshare -rn "$0" --in-namespace
	exit 1
fi
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/kafka/real/recipe.sh
. "$here/recipe.sh"

# Each machine has one record, which names it.
start_machines() {
	local number
	nft flush ruleset
	for number in 1 2; do
		printf '%s\n' '[broker]' "listen = 10.0.0.$number:9092" 'http = off' "control = $PWD/control$number.sock" \
		    "data_dir = $PWD/data$number" 'workers = 1' '[gateway]' "listen = 10.0.0.$number:9094" '[topics]' 't = 1' \
		    >"broker$number.ini"
		logsupervisor -f "broker$number.ini" 2>"broker$number.err" &
		machines[number]=$!
		await grep -qs '^ready:' "broker$number.err"
		curl -fsS -m 120 -d "machine-$number" "http://10.0.0.$number:9094/topics/t"
	done
}

stop_all() {
	kill "$nginx" "${machines[@]}"
	wait
}

silence_first_machine() {
	nft 'table inet silence { chain input { type filter hook input priority 0; ip daddr 10.0.0.1 drop; }; }'
}

# follow NAME: sets follower.
follow() {
	curl -sN "$proxy/topics/t/records?live=sse" >"$1" &
	follower=$!
	await grep -qs machine- "$1"
}

has_ended() {
	[ ! -d "/proc/$1" ] || { sleep 0.5 && false; }
}

# The healthy machine's stream has been idle for longer.
only_the_event_stream_of_the_silent_machine_ends() {
	local healthy
	start_machines
	prepare_nginx >nginx.conf
	start_nginx
	curl -fsS -m 120 "$proxy/topics/t/records" | grep -qx machine-1
	follow healthy
	healthy=$follower
	follow silent
	grep -q machine-2 healthy
	grep -q machine-1 silent
	silence_first_machine
	await has_ended $follower
	curl -fsS -m 120 -d later "$proxy/topics/t"
	await grep -q later healthy
	kill $healthy
	stop_all
}

# append_200 RECORD: prints how often each status came.
append_200() {
	curl -s --no-progress-meter -m 120 -Z --parallel-max 16 -o /dev/null -w '%{http_code}\n' -d "$1" \
	    "$proxy/topics/t#[1-200]" | sort | uniq -c | xargs
}

# Since 1.29.7, nginx keeps connections to the machines by default. The test gives Debian's older nginx the same defaults.
no_later_append_has_an_unknown_outcome() {
	start_machines
	prepare_nginx >nginx.conf
	[ -n "${LOGBROKER_TEST_NGINX:-}" ] ||
	    sed -i 's/^http {/& proxy_set_header Connection "";/; s/upstream logbroker {/& keepalive 32;/' nginx.conf
	start_nginx
	[ "$(append_200 before)" = '200 204' ]
	silence_first_machine
	append_200 later >statuses.err
	[ "$(<statuses.err)" = '200 204' ]
	[ "$(logbroker -b 10.0.0.2:9092 consume t | grep -c later)" -eq 200 ]
	stop_all
}

printf '%s\n' 'link set lo up' 'address add 10.0.0.1 dev lo' 'address add 10.0.0.2 dev lo' | ip -batch - || exit
check no_later_append_has_an_unknown_outcome
check only_the_event_stream_of_the_silent_machine_ends
finish
