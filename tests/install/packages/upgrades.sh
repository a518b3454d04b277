# shellcheck shell=bash
# The checks of checks.sh that upgrade from the newest release under load, and go back. /tmp/build has the packages of both.
: "${configuration:?}"
version=	# of the new packages; checks.sh sets it
broker=
previous=$(dpkg-deb -f /tmp/previous/logbroker_*.deb Version)

# run_manual_command OPTION [SED_SCRIPT]: runs the manual's apt command with that option, and accepts each default answer.
run_manual_command() {
	local command
	command=$(grep "^# apt install $1 " logbroker-operations.7 | sed "s/^# //; ${2-}")
	(cd build && bash -c "$command") < <(yes '')
}

describe_configuration() {
	stat -c '%N %U:%G %a %y' "$configuration"
	cat "$configuration"
}

# runs_version VERSION: both packages can report the same version of the programs, so this compares the program itself.
runs_version() {
	[ "$(dpkg-query -W -f '${Version}\n' logbroker liblogbroker0 liblogbroker-dev | uniq)" = "$1" ]
	dpkg-deb --fsys-tarfile build/logbroker_"$1"_*.deb | tar -xO ./usr/sbin/logsupervisor | cmp - "/proc/$broker/exe"
	describe_configuration | diff described -
	[ "$(list_ports)" = "$ports" ]
}

# Prints the numbers from 0 until the file "stop" exists, and keeps them in "sent". So each record contains its offset.
count_up() {
	local number=0
	until [ -e stop ]; do
		seq $number $((number + 49))
		number=$((number + 50))
		sleep 0.01
	done | tee sent
}

# Sends each number once. The file "posted" has those that the gateway has acknowledged.
post_numbers() {
	local number=0
	until [ -e stop ]; do
		number=$((number + 1))
		if curl -fs -m 60 -d $number http://127.0.0.1:9094/topics/events/1; then
			echo $number
		else
			sleep 0.1
		fi
	done >posted
}

# await_lines FILE COUNT
await_lines() {
	local deadline=$((SECONDS + 120))
	until [ "$(wc -l <"$1")" -ge "$2" ]; do
		[ $SECONDS -lt $deadline ]
		sleep 0.1
	done
}

# Each client gets further, and a job of the installed tool continues from its checkpoint.
the_load_continues() {
	await_lines acknowledged $(($(wc -l <acknowledged) + 5000))
	await_lines followed "$(wc -l <acknowledged)"
	await_lines posted $(($(wc -l <posted) + 20))
	logbroker consume --checkpoint position events/0 >>consumed
	wc -l acknowledged posted
}

# The producer has no --retry, so it may not repeat a record.
the_release_runs_under_load() {
	rm -rf /var/lib/logbroker
	dpkg -i previous/*.deb
	sed -i 's/^events = 1$/events = 4/' "$configuration"
	describe_configuration >described
	start_service
	ports=$(list_ports)
	runs_version "$previous"
	touch acknowledged followed posted
	count_up | logbroker produce --timeout 5m --offsets events/0 >acknowledged &
	writers=($!)
	post_numbers &
	writers+=($!)
	logbroker follow --timeout 5m --from 0 events/0 >followed &
	follower=$!
	the_load_continues
}

# Under systemd, postinst restarts the service. Until then, the old broker runs beside the new files.
the_manual_upgrades_it() {
	run_manual_command --reinstall
	dpkg -L logbroker | grep -x /usr/share/doc/logbroker/NEWS.gz
	dpkg -L logbroker | grep -x /usr/share/doc/logbroker/UPGRADING.gz
	[ "$(cksum <"/proc/$broker/exe")" != "$(cksum </usr/sbin/logsupervisor)" ]
	the_load_continues
	stop_broker
	start_service
	runs_version "$version"
	the_load_continues
}

the_manual_goes_back() {
	stop_broker
	[ -z "$(find /var/lib/logbroker/ -maxdepth 1 -name '*.journal')" ]
	logbroker verify /var/lib/logbroker
	run_manual_command --allow-downgrades "s/_[0-9.]*_/_${previous}_/"
	start_service
	runs_version "$previous"
	the_load_continues
}

no_acknowledged_record_is_lost() {
	local writer
	touch stop
	for writer in "${writers[@]}"; do
		wait "$writer"
	done
	cut -f 2 acknowledged | cmp - sent
	logbroker consume events/0 | cmp - sent
	logbroker consume --checkpoint position events/0 >>consumed
	cmp consumed sent
	await_lines followed "$(wc -l <sent)"
	kill "$follower"
	cmp followed sent
	logbroker consume events/1 >stored
	sort -cnu stored
	comm -23 <(sort posted) <(sort stored) | diff - /dev/null
	logbroker consume events | sort >all
	stop_broker
	logbroker verify /var/lib/logbroker
}

a_new_installation_serves_the_partitions_that_a_purge_kept() {
	dpkg -i logbroker_*.deb
	dpkg --purge logbroker
	[ ! -e /etc/logbroker ]
	dpkg -i next.deb
	start_service
	logbroker consume events | sort | cmp - all
	stop_broker
}

an_upgrade_does_not_bring_back_a_deleted_configuration() {
	dpkg -i previous/logbroker_*.deb
	rm "$configuration"
	dpkg -i logbroker_*.deb
	[ -z "$(ls /etc/logbroker)" ]
}
