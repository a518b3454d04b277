#!/bin/bash
# The tests that minimal.sh runs in the minimal Debian.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. /shell.sh
# shellcheck source=tests/kit/round_trip.sh
. /round_trip.sh
unset LOGBROKER_CONTROL

unpack() {
	mkdir 'my programs'
	cd 'my programs'
	tar xf /archive.tar.gz
	cd logbroker-*
	PATH=$PWD/bin:$PATH
}

the_user_is_not_root_and_the_libraries_are_absent() {
	[ "$(id -u)" -ne 0 ]
	/sbin/ldconfig -p >libraries
	find /usr/lib -name 'lib*' >>libraries
	grep -q 'libc\.so' libraries
	sed -nE '/lib(event|inih|http_parser|llhttp)/p' libraries | diff /dev/null -
}

a_temporary_broker_serves_the_python_example() {
	local url=http://127.0.0.1:9194/topics/events
	unpack
	logsupervisor --dev --gateway 127.0.0.1:9194 >dev.out &
	broker=$!
	await grep -qs '^Ctrl-C' dev.out
	printf 'key\tone\nkey\ttwo\n' | timeout 120 python3 examples/records.py produce $url
	python3 examples/records.py follow $url position >followed &
	await grep -qs two followed
	printf '0\t0\tone\n0\t1\ttwo\n' | diff - followed
	kill $! $broker
	wait $broker
}

the_configuration_in_start_keeps_records_across_a_restart() {
	local record
	unpack
	eval "$(grep '>broker.ini$' START)"
	for record in one two; do
		logsupervisor -f broker.ini 2>$record.log &
		await grep -qs '^ready:' $record.log
		printf 'key\t%s\n' $record | timeout 120 python3 examples/records.py produce http://127.0.0.1:9094/topics/events
		logbroker consume events >consumed
		logbroker --control data/control.sock status --check
		kill $!
		wait $!
	done
	printf 'one\ntwo\n' | diff - consumed
}

# Even a minimal Debian has libzstd, for dpkg. archive.sh checks that the tool does not load it.
the_tool_has_the_continuous_backup() {
	unpack
	cd ../..
	LOGBROKER_CONTROL=control.sock a_continuous_backup_is_written_and_restored
}

check the_user_is_not_root_and_the_libraries_are_absent
check a_temporary_broker_serves_the_python_example
check the_configuration_in_start_keeps_records_across_a_restart
check the_tool_has_the_continuous_backup
finish
