#!/bin/bash
# Runs in the guest. Executes each line from the serial port, and answers with its output and a status line.
# The first status line reports that the guest has booted.

execute() {
	set -eEuo pipefail
	shopt -s inherit_errexit
	trap 'echo "error: ${BASH_SOURCE[0]##*/}:$LINENO: status $? from: $BASH_COMMAND" >&2' ERR
	for file in /vm/guest-*.sh; do
		# shellcheck source=/dev/null
		. "$file"
	done
	eval "$1"
}

cd /vm || exit 1
export DEBIAN_FRONTEND=noninteractive SYSTEMD_PAGER='' TERM=dumb
exec <>/dev/ttyS1 >&0 2>&0
stty raw -echo 115200
echo 'agent-status 0'
while read -r command; do
	[[ ! $command =~ ^(reboot|poweroff)$ ]] || exec systemctl "$command"
	(execute "$command") </dev/null
	echo "agent-status $?"
done
