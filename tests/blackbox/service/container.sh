#!/bin/bash
# The messages about the usual mistakes with a container: the volume's owner, the address, and a volume that is in use.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"

# The command is process 1, and has a network of its own. LeakSanitizer cannot run in every such place.
container=(env "ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0" unshare -rnpf --mount-proc --kill-child)

# configure LINES: for [broker].
configure() {
	printf '[broker]\nhttp = off\ncontrol = control.sock\ndata_dir = volume/data\n%b\n[topics]\nt = 1\n' "$1" >broker.ini
}

# start_container [COMMAND...]: the command runs the supervisor.
start_container() {
	mkdir -p volume
	: >broker.err
	"${container[@]}" "$@" logsupervisor -f broker.ini 2>>broker.err &
	outer=$!
	await grep -q ^ready: broker.err
}

stop_container() {
	kill "$(pgrep -P "$outer")"
	wait "$outer"
}

# permission_denied_names_both_users PATH MODE: the path belongs to another user.
permission_denied_names_both_users() {
	configure 'listen = unix:sock'
	mkdir -p "${1%/lock}"
	[ -e "$1" ] || : >"$1"
	cp "$build/logsupervisor" .
	chmod a+x "$scratch"
	chown -R 1234 .
	chown 9092 "$1"
	chmod "$2" "$1"
	has_status 1 setpriv --reuid 1234 --regid 1234 --clear-groups ./logsupervisor -f broker.ini 2>broker.err
	grep -q 'Permission denied' broker.err
	grep -q "runs as user 1234, but .*$1 belongs to user 9092 and has mode $2" broker.err
}

# loopback_gets_warnings COUNT LINES [COMMAND...]
loopback_gets_warnings() {
	configure "$2"
	printf '#!/bin/bash\n"$@" &\ntrap "kill $!" TERM\nwait $! || wait $!\n' | tee docker-init >script
	chmod +x docker-init script
	start_container "${@:3}"
	logbroker reload >reload.err
	stop_container
	[ "$(grep -c 'warning.* only on loopback.* listen in \[broker\] to 0.0.0.0:9092' broker.err || :)" -eq "$1" ]
}

# With PrivatePIDs=, systemd 257 names the outer process. The socket does not exist, so an attempt to notify leaves a warning.
process_1_notifies_its_manager() {
	configure 'listen = unix:sock\n[log]\nvisibility = written'
	NOTIFY_SOCKET=$PWD/notify SYSTEMD_EXEC_PID=4711 start_container
	stop_container
	grep -q 'cannot be notified' broker.err
}

another_container_does_not_name_itself_as_the_holder() {
	configure 'listen = unix:sock'
	start_container
	has_status 75 "${container[@]}" logsupervisor -f broker.ini 2>second.err
	"${container[@]}" logbroker repair volume/data 2>>second.err && return 1
	"${container[@]}" logbroker repair --apply volume/data 2>>second.err && return 1
	stop_container
	[ "$(grep -c 'a broker is running here; stop it first' second.err || :)" -eq 2 ]
	has_status 1 grep 'pid [0-9]' second.err
}

the_holders_in_the_same_container_are_named() {
	start_broker
	logbroker repair data 2>second.err && return 1
	stop_broker
	grep -qE "running here: pid $broker supervisor, [0-9]+ worker 0" second.err
}

echo "Running suite(s): container"
check the_holders_in_the_same_container_are_named
if setpriv --reuid 1234 --regid 1234 --clear-groups true 2>/dev/null; then
	check permission_denied_names_both_users volume 755
	check permission_denied_names_both_users volume 700
	check permission_denied_names_both_users volume/data 755
	check permission_denied_names_both_users volume/data 750
	check permission_denied_names_both_users volume/data/lock 640
else
	skip 'cannot change the user' permission_denied_names_both_users
fi
if "${container[@]}" ip link set lo up 2>/dev/null; then
	# shellcheck disable=SC2016 # the inner shell expands it
	container+=(sh -c 'ip link set lo up && exec "$@"' sh)
	check loopback_gets_warnings 1 ''
	check loopback_gets_warnings 1 'listen = unix:sock 127.0.0.1:9092 127.0.0.2:9092' ./docker-init
	check loopback_gets_warnings 0 '' ./script
	check loopback_gets_warnings 0 'listen = 127.0.0.1:9091 0.0.0.0:9092'
	check loopback_gets_warnings 0 'listen = unix:sock'
	[ ! -x "$build/loggateway" ] || check loopback_gets_warnings 0 '[gateway]\nlisten = 0.0.0.0:9094'
	check process_1_notifies_its_manager
	check another_container_does_not_name_itself_as_the_holder
else
	skip 'cannot create namespaces' loopback_gets_warnings process_1_notifies_its_manager \
	    another_container_does_not_name_itself_as_the_holder
fi
finish
