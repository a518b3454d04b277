#!/bin/sh
# What `make install` puts where, and takes away again; the unit as systemd judges it, and whether the broker asks the kernel for
# anything that the unit's filter refuses. As a test of make check, in the build directory: the directories come from the
# makefile. Ends with a line like Check's own, so that its sums include this.
set -u
srcdir=${srcdir:-.}
. "$srcdir/tests/kit/skip.sh"
checks=0
failures=0
tree=$(mktemp -d "$PWD/install.XXXXXX") || exit 1
supervisor=
trap '[ -z "$supervisor" ] || kill "$supervisor"; rm -rf "$tree"' EXIT
LC_ALL=C
export LC_ALL

# expect NAME COMMAND...: one check; what the command says is shown when it fails.
expect() {
	name=$1
	shift
	checks=$((checks + 1))
	if ! "$@" >"$tree/said" 2>&1; then
		sed 's/^/	/' "$tree/said"
		echo "tests/install/install.sh:1:F:install:$name:0: failed"
		failures=$((failures + 1))
	fi
}

# The options of the make that runs this are for its own targets.
run_make() {
	env -u MAKEFLAGS -u MFLAGS -u MAKELEVEL "$MAKE" "$@"
}

# ---- files ----

# Everything with its mode, libtool's own names of versions apart.
wanted() {
	cat <<LIST
755 $BINDIR/logbroker
755 $SBINDIR/logsupervisor
755 $PKGLIBEXECDIR/logworker
755 $PKGLIBEXECDIR/logbroker-journal
644 $INCLUDEDIR/logbroker.h
644 $INCLUDEDIR/logbroker-event.h
644 $LIBDIR/pkgconfig/liblogbroker.pc
644 $LIBDIR/pkgconfig/liblogbroker-event.pc
644 $LIBDIR/liblogbroker.a
644 $LIBDIR/liblogbroker-event.a
644 $DATADIR/bash-completion/completions/logbroker
644 $DATADIR/bash-completion/completions/logsupervisor
644 $DATADIR/zsh/site-functions/_logbroker
644 ${EXAMPLESDIR%/*}/NEWS
644 ${EXAMPLESDIR%/*}/UPGRADING
644 $EXAMPLESDIR/produce.c
644 $EXAMPLESDIR/follow.c
644 $EXAMPLESDIR/relay.c
644 $EXAMPLESDIR/Worker.java
644 $EXAMPLESDIR/buy.sh
644 $EXAMPLESDIR/nightly-backup.sh
644 $EXAMPLESDIR/from_kafka.py
644 $EXAMPLESDIR/load_postgres.py
644 $EXAMPLESDIR/relay_postgres.py
644 $EXAMPLESDIR/loader.service
644 $EXAMPLESDIR/relay.service
644 $EXAMPLESDIR/stock.py
644 $SYSCONFDIR/logbroker/broker.ini
644 $SYSUSERSDIR/logbroker.conf
644 $DATADIR/logbroker/prometheus-alerts.yml
644 $DATADIR/logbroker/grafana-dashboard.json
LIST
	find "$srcdir/etc/examples" -type f -printf "644 $EXAMPLESDIR/%f\n"
	(cd "$srcdir/client" && find python go node -name __pycache__ -prune -o -type f -printf "644 $DATADIR/logbroker/%p\n")
	[ "$UNITDIR" = no ] || echo "644 $UNITDIR/logbroker.service"
	[ "$UNITDIR" = no ] || echo "644 $UNITDIR/logbroker-journal.service"
	[ "$UNITDIR" = no ] || echo "644 $UNITDIR/logbroker-backup.service"
	[ "$WITH_GATEWAY" = no ] || echo "755 $SBINDIR/loggateway"
	if [ "$WITH_KAFKA" = yes ]; then
		echo "755 $BINDIR/logbroker-kafka"
		echo "644 $SYSUSERSDIR/logbroker-kafka.conf"
		echo "644 $EXAMPLESDIR/nginx-serve.conf"
		[ "$UNITDIR" = no ] || printf '644 %s/logbroker-kafka-%s.service\n' "$UNITDIR" mirror "$UNITDIR" serve
	fi
	for page in "$srcdir"/man/*.[1-8]; do
		[ "$WITH_KAFKA:${page##*/}" != no:logbroker-kafka.8 ] || continue
		[ "$WITH_GATEWAY:${page##*/}" != no:loggateway.8 ] || continue
		echo "644 $MANDIR/man${page##*.}/${page##*/}"
	done
}

there() {
	(cd "$1" && find . -type f -printf '%m /%P\n' | grep -v -e '/liblogbroker[a-z-]*\.la$' -e '/liblogbroker[a-z-]*\.so[.0-9]*$' | sort)
}

as_listed() {
	run_make install DESTDIR="$tree/dest" || return
	wanted | sort >"$tree/wanted"
	there "$tree/dest" | diff "$tree/wanted" -
}

each_installed_page_names_the_version() {
	! find "$tree/dest$MANDIR" -type f -exec grep -H '^\.Os' {} + | grep -vF ":.Os logbroker $VERSION"
}

the_sample_topic_has_one_partition_or_those_on_disk() {
	local file=$tree/dest$SYSCONFDIR/logbroker/broker.ini
	grep -x 'events = 1' "$file" && rm "$file" && mkdir -p "$tree"/dest/var/lib/logbroker/events-{0..3} &&
	    run_make install-data-local DESTDIR="$tree/dest" && grep -x 'events = 4' "$file"
}

the_sample_turns_the_gateway_on_if_it_is_built() {
	local address=off
	[ "$WITH_GATEWAY" = no ] || address=127.0.0.1:9094
	grep -x -A 1 '\[gateway\]' "$tree/dest$SYSCONFDIR/logbroker/broker.ini" | grep -x "listen = $address"
}

own_configuration_stays() {
	echo '; mine' >"$tree/dest$SYSCONFDIR/logbroker/broker.ini" && run_make install DESTDIR="$tree/dest" &&
	    run_make uninstall DESTDIR="$tree/dest" && grep -x '; mine' "$tree/dest$SYSCONFDIR/logbroker/broker.ini"
}

only_logbroker_kafka_needs_librdkafka() {
	! find "$tree/dest" -type f -perm -100 ! -name logbroker-kafka -exec "$READELF" -d {} + 2>/dev/null | grep rdkafka
}

nothing_else_stays() {
	[ "$(find "$tree/dest" ! -type d)" = "$tree/dest$SYSCONFDIR/logbroker/broker.ini" ] || { find "$tree/dest" ! -type d; return 1; }
}

# ---- manuals ----

# What refers to manuals that are not installed here apart.
manual_is_clean() {
	mandoc -Tlint -W style "$1" 2>&1 | grep -v -e 'referenced manual not found' -e 'outdated mandoc.db' >"$tree/lint"
	man --warnings -E UTF-8 -l -Tutf8 -Z "$1" 2>>"$tree/lint" >/dev/null
	cat "$tree/lint"
	[ ! -s "$tree/lint" ]
}

# ---- the unit, with the programs where they lie in the tree ----

unit=$tree/logbroker.service

unit_names_what_is_installed() {
	sed "s|\([= ]\)/|\1$tree/dest/|g" "$tree/dest$UNITDIR/logbroker.service" | grep -v '^#' >"$unit" || return
	for program in $(sed -n 's/^Exec[A-Za-z]*=\([^ ]*\).*/\1/p' "$unit"); do
		[ -x "$program" ] || { echo "$program"; return 1; }
	done
	[ -f "$(sed -n 's/^ExecStart=.* -f //p' "$unit")" ]
}

unit_is_valid() {
	systemd-analyze verify --man=no "$unit" >"$tree/verified" 2>&1
	status=$?
	cat "$tree/verified"
	[ $status -eq 0 ] && ! grep -q logbroker "$tree/verified"
}

# At most 1.5, as systemd counts.
unit_is_hardened() {
	systemd-analyze security --offline=true --threshold=15 --no-pager "$unit"
}

other_unit_is_valid_and_hardened() (
	unit=$tree/logbroker-$1.service
	sed "s|^ExecStart=|&$tree/dest|" "$tree/dest$UNITDIR/${unit##*/}" >"$unit" && unit_is_valid && unit_is_hardened
)

# expand SET...: the system calls of systemd's sets.
expand() {
	for set; do
		case $set in
		@*) expand $(systemd-analyze syscall-filter "$set" | sed -n 's/^    \([-@a-z0-9_]*\)$/\1/p') ;;
		*) echo "$set" ;;
		esac
	done
}

allowed() {
	expand $(sed -n 's/^SystemCallFilter=\([^~].*\)/\1/p' "$unit") | sort -u >"$tree/taken"
	expand $(sed -n 's/^SystemCallFilter=~\(.*\)/\1/p' "$unit") | sort -u >"$tree/left"
	# What is always allowed cannot be taken away.
	{ comm -23 "$tree/taken" "$tree/left"; expand @default; } | sort -u
}

# A session: a start, records in and out, workers that are replaced, told something else, killed and come back, a stop. By the programs of the build: installed
# ones find one another in their prefix alone.
session() {
	mkdir -p "$tree/run" || return
	cat >"$tree/run/broker.ini" <<INI
[broker]
listen = 127.0.0.1:0, localhost:0, unix:$tree/run/sock
http = 127.0.0.1:0
control = $tree/run/control.sock
data_dir = $tree/run/data
workers = 2
[topics]
a = 2
m = 1
[log]
segment_bytes = 64KiB
retention_bytes = 64KiB
retention_check_interval = 100ms
[topic m]
write_mode = mapped
INI
	[ "$WITH_GATEWAY" = no ] || printf '[gateway]\nlisten = unix:%s\n' "$tree/run/web" >>"$tree/run/broker.ini"
	strace -f -qq -o "$tree/run/calls" "$PWD/logsupervisor" -f "$tree/run/broker.ini" 2>"$tree/run/log" &
	tracer=$!
	tries=0
	until grep -q '^ready: ' "$tree/run/log"; do
		tries=$((tries + 1))
		kill -0 $tracer && [ $tries -lt 600 ] || { cat "$tree/run/log"; return 1; }
		sleep 0.1
	done
	supervisor=$(sed -n 's/^ready: .* pid=//p' "$tree/run/log")
	LOGBROKER_ADDR=unix:$tree/run/sock LOGBROKER_CONTROL=$tree/run/control.sock
	export LOGBROKER_ADDR LOGBROKER_CONTROL
	for topic in a/0 a/1 m; do
		seq 40000 | "$PWD/logbroker" produce -a forced "${topic%/*}" $(echo "$topic" | sed -n 's/.*\//-p /p') || return
		"$PWD/logbroker" tail -n 10 "$topic" || return
	done
	[ "$WITH_GATEWAY" = no ] || for option in -dx --get; do
		curl -fsS -m 60 --noproxy '*' --unix-socket "$tree/run/web" $option http://localhost/topics/a/0 >/dev/null || return
	done
	"$PWD/logbroker" restart-worker --all && "$PWD/logbroker" status || return
	sed -i 's/^workers.*/&\ndrain_timeout = 5s/' "$tree/run/broker.ini" && "$PWD/logbroker" reload || return
	for worker in $(cat "/proc/$supervisor/task/$supervisor/children"); do
		kill -9 "$worker" || :	# one that was replaced may have ended meanwhile
	done
	"$PWD/logbroker" --timeout 30s consume m >"$tree/run/out" || return
	kill "$supervisor"
	supervisor=
	wait $tracer
}

# Its name stands behind the pid.
uses_allowed_calls_only() {
	session || { cat "$tree/run/log"; return 1; }
	sed -n 's/^[0-9]* *\([a-z0-9_]*\)(.*/\1/p' "$tree/run/calls" | sort -u >"$tree/used"
	allowed >"$tree/allowed"
	[ -s "$tree/used" ] && [ -s "$tree/allowed" ] && comm -23 "$tree/used" "$tree/allowed" >"$tree/refused" && cat "$tree/refused" &&
	    [ ! -s "$tree/refused" ]
}

uses_allowed_families_only() {
	sed -n 's/^RestrictAddressFamilies=//p' "$unit" | tr ' ' '\n' | sort >"$tree/families"
	sed -n 's/^[0-9]* *socket\(pair\)\{0,1\}(\(AF_[A-Z0-9]*\),.* = [0-9].*/\2/p' "$tree/run/calls" | sort -u |
	    comm -23 - "$tree/families" | grep -v AF_NETLINK
	[ $? -eq 1 ]
}

echo "Running suite(s): install"
expect as_listed as_listed
expect each_installed_page_names_the_version each_installed_page_names_the_version
expect only_logbroker_kafka_needs_librdkafka only_logbroker_kafka_needs_librdkafka
for page in "$srcdir"/man/*.[1-8]; do
	if command -v mandoc >/dev/null && command -v man >/dev/null; then
		expect "manual_${page##*/}" manual_is_clean "$page"
	else
		skip "no mandoc or no man" "manual_${page##*/}"
	fi
done
if [ "$UNITDIR" = no ]; then
	skip "configured without a unit" unit_names_what_is_installed unit_is_valid unit_is_hardened \
	    uses_allowed_calls_only uses_allowed_families_only
else
	expect unit_names_what_is_installed unit_names_what_is_installed
	if command -v systemd-analyze >/dev/null; then
		expect unit_is_valid unit_is_valid
		expect unit_is_hardened unit_is_hardened
		expect backup_unit_is_valid_and_hardened other_unit_is_valid_and_hardened backup
		for verb in mirror serve; do
			if [ "$WITH_KAFKA" = no ]; then
				skip "$without_kafka" "${verb}_unit_is_valid_and_hardened"
			else
				expect "${verb}_unit_is_valid_and_hardened" other_unit_is_valid_and_hardened kafka-$verb
			fi
		done
		# A sanitizer has calls of its own, and is no friend of strace.
		if strace -qq -o /dev/null true 2>/dev/null && ! $NM logsupervisor | grep -q __asan_init; then
			expect uses_allowed_calls_only uses_allowed_calls_only
			expect uses_allowed_families_only uses_allowed_families_only
		else
			skip "no strace, or a sanitizer build" uses_allowed_calls_only uses_allowed_families_only
		fi
	else
		skip "no systemd-analyze" unit_is_valid unit_is_hardened uses_allowed_calls_only uses_allowed_families_only
	fi
fi
expect the_sample_topic_has_one_partition_or_those_on_disk the_sample_topic_has_one_partition_or_those_on_disk
expect the_sample_turns_the_gateway_on_if_it_is_built the_sample_turns_the_gateway_on_if_it_is_built
expect own_configuration_stays own_configuration_stays
expect nothing_else_stays nothing_else_stays
echo "$(((checks - failures) * 100 / checks))%: Checks: $checks, Failures: $failures, Errors: 0"
[ $failures -eq 0 ]
