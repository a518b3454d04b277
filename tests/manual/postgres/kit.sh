# shellcheck shell=bash
# Sourced by the tests in this folder, which start in the build directory.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/../../gateway/clients/common.sh"
# shellcheck source=tests/manual/postgres/server.sh
. "$here/server.sh"
# shellcheck source=tests/kit/gaps.sh
. "$top/tests/kit/gaps.sh"
export PYTHONPATH=$top/client/python:$top/client/examples PYTHONDONTWRITEBYTECODE=1
program=$top/client/examples/load_postgres.py
relay_program=$top/client/examples/relay_postgres.py
manual=logbroker-postgres.7
partitions=4
more_topics=$'orders = 4\nother = 1'

# Starts a broker, and PostgreSQL with an empty database. A failed test has left a killed server.
start_servers() {
	choose_own_address
	address=$host:0
	start_gateway
	address=$LOGBROKER_ADDR
	await slowly start_postgres
	createdb "test$checks"
	export PGDATABASE=test$checks
}

with_servers() {
	start_servers
	"$@"
	[ -z "${pooler:-}" ] || stop_pooler
	stop_broker
	kill -INT "$postgres"	# after stop_postgres, the next start would flush each file of all earlier tests
	wait "$postgres"
}

start_loader() {
	python3 "$program" "http://$gateway/topics/${topic:-orders}" "${database:-}" "${table:-orders}" "$@" \
	    2>>loader.err &
	loader=$!
}

stop_loader() {
	kill "$loader"
	wait "$loader"
}

load_all() {
	start_loader --until now
	wait "$loader"
}

# fails_with PID FILE PATTERN: the process exits with 1, and its messages in FILE match.
fails_with() {
	local status=0
	wait "$1" || status=$?
	[ $status -eq 1 ]
	grep -qE "$3" "$2"
	if grep Traceback "$2"; then return 1; fi
}

loader_fails_with() {
	fails_with "$loader" loader.err "$1"
}

# gives RESULT QUERY
gives() {
	[ "$(sql "$2" 2>/dev/null)" = "$1" ]
}

# print_commands TEXT [PAGE]
print_commands() {
	print_example "$1" "${2:-$manual}" |
	    sed "s/^\$ //; s/\\\\(aq/'/g; s/127.0.0.1:9194/$gateway/; s,python3 ,python3 $top/,"
}

type_commands() {
	print_commands "$@" | bash -e
}

# start_service USER: runs the command of the shipped unit as that role.
start_service() {
	local command
	command=$(sed -n '/^ExecStart=/{N;s///;p}' "$top/client/examples/$1.service" |
	    sed "s,/opt/logbroker-venv/bin/,,; s,/opt,$top/client/examples," |
	    sed "s/localhost:[0-9]*/$gateway/; s/dbname=[a-z]*/dbname=$PGDATABASE/")
	PGUSER=$1 bash -c "exec $command" 2>"$1.err" &
}

set_isolation() {
	sql "ALTER DATABASE $PGDATABASE SET default_transaction_isolation = '$1'"
}

# begin_migration STATEMENT: returns when the statement has run, or waits for a lock. Its transaction stays open.
begin_migration() {
	exec {migration_input}> >(PGAPPNAME=migration psql -q -v ON_ERROR_STOP=1)
	migration=$!
	echo "BEGIN \; $1;" >&"$migration_input"
	await gives 1 "SELECT count(*) FROM pg_stat_activity
	    WHERE application_name = 'migration' AND (state = 'idle in transaction' OR wait_event_type = 'Lock')"
}

# commit_migration LAST_STATEMENT
commit_migration() {
	echo "$1; COMMIT; \q" >&"$migration_input"
	exec {migration_input}>&-
	wait "$migration"
}

# hold_lock STATEMENT
hold_lock() {
	PGAPPNAME=holder sql "BEGIN; $1; SELECT pg_sleep(600)" >/dev/null 2>&1 &
	await slowly gives 1 "SELECT count(*) FROM pg_stat_activity WHERE wait_event = 'PgSleep'"
}

release_lock() {
	gives t "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE application_name = 'holder'"
}

# await_blocked SESSIONS [PATTERN]
await_blocked() {
	await slowly gives "$1" "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query ~ '${2:-UPDATE}'"
}

kill_postgres() {
	kill -STOP "$postgres"
	# shellcheck disable=SC2046 # one word for each child
	kill -KILL $(pgrep -P "$postgres") "$postgres" || :
	wait "$postgres" || :
} 2>/dev/null

start_relay() {
	python3 "$relay_program" "http://$gateway/topics/${topic:-orders}" "${database:-}" "${table:-outbox}" \
	    2>>relay.err &
	# shellcheck disable=SC2034 # for the tests
	relay=$!
}

# type_sql TEXT [PAGE]: runs the manual's statements that contain TEXT.
type_sql() {
	print_example "$1" "${2:-$manual}" | sed "s/\\\\(aq/'/g" | psql -qAt -v ON_ERROR_STOP=1
}

# overlap_first_starts START: calls START twice. A lock on the catalog stops both before either has created a table.
overlap_first_starts() {
	hold_lock 'LOCK pg_type IN SHARE MODE'
	"$@"
	"$@"
	await slowly gives 2 "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND usename = 'test'"
	release_lock
}

# Each session of the pool must be as new.
pool_has_no_state() {
	gives 0 "SELECT count(*) FROM pg_locks WHERE locktype = 'advisory'"
	gives 0 "SELECT count(*) FROM pg_proc WHERE proname = 'refusal'"
	for _ in 1 2 3; do
		[ "$(psql "$pooled" -Atc 'SELECT count(*) FROM pg_prepared_statements')" = 0 ]
	done
}
