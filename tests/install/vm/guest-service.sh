# shellcheck shell=bash
# Tests of the packages and logbroker.service.

the_installed_service_runs_unprivileged_on_loopback() {
	apt-get install -qy ./first-*.deb
	expect '^active$' property ActiveState
	expect '^logbroker$' stat -c %U "/proc/$(property MainPID)/."
	expect 'Seccomp:.2' cat "/proc/$(property MainPID)/status"
	# shellcheck disable=SC2016 # awk's fields: the local addresses of listening sockets
	expect '^(0100007F:[0-9A-F]{4})+$' awk '$4 == "0A" { printf "%s", $2 }' /proc/net/tcp /proc/net/tcp6
	expect '^inactive$' property ActiveState logbroker-journal
}

the_commands_of_the_readme_work() {
	echo hello | logbroker produce events
	expect '^hello$' logbroker consume events
	expect events logbroker topics
	expect '^/var/lib/logbroker/events-0$' echo /var/lib/logbroker/events-*
	logbroker status
	expect '^ok' curl -fsS -m 30 http://127.0.0.1:9093/healthz
}

the_page_and_its_files_are_served() {
	local url=http://127.0.0.1:9093 files file
	expect 'Content-Security-Policy' curl -fsS -m 30 -D - -o page.html $url/
	files=$(grep -oP '(src|href)="/?\K[^":#]+(?=")' page.html)
	for file in $files status.json metrics; do
		curl -fsS -m 30 -o /dev/null "$url/$file"
	done
}

a_restart_adds_topics_and_a_unix_socket() {
	configure topics 'busy = 1\nforced = 4\nprivate = 1\njournal = 1\nweb = 1'
	sed -i 's|^listen = .*:9092|&, unix:/run/logbroker/sock|' /etc/logbroker/broker.ini
	configure broker 'workers = 2'
	# A periodic flush would hide a forced write that is acknowledged too early.
	printf '[topic forced]\nvisibility = written\nflush_interval = off\n' >>/etc/logbroker/broker.ini
	systemctl restart logbroker
	logbroker -b unix:/run/logbroker/sock topics busy forced private
}

the_gateway_works_in_the_sandbox_and_is_restarted() {
	local url=http://127.0.0.1:9094/topics/web/0 pid
	echo one | gzip | curl -fsS -m 30 -H 'Content-Encoding: gzip' --data-binary @- $url
	pid=$(logbroker status | sed -n 's/^gateway .* pid \([0-9]*\),.*/\1/p')
	expect 'Seccomp:.2' cat "/proc/$pid/status"
	kill -KILL "$pid"
	await prints 'gateway +serving[^[:cntrl:]]* 1 restarts' logbroker status
	expect '^one$' curl -fsS -m 30 $url
	expect '^0$' property NRestarts
}

# count_up FIRST: prints numbers until the file "stop" exists, then saves the last one in "sent".
count_up() {
	local number=$1
	until [ -e stop ]; do
		echo $((number++))
		((number % 50)) || sleep 0.02
	done
	echo $((number - 1)) >sent
}

await_busy_producer() {
	timeout 90 logbroker follow -n 200 busy >/dev/null
}

each_record_is_stored_once() {
	logbroker consume busy | cmp - <(seq "$(<sent)")
	echo "$(<sent) records, each once"
}

# under_load COMMAND...: one producer, without --retry, sends before, during and after the command.
under_load() {
	local producer
	rm -f stop
	trap 'touch stop' EXIT
	[ -e sent ] || echo 0 >sent
	count_up $(($(<sent) + 1)) | logbroker produce ${producer_timeout:+--timeout "$producer_timeout"} busy &
	producer=$!
	await_busy_producer
	"$@"
	await_busy_producer
	touch stop
	wait $producer
	each_record_is_stored_once
}

a_producer_continues_across_a_reload() {
	local pid
	pid=$(property MainPID)
	configure log 'segment_bytes = 64MiB'
	under_load systemctl reload logbroker
	expect "^$pid\$" property MainPID
	await prints 'segment_bytes[^[:cntrl:]]*applied' journalctl -u logbroker
}

a_producer_continues_across_a_restart() {
	under_load systemctl restart logbroker
}

a_producer_continues_across_the_upgrade_from_the_release() {
	apt-get install -qy ./previous-*.deb
	configure topics 'busy = 1'
	systemctl restart logbroker
	cp /etc/logbroker/broker.ini previous.ini
	seq 8 | logbroker produce events
	under_load apt-get install -qy ./first-logbroker.deb ./first-liblogbroker*.deb
	runs_package first-logbroker.deb
	cmp previous.ini /etc/logbroker/broker.ini
	logbroker consume events | sort | cmp - <(seq 8)
	the_broker_is_healthy_and_has_its_records
}

go_back() {
	systemctl stop logbroker
	logbroker verify /var/lib/logbroker
	apt-get install -qy --allow-downgrades ./previous-*.deb
}

# The broker is down while apt runs, which is slow in the emulator.
a_producer_continues_across_the_way_back() {
	producer_timeout=10m under_load go_back
	runs_package previous-logbroker.deb
	the_broker_is_healthy_and_has_its_records
}

# The next test starts as on a new machine.
remove_the_installation() {
	apt-get purge -qy '?name(logbroker)'
	rm -r /var/lib/logbroker
	rm -f sent
	userdel logbroker
}

# Without [gateway], an upgrade must not open its port (2386 in hexadecimal).
a_producer_continues_across_an_upgrade_that_keeps_broker_ini() {
	sed -i '/^\[gateway\]/,/^$/d' /etc/logbroker/broker.ini
	cp /etc/logbroker/broker.ini changed.ini
	under_load apt-get install -qy ./next-*.deb
	expect '\+next$' dpkg-query -W logbroker
	# The name of a replaced program ends with "(deleted)".
	expect '/logsupervisor$' readlink "/proc/$(property MainPID)/exe"
	cmp changed.ini /etc/logbroker/broker.ini
	# shellcheck disable=SC2016 # awk's fields
	expect '^$' awk '$4 == "0A" && $2 ~ /:2386$/' /proc/net/tcp /proc/net/tcp6
}

the_watchdog_replaces_a_hung_supervisor() {
	expect '^0$' property NRestarts
	kill -STOP "$(property MainPID)"
	await prints '^1$' property NRestarts
	await prints '^active$' property ActiveState
	expect "Failed with result 'watchdog'" journalctl -u logbroker
	the_broker_is_healthy_and_has_its_records
}

the_broker_is_healthy_and_has_its_records() {
	expect '^ok$' logbroker status --check
	each_record_is_stored_once
}

the_last_boot_stopped_the_broker_cleanly() {
	expect 'Deactivated successfully' journalctl -b -1 -n 3 UNIT=logbroker.service
}

# force_records PARTITION: sends records that name their partition and offset, and prints the acknowledgements.
# Only a few records are outstanding. Otherwise the latest acknowledgements would wait in a pipe and die with the guest.
force_records() {
	local offset ack
	coproc logbroker produce -a forced -p "$1" --linger 0 --offsets forced
	for ((offset = 0; ; offset++)); do
		printf '%d %01000d\n' "$1" $offset >&"${COPROC[1]}"
		[ $offset -ge 3 ] || continue
		read -r ack <&"${COPROC[0]}"
		echo "$ack"
	done
}

start_forced_writes() {
	local partition
	sync /vm --file-system # the installation and the files of earlier tests
	exec >/dev/ttyS2
	stty raw 115200 <&1
	for partition in 0 1 2 3; do
		force_records $partition &
	done
}

# has_forced_records PARTITION COUNT: the partition has at least so many records, and all its records are right.
has_forced_records() {
	local stored
	logbroker consume "forced/$1" >records
	stored=$(wc -l <records)
	echo "forced/$1: $2 acknowledged, $stored stored"
	[ "$stored" -ge "$2" ]
	seq -f "$1 %01000.0f" 0 $((stored - 1)) | cmp - records
	expect "^$1.$stored\$" logbroker produce -a forced -p "$1" --offsets forced <<<next
}

purge_keeps_the_data_and_says_where() {
	apt-get purge -qy logbroker liblogbroker0 liblogbroker-dev 2>&1 | tee purge.log
	grep -q /var/lib/logbroker purge.log
	[ ! -e /etc/logbroker/broker.ini ]
	expect '^inactive$' property ActiveState
	expect '^inactive$' property ActiveState logbroker-journal
	expect '^$' find /etc/systemd -name 'logbroker*'
}

a_new_installation_serves_the_kept_data() {
	apt-get install -qy ./next-*.deb
	expect '^hello$' logbroker consume events
	expect '^hello$' curl -fsS -m 30 http://127.0.0.1:9094/topics/events/0
	cp changed.ini /etc/logbroker/broker.ini
	systemctl restart logbroker
	the_broker_is_healthy_and_has_its_records
}
