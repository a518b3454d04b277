#!/bin/bash
# A database vanishes without a reset, and the manual's connection string ends both programs. Start it in the build directory.
# It needs root, for a second network namespace in which socat passes connections to PostgreSQL.
#
# shellcheck disable=SC2317 # check calls the functions
if [ $$ -ne 1 ] && [ $EUID -eq 0 ] && unshare --net --pid --fork true; then
	exec unshare --net --pid --mount-proc --kill-child "$0"
fi
# shellcheck source=tests/manual/postgres/kit.sh
. "$(dirname "$0")/kit.sh"
# shellcheck source=tests/kit/skip.sh
. "$top/tests/kit/skip.sh"
PATH+=:/usr/sbin:/sbin

# Sets $far to a process in the database's namespace, and $database to the manual's string for it.
start_remote_database() {
	unshare --net socat TCP-LISTEN:5432,fork "UNIX-CONNECT:$PGHOST/.s.PGSQL.5432" &
	far=$!
	await grep -qx socat "/proc/$far/comm"
	ip link add near type veth peer name far address 02:00:00:00:00:02 netns $far
	ip address add 192.0.2.1/24 dev near
	ip link set near up
	ip neighbour add 192.0.2.2 lladdr 02:00:00:00:00:02 dev near	# so that no failed ARP reports the loss
	nsenter -t $far -n sh -c 'ip address add 192.0.2.2/24 dev far && ip link set far up'
	database="$(print_example tcp_user_timeout $manual | tr -d '"') host=192.0.2.2 dbname=$PGDATABASE user=test"
	await slowly pg_isready -q -d "$database"
}

# The first loader waits for an answer, so only keep-alives can end it. The others have unacknowledged bytes, or only connect.
the_programs_fail_within_a_minute() {
	local waiting sending began
	start_remote_database
	load_all
	start_relay
	table=copy start_loader
	sending=$loader
	hold_lock 'SELECT FROM orders_position FOR UPDATE'
	echo 1 | logbroker produce orders
	start_loader
	waiting=$loader
	await_blocked 1
	await slowly gives '1|4' 'SELECT (SELECT count(*) FROM copy), count(*) FROM outbox_ends'
	nsenter -t $far -n ip address flush dev far
	began=$SECONDS
	echo 2 | logbroker produce orders
	start_loader
	loader_fails_with 'timeout expired'
	fails_with "$waiting" loader.err 'timed out'
	fails_with "$sending" loader.err 'timed out'
	fails_with "$relay" relay.err 'timed out'
	echo "| a vanished database has ended both programs after $((SECONDS - began)) s"
	[ $((SECONDS - began)) -le 60 ]
}

if [ $$ -eq 1 ]; then
	ip link set lo up && make_postgres "$scratch/postgres" || exit
	check with_servers the_programs_fail_within_a_minute
else
	skip 'needs root' the_programs_fail_within_a_minute
fi
finish
