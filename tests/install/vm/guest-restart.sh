# shellcheck shell=bash
# Tests of the listening sockets that systemd keeps during a restart. They have an installation of their own.

# listen_at ADDRESSES: sets the addresses of the gateway.
listen_at() {
	sed -i "/^\[gateway\]/,/^listen/s/^listen.*/listen = $1/" /etc/logbroker/broker.ini
}

# serves HOST:PORT
serves() {
	curl -fsS -m 60 -o /dev/null -H 'Host: localhost' "http://$1/topics/posts"
}

# refuses HOST:PORT...: a socket that is left in the store would accept the connection.
refuses() {
	local address
	for address; do
		prints 'Connection refused' bash -c "! : </dev/tcp/${address/://}" || return
	done
}

# stores COUNT: systemd keeps so many sockets.
stores() {
	await prints "^$1\$" property NFileDescriptorStore
}

# replaces_supervisor COMMAND...
replaces_supervisor() {
	local pid
	pid=$(property MainPID)
	"$@"
	expect '^active$' property ActiveState
	[ "$(property MainPID)" != "$pid" ]
}

an_upgrade_fails_no_post() {
	apt-get install -qy ./previous-logbroker.deb
	configure topics 'posts = 1'
	systemctl restart logbroker
	stores 2
	no_post_fails_in apt-get install -qy ./first-logbroker.deb
	runs_package first-logbroker.deb
	stores 2
}

# add_topic NAME: follows the advice of the reload.
add_topic() {
	configure topics "$1 = 2"
	expect 'run: systemctl restart logbroker\.service' logbroker reload --strict
	systemctl restart logbroker.service
	curl -fsS -m 60 -d hello "http://127.0.0.1:9094/topics/$1/1"
}

add_topics() {
	local number
	for number in 1 2 3 4 5; do
		add_topic added$number
		await_answers
	done
}

adding_topics_fails_no_post() {
	no_post_fails_in add_topics
	stores 2
}

a_reinstall_fails_no_post() {
	no_post_fails_in replaces_supervisor apt-get install -qy --reinstall ./first-logbroker.deb
	stores 2
}

# restart_at ADDRESSES COUNT: afterwards, systemd keeps COUNT sockets, including the broker's.
restart_at() {
	listen_at "$1"
	systemctl restart logbroker
	stores "$2"
}

add_change_and_remove_an_address() {
	restart_at '127.0.0.1:9094, 127.0.0.1:9095' 3
	serves 127.0.0.1:9095
	restart_at '127.0.0.1:9094, 127.0.0.1:9096' 3
	serves 127.0.0.1:9096
	refuses 127.0.0.1:9095 127.0.0.2:9096
	restart_at '127.0.0.1:9094, 0.0.0.0:9096' 3
	serves 127.0.0.2:9096
	restart_at '127.0.0.1:9094, 127.0.0.1:9096' 3
	serves 127.0.0.1:9096
	refuses 127.0.0.2:9096
	restart_at 127.0.0.1:9094 2
	refuses 127.0.0.1:9096
}

changes_of_another_address_fail_no_post() {
	no_post_fails_in add_change_and_remove_an_address
}

kill_supervisor() {
	kill -KILL "$(property MainPID)"
	await prints '^1$' property NRestarts
	await prints '^active$' property ActiveState
}

# The requests in progress may fail.
a_killed_supervisor_comes_back_and_refuses_no_client() {
	under_posts replaces_supervisor kill_supervisor
	expect '^$' sed -n /refused/p posts
	stores 2
}

a_stopped_service_refuses_clients() {
	systemctl stop logbroker
	refuses 127.0.0.1:9092 127.0.0.1:9094
	stores 0
	systemctl start logbroker
	serves 127.0.0.1:9094
}

a_start_with_a_bad_file_refuses_clients() {
	stores 2
	configure topics 'mistake = many'
	expect mistake sh -c '! logbroker reload'
	serves 127.0.0.1:9094
	expect failed sh -c '! systemctl restart logbroker'
	expect '^78$' property ExecMainStatus
	refuses 127.0.0.1:9092 127.0.0.1:9094
	stores 0
	sed -i /^mistake/d /etc/logbroker/broker.ini
	systemctl restart logbroker
	serves 127.0.0.1:9094
}

has_retried() {
	[ "$(property NRestarts)" -ge "$1" ]
}

# The occupied port is the broker's first address, so no retry listens even for a moment.
starts_that_keep_failing_refuse_clients() {
	local retries
	stores 2
	systemd-run --unit=occupant --socket-property=ListenStream=127.0.0.1:9097 true
	sed -i 's/^listen = 127.0.0.1:9092/listen = 127.0.0.1:9097, 127.0.0.1:9092/' /etc/logbroker/broker.ini
	expect failed sh -c '! systemctl restart logbroker'
	for retries in 0 1 2 3; do
		await has_retried $retries
		refuses 127.0.0.1:9092 127.0.0.1:9094
	done
	await prints '^1$' property ExecMainStatus
	stores 0
	systemctl stop occupant.socket
	await prints '^active$' property ActiveState
	stores 3
	no_post_fails_in systemctl restart logbroker
}

going_back_needs_no_stop() {
	no_post_fails_in apt-get install -qy --allow-downgrades ./previous-logbroker.deb
	runs_package previous-logbroker.deb
	expect '^ok$' logbroker status --check
	expect '^0$' property NRestarts
}
