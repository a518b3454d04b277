#!/bin/bash
# A check and a reload warn of a missing directory that would fail the next start. A strict reload fails.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"

# a_missing_parent_gets_one_warning KEY SED_COMMAND [DIRECTORY]
a_missing_parent_gets_one_warning() {
	local warning="$1: the directory '${3:-absent}' does not exist"
	start_broker
	sed -i "$2" broker.ini
	logsupervisor -t -f broker.ini >check.err 2>&1
	logbroker reload >reload.err
	[ "$(cat check.err reload.err | grep -cF "$warning")" -eq 2 ]
	grep -F "$warning" broker.err | grep -q warning
	has_status 3 logbroker reload --strict 2>reload.err
	grep -qF "$warning" reload.err
	mkdir "${3:-absent}"
	logbroker reload --strict >reload.err
	[[ $(logsupervisor -t -f broker.ini 2>&1; logbroker reload) != *'does not exist'* ]]
	stop_broker
}

directories_that_the_start_creates_get_no_warning() {
	printf '%s\n' '[broker]' 'data_dir = new/' 'control = new/control.sock' 'listen = unix:/run/logbroker/broker.sock' \
	    '[topics]' 't = 1' >broker.ini
	logsupervisor -t -f broker.ini >check.err 2>&1
	[[ $(<check.err) != *'does not exist'* ]]
}

# Not even root may write to /proc/sys. The broker is not restarted with this path.
a_data_dir_that_cannot_be_created_fails_a_strict_reload() {
	start_broker
	sed -i '/^data_dir/s|=.*|= /proc/sys/absent|' broker.ini
	has_status 3 logbroker reload --strict >reload.err 2>&1
	grep -q 'may not create it' reload.err
	logbroker reload >reload.err
	stop_broker
}

check a_data_dir_that_cannot_be_created_fails_a_strict_reload
check a_missing_parent_gets_one_warning data_dir '/^data_dir/s|=.*|= absent/data/|'
check a_missing_parent_gets_one_warning control '/^control/s|=.*|= absent/socket|'
check a_missing_parent_gets_one_warning control '/^data_dir/s|=.*|= data|; /^control/s|=.*|= data/absent/socket|' data/absent
check a_missing_parent_gets_one_warning listen '/^listen/s|=.*|= unix:absent/socket|'
check a_missing_parent_gets_one_warning 'listen in [gateway]' '1i [gateway]\nlisten = unix:absent/socket'
check directories_that_the_start_creates_get_no_warning
finish
