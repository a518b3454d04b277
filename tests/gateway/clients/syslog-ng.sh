#!/bin/bash
# Runs etc/examples/syslog-ng.conf in a private instance that reads only the test's file.
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"

print_library_path() {
	printf %s: "$unpacked"/lib/*/
}

start_shipper() {
	env -u NOTIFY_SOCKET LD_LIBRARY_PATH="$(print_library_path)" "$unpacked/sbin/syslog-ng" --foreground --stderr \
	    --no-caps --module-path="$unpacked/modules" --cfgfile="$PWD/shipper.conf" --persist-file="$PWD/state/persist" \
	    --pidfile="$PWD/state/pid" --control="$PWD/state/control" 2>>syslog-ng.err &
	shipper=$!
}

stop_shipper() {
	kill "$shipper"
	wait "$shipper"
}

# Appends 3,000 numbered lines, which are several batches.
write_lines() {
	seq -f '<13> "é" %g ' $((written + 1)) $((written + 3000)) | tee -a expected >>app.log
	written=$((written + 3000))
}

rotate_file() {
	printf '%s {\nrotate 9\ncreate\n}\n' "$PWD/app.log" >logrotate.conf
	chmod 644 logrotate.conf
	LD_LIBRARY_PATH=$(print_library_path) "$unpacked/sbin/logrotate" --force --state logrotate.state logrotate.conf
}

has_last_line() {
	logbroker consume events >stored && grep -qxF "$(tail -n 1 expected)" stored
}

has_read_the_file() {
	local link
	for link in "/proc/$shipper/fd"/*; do
		[ "$link" -ef app.log ] && grep -qsx "pos:.$(stat -c %s app.log)" "${link/\/fd\///fdinfo/}" && return
	done
	return 1
}

expect_each_line_once() {
	await slowly has_last_line
	cmp expected stored
}

expect_each_line() {
	await slowly has_last_line
	awk '!seen[$0]++' stored | cmp expected -
}

begin_shipping() {
	choose_own_address
	written=0
	start_gateway
	mkdir state
	echo '@version: 3.38' >shipper.conf
	print_settings syslog-ng.conf |
	    sed "s|//localhost:|//$host:|; s|/var/log/|$PWD/|; s|/var/lib/syslog-ng|$PWD/state|" >>shipper.conf
	write_lines
	start_shipper
	expect_each_line_once
}

end_shipping() {
	stop_shipper
	stop_broker
}

growth_rotation_and_a_restart_keep_each_line_once() {
	begin_shipping
	printf '\n  half a line' | tee -a expected >>app.log
	await slowly has_read_the_file
	write_lines
	expect_each_line_once
	write_lines
	rotate_file
	write_lines
	expect_each_line_once
	stop_shipper
	write_lines
	start_shipper
	expect_each_line_once
	end_shipping
}

an_outage_with_a_rotation_and_a_restart_loses_no_line() {
	begin_shipping
	write_lines
	stop_broker
	write_lines
	rotate_file
	write_lines
	await slowly has_read_the_file
	await slowly grep -q 'error sending HTTP request' syslog-ng.err
	stop_shipper
	write_lines
	start_shipper
	start_gateway
	expect_each_line
	end_shipping
}

install_once debian "$here/debian.list"
check growth_rotation_and_a_restart_keep_each_line_once
check an_outage_with_a_rotation_and_a_restart_loses_no_line
finish
