# shellcheck shell=bash
# Runs Debian's PostgreSQL and PgBouncer in a scratch directory, on Unix sockets only. Installing them would start services.

# shellcheck source=tests/kit/python.sh
. "$(dirname "${BASH_SOURCE[0]}")/../../kit/python.sh"

# Fetches the packages into the current directory. Private package lists replace missing or old ones.
download_postgres() {
	local lists=(-o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD/lists") version
	mkdir -p lists/partial
	apt-get -qq "${lists[@]}" update	# it also fails if an unrelated source does
	version=$(apt-cache "${lists[@]}" depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p')
	apt-get -qq "${lists[@]}" download "postgresql-$version" "postgresql-client-$version" pgbouncer &&
	    rm -r lists && touch complete
}

# PostgreSQL refuses to run as root. The capability lets its user reach a directory in root's home.
as_postgres=()
[ $EUID -ne 0 ] || as_postgres=(setpriv --reuid 65534 --regid 65534 --clear-groups --securebits +no_setuid_fixup
    --inh-caps +dac_read_search --ambient-caps +dac_read_search)

# make_postgres DIRECTORY: unpacks the programs and creates a cluster there. Sets PATH and the variables of libpq.
# python3 then has psycopg.
make_postgres() {
	local cache package
	use_venv 'psycopg[binary]==3.3.11' || return
	cache=${XDG_CACHE_HOME:-~/.cache}/logbroker/postgresql-$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
	mkdir -p "$cache" "$1/cluster" || return
	[[ -e $cache/complete && -n $(compgen -G "$cache/pgbouncer_*") ]] ||
	    (cd "$cache" && rm -f ./*.deb complete && download_postgres) || return
	for package in "$cache"/*.deb; do
		dpkg-deb -x "$package" "$1" || return
	done
	PATH=$(echo "$1"/usr/lib/postgresql/*/bin):$1/usr/sbin:$PATH
	unset "${!PG@}"
	export PGDATA=$1/cluster PGHOST=$1/cluster PGUSER=test PGDATABASE=postgres PSQLRC=/dev/null
	[ $EUID -ne 0 ] || chown 65534 "$PGDATA"
	"${as_postgres[@]}" initdb --no-sync --auth=trust --username=test --encoding=UTF8 --locale=C >/dev/null
}

# Sets $postgres to the server's process. The settings keep a killed server from leaving files in /dev/shm.
start_postgres() {
	"${as_postgres[@]}" postgres -k "$PGHOST" -c listen_addresses= -c jit=off -c dynamic_shared_memory_type=mmap \
	    >>"$PGDATA.log" 2>&1 &
	postgres=$!
	until pg_isready -q; do
		kill -0 $postgres || { tail -n 5 "$PGDATA.log" >&2; return 1; }
		sleep 0.05
	done
}

stop_postgres() {
	kill -QUIT "$postgres"
	wait "$postgres" || :
}

# configure_pooler DATABASE: the pool "pooled" gives its sessions to the transactions in turn.
configure_pooler() {
	printf '%s\n' '[databases]' "pooled = host=$PGHOST dbname=$1 user=test" '[pgbouncer]' "unix_socket_dir = $PGHOST" \
	    'auth_type = any' 'admin_users = test' 'pool_mode = transaction' 'server_round_robin = 1' \
	    'server_login_retry = 0' >"$PGDATA.ini"
}

# Starts PgBouncer with several sessions for $PGDATABASE. Sets $pooler to its process, and $pooled to the connection string.
start_pooler() {
	local clients=()
	configure_pooler "$PGDATABASE"
	pooled='port=6432 dbname=pooled'
	"${as_postgres[@]}" pgbouncer "$PGDATA.ini" >>"$PGDATA.log" 2>&1 &
	pooler=$!
	until pg_isready -q -d "$pooled"; do
		kill -0 $pooler || { tail -n 5 "$PGDATA.log" >&2; return 1; }
		sleep 0.05
	done
	for _ in 1 2 3; do
		psql "$pooled" -c 'SELECT pg_sleep(0.2)' >/dev/null &
		clients+=($!)
	done
	wait "${clients[@]}"
}

stop_pooler() {
	kill "$pooler"
	wait "$pooler" || :
}

sql() {
	psql -qAt -v ON_ERROR_STOP=1 -c "$1"
}
