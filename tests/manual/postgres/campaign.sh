#!/bin/bash
# Four writers, two relays and two loaders under kills, freezes and migrations. Start it in the build directory.
#
#   campaign.sh ROUNDS   a round kills and freezes a writer, each relay, each loader, the broker and PostgreSQL;
#                        under each relay, it also rewrites the outbox and drops outbox_ends
#
# shellcheck disable=SC2317 # check calls the functions
# shellcheck source=tests/manual/postgres/kit.sh
. "$(dirname "$0")/kit.sh"
log_keys='visibility = durable'
declare -A pids=()

# keep_running NAME...: as a service manager would. The first relay and the first loader default to REPEATABLE READ.
# The second ones default to READ COMMITTED, and use the pooler.
keep_running() {
	local name database
	for name; do
		[[ -z ${pids[$name]:-} || ! -e /proc/${pids[$name]} ]] || continue
		database='postgresql://?options=-cdefault_transaction_isolation%3Drepeatable%5C%20read'
		[[ $name != *1 ]] || database=$pooled
		case $name in
		writer*) python3 "$here/writer.py" 2>>writers.log & ;;
		relay*) start_relay ;;
		loader*) start_loader ;;
		esac
		pids[$name]=$!
	done
}

has_tables() {
	keep_running relay{0,1} loader{0,1}
	sql 'SELECT FROM outbox, orders_position' >/dev/null 2>&1
}

has_moved_from() {
	local now
	keep_running writer{0..3} relay{0,1} loader{0,1}
	now=$(sql 'SELECT position FROM orders_position' 2>/dev/null) && [ "$now" != "$1" ]
}

# freeze ROUND PID: with its children. Each fifth round outlasts the relay's timeout.
freeze() {
	local processes
	mapfile -t processes < <(echo "$2"; pgrep -P "$2")
	kill -STOP "${processes[@]}" || :
	sleep $(($1 % 5 == 0 ? 6 : 0)).$((RANDOM % 10))
	kill -CONT "${processes[@]}" || :
} 2>/dev/null

# disturb ROUND kill|freeze VICTIM
disturb() {
	case $2:$3 in
	kill:broker) kill_broker && start_gateway ;;
	kill:postgres) kill_postgres && await slowly start_postgres ;;
	kill:*) { kill -KILL "${pids[$3]}" && wait "${pids[$3]}"; } 2>/dev/null || : ;;
	freeze:broker) freeze "$1" "$broker" ;;
	freeze:postgres) freeze "$1" "$postgres" ;;
	freeze:*) freeze "$1" "${pids[$3]}" ;;
	esac
}

deleters="pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ 'DELETE'"

is_blocked_or_idle() {
	keep_running "$1"
	gives t "SELECT EXISTS (SELECT FROM $deleters) OR NOT EXISTS (SELECT FROM outbox)"
}

# A blocked relay has a lock on that table. Ending its session leaves the sent rows in the outbox.
drop_ends() {
	sql "SELECT pg_terminate_backend(pid) FROM $deleters; SET lock_timeout = '1s'; DROP TABLE IF EXISTS outbox_ends" >/dev/null
}

# migrate rewrite|drop COPY: while this relay is idle, or between its append and its DELETE. The other one could hide a mistake.
migrate() {
	disturb 0 kill relay$((1 - $2))
	begin_migration 'LOCK outbox IN SHARE MODE'
	await is_blocked_or_idle "relay$2"
	case $1 in
	rewrite) commit_migration "ALTER TABLE outbox ALTER key TYPE text USING key || ''" ;;
	drop) await drop_ends && commit_migration '' ;;
	esac
}

# The writers' sessions must have ended, because one may still commit.
has_drained() {
	keep_running relay{0,1}
	gives 0 "SELECT count(*) FROM pg_stat_activity WHERE application_name = 'writer'" && gives 0 'SELECT count(*) FROM outbox'
}

run_campaign() {
	local round how victim copy
	start_pooler
	sql 'CREATE TABLE counters AS SELECT key::text, 0 AS n FROM generate_series(1, 40) AS key'
	await slowly has_tables
	await slowly has_moved_from ''
	for ((round = 1; round <= $1; round++)); do
		for how in kill freeze; do
			for victim in writer$((round % 4)) relay{0,1} loader{0,1} broker postgres; do
				sleep "0.$((RANDOM % 3))$RANDOM"
				disturb $round $how "$victim"
				await slowly has_moved_from "$(sql 'SELECT position FROM orders_position')"
			done
		done
		for how in rewrite drop; do
			for copy in 0 1; do
				migrate $how $copy
				await slowly has_moved_from "$(sql 'SELECT position FROM orders_position')"
			done
		done
	done
	for victim in writer{0..3}; do
		disturb 0 kill "$victim"
	done
	await slowly has_drained
	for victim in relay{0,1} loader{0,1}; do
		disturb 0 kill "$victim"
	done
	load_all
	sql 'SELECT key, generate_series(1, n) FROM counters' | sort -s -t'|' -k1,1 >committed
	logbroker consume orders >records
	sed 's/.*"key":"\([0-9]*\)","data":\([0-9]*\)}$/\1|\2/' records | sort -s -t'|' -k1,1 >logged
	sql "SELECT data->>'key', data->'data' FROM orders ORDER BY log_offset" | sort -s -t'|' -k1,1 >loaded
}

each_event_is_logged_and_loaded_once_and_in_order() {
	run_campaign "$1"
	[ -s committed ]
	cmp committed logged
	cmp committed loaded
	if grep Traceback relay.err loader.err; then return 1; fi
	echo "| $(($1 * 14)) kills and freezes, $(($1 * 4)) migrations, $(wc -l <committed) events," \
	    "$(grep -c 'may be stored' relay.err || true) unknown outcomes"
}

without_expect_events_are_doubled() {
	sed 's/ expect=end,//' "$relay_program" >unconditional.py
	relay_program=unconditional.py
	run_campaign 1
	[ -n "$(sort logged | uniq -d)" ]
}

make_postgres "$scratch/postgres" || exit
check with_servers each_event_is_logged_and_loaded_once_and_in_order "${1:?usage: $0 ROUNDS}"
[ "$1" -eq 1 ] || check with_servers without_expect_events_are_doubled
finish
