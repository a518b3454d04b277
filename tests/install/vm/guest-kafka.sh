# shellcheck shell=bash
# The move to Kafka under the real units. Kafka is the mock cluster, so the units run the program with mock_admin.c.

start_mock() {
	dpkg-divert --local --rename /usr/bin/logbroker-kafka
	install logbroker-kafka /usr/bin
	# This build has the default prefix. The packaged one must name the directory that has loggateway.
	grep -qzx /usr/sbin /usr/bin/logbroker-kafka.distrib
	ln -s /usr/sbin/loggateway /usr/local/sbin
	printf 'topic %s\n' 'events 1' 'moved 1' 'busy 1' 'forced 4' 'private 1' 'journal 1' 'web 1' >mock.commands
	systemd-run --same-dir sh -c 'tail -f mock.commands | ./mock >mock.answers'
	await prints '^7$' grep -cx ok mock.answers
	install -m 640 -g logbroker-kafka /dev/null /etc/logbroker/kafka.conf
	echo "bootstrap.servers=$(head -n 1 mock.answers)" >/etc/logbroker/kafka.conf
}

the_kafka_units_wait_for_the_operator() {
	expect '^disabled$' property UnitFileState logbroker-kafka-mirror
	expect '^disabled$' property UnitFileState logbroker-kafka-serve
	expect 'Assertion failed' sh -c '! systemctl start logbroker-kafka-serve'
	# kafka.conf is missing. A unit that restarts never reaches this state.
	systemctl start logbroker-kafka-mirror
	await prints '^failed$' property ActiveState logbroker-kafka-mirror
	expect '^ok$' logbroker status --check
}

a_follower_continues_across_the_move_to_kafka() {
	local overrides=/etc/systemd/system/logbroker-kafka-mirror.service.d follower
	start_mock
	configure topics 'moved = 1'
	# The test of the upgrade has removed [gateway].
	printf '[gateway]\nlisten = 127.0.0.1:9094\n[topic moved]\nvisibility = written\nflush_interval = off\n' \
	    >>/etc/logbroker/broker.ini
	systemctl restart logbroker
	echo hello | logbroker produce moved
	timeout 280 logbroker follow --timeout 280 --from 0 -n 3 --checkpoint moved.position moved >followed &
	follower=$!
	mkdir $overrides
	printf '[Service]\nEnvironment=TOPICS=moved\n' >$overrides/override.conf
	systemctl enable --now logbroker-kafka-mirror
	echo before | logbroker produce moved
	systemctl restart logbroker # flushes
	await logbroker-kafka status -F /etc/logbroker/kafka.conf moved
	logbroker-kafka verify -F /etc/logbroker/kafka.conf moved
	touch /etc/logbroker/moved-to-kafka
	systemctl stop logbroker-kafka-mirror logbroker
	expect '^success$' property Result logbroker-kafka-mirror
	# The other topics are too large for the mock, so serve refuses to start until their logs are gone.
	expect 'failed' sh -c '! systemctl start logbroker-kafka-serve'
	await prints 'but its copy in Kafka ends at 0' journalctl -b -u logbroker-kafka-serve
	rm -r /var/lib/logbroker/{events,busy,forced,private,journal,web}-[0-9]
	systemctl enable --now logbroker-kafka-serve
	expect '^0.2$' logbroker produce --offsets moved <<<after
	wait $follower
	expect '^hello.before.after$' cat followed
}

the_serve_unit_sees_users_and_groups() {
	local socket=unix:/run/logbroker/sock
	check_access writer $socket produce allowed
	check_access reader $socket produce denied
	expect 'allowed: writer$' check_access reader $socket consume allowed
	sed -i 's/^allow_write = user:writer/&, user:reader/' /etc/logbroker/broker.ini
	systemctl reload logbroker-kafka-serve
	await check_access reader $socket produce allowed
}

# post_to_web RECORD: prints the HTTP status.
post_to_web() {
	curl -sS -m 60 -o /dev/null -w '%{http_code}' -d "$1" http://127.0.0.1:9094/topics/web/0
}

find_gateway_of_serve() {
	local pid
	pid=$(property MainPID logbroker-kafka-serve)
	tr -d ' ' <"/proc/$pid/task/$pid/children"
}

http_works_after_the_move_and_a_reload_changes_its_rights() {
	expect '^204$' post_to_web first
	expect '^first$' logbroker consume web
	printf '[topic web]\nallow_write = 127.0.0.2\n' >>/etc/logbroker/broker.ini
	systemctl reload logbroker-kafka-serve
	await prints '^403$' post_to_web denied
	curl -fsS -m 60 --interface 127.0.0.2 -d proxied http://127.0.0.1:9094/topics/web/0
	sed -i '$s/$/, 127.0.0.1/' /etc/logbroker/broker.ini
	systemctl reload logbroker-kafka-serve
	await prints '^204$' post_to_web allowed
}

serve_restarts_its_gateway_in_the_sandbox() {
	local pid
	pid=$(find_gateway_of_serve)
	expect 'Seccomp:.2' cat "/proc/$pid/status"
	kill -KILL "$pid"
	await prints 'the gateway ended with signal 9' journalctl -b -u logbroker-kafka-serve
	expect '^204$' post_to_web again
	expect '^0$' property NRestarts logbroker-kafka-serve
}

the_port_of_the_gateway_closes_with_serve() {
	systemctl stop logbroker-kafka-serve
	expect '^success$' property Result logbroker-kafka-serve
	expect '^7$' sh -c 'curl -s -m 60 http://127.0.0.1:9094/topics; echo $?'
	systemctl start logbroker-kafka-serve
	expect '^204$' post_to_web restarted
}

an_upgrade_restarts_serve_and_not_the_broker() {
	local pid
	pid=$(property MainPID logbroker-kafka-serve)
	apt-get install -qy --reinstall ./next-logbroker*.deb
	systemctl start logbroker logbroker-kafka-mirror
	expect '^inactive$' property ActiveState
	expect '^inactive$' property ActiveState logbroker-kafka-mirror
	[ "$(property MainPID logbroker-kafka-serve)" != "$pid" ]
	await prints '^hello.before.after$' logbroker -b unix:/run/logbroker/sock consume moved
	expect '^204$' post_to_web upgraded
}

# The mock cluster is gone, so serve keeps trying.
a_boot_starts_serve_and_not_the_broker() {
	await prints 'Connection refused' journalctl -b -u logbroker-kafka-serve
	expect '^activ' property ActiveState logbroker-kafka-serve
	systemctl stop logbroker-kafka-serve
	systemctl start logbroker logbroker-kafka-mirror # waits for the jobs of the boot
	expect '^inactive$' property ActiveState
	expect '^inactive$' property ActiveState logbroker-kafka-mirror
}
