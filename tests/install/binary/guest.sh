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

# run_python PORT STATEMENT: the statement gets `events`, a topic of the archive's library.
run_python() {
	PYTHONPATH=share/logbroker/python timeout 120 python3.15 -c "import logbroker
events = logbroker.Topic('http://127.0.0.1:$1/topics/events')
$2"
}

the_user_is_not_root_and_the_libraries_are_absent() {
	[ "$(id -u)" -ne 0 ]
	/sbin/ldconfig -p >libraries
	find /usr/lib -name 'lib*' >>libraries
	grep -q 'libc\.so' libraries
	sed -nE '/lib(event|inih|http_parser|llhttp)/p' libraries | diff /dev/null -
}

a_temporary_broker_serves_the_python_library() {
	unpack
	logsupervisor --dev --gateway 127.0.0.1:9194 >dev.out &
	broker=$!
	await grep -qs '^Ctrl-C' dev.out
	run_python 9194 'events.append_batch(["one", "two"], key="key", timeout=60)'
	run_python 9194 'events.consumer("printer", until="now").run(lambda record: print(record.data.decode()))' >consumed
	printf 'one\ntwo\n' | diff - consumed
	kill $broker
	wait $broker
}

the_configuration_in_start_keeps_records_across_a_restart() {
	local record
	unpack
	eval "$(grep '>broker.ini$' START)"
	for record in one two; do
		logsupervisor -f broker.ini 2>$record.log &
		await grep -qs '^ready:' $record.log
		run_python 9094 "events.append('$record', key='key', timeout=60)"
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
check a_temporary_broker_serves_the_python_library
check the_configuration_in_start_keeps_records_across_a_restart
check the_tool_has_the_continuous_backup
finish
