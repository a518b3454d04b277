# shellcheck shell=bash
# Runs Debian's PostgreSQL in a scratch directory, on a Unix socket only. Installing its packages would start a service.

# Fetches the packages into the current directory. Private package lists replace missing or old ones.
download_postgres() {
	local lists=(-o "Dir::State::Lists=$PWD/lists" -o "Dir::Cache=$PWD/lists") version
	mkdir -p lists/partial
	apt-get -qq "${lists[@]}" update	# it also fails if an unrelated source does
	version=$(apt-cache "${lists[@]}" depends postgresql | sed -n 's/.*Depends: postgresql-\([0-9]*\)$/\1/p')
	apt-get -qq "${lists[@]}" download "postgresql-$version" "postgresql-client-$version" && rm -r lists && touch complete
}

# PostgreSQL refuses to run as root. The capability lets its user reach a directory in root's home.
as_postgres=()
[ $EUID -ne 0 ] || as_postgres=(setpriv --reuid 65534 --regid 65534 --clear-groups --securebits +no_setuid_fixup
    --inh-caps +dac_read_search --ambient-caps +dac_read_search)

# make_postgres DIRECTORY: unpacks the programs and creates a cluster there. Sets PATH and the variables of libpq.
make_postgres() {
	local cache package
	cache=${XDG_CACHE_HOME:-~/.cache}/logbroker/postgresql-$(sed -n 's/^VERSION_CODENAME=//p' /etc/os-release)
	mkdir -p "$cache" "$1/cluster" || return
	[ -e "$cache/complete" ] || (cd "$cache" && download_postgres) || return
	for package in "$cache"/*.deb; do
		dpkg-deb -x "$package" "$1" || return
	done
	PATH=$(echo "$1"/usr/lib/postgresql/*/bin):$PATH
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

sql() {
	psql -qAt -v ON_ERROR_STOP=1 -c "$1"
}
