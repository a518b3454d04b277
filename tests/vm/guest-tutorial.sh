# shellcheck shell=bash
# Runs FIRST STEPS of logbroker-tutorial(7) as printed.

# Prints the commands, each with its prompt, and the output that the page shows for them.
print_first_steps() {
	sed -n '/^\.Sh FIRST STEPS/,/^\.Sh PROGRAMS/{ /^\.Bd/,/^\.Ed/{ /^\./!p } }' logbroker-tutorial.7 |
	    sed "s/\\\\(aq/'/g; s/\\\\(ha/^/g; s/\\\\e/\\\\/g"
}

# Replaces the calling shell, so that a job's ID is that of the command.
exec_as_reader() {
	exec setpriv --reuid=nobody --regid=nogroup --clear-groups env -C /tmp/reader PATH=/usr/bin bash -o pipefail -c "$1"
}

the_tutorial_works_as_printed() {
	local line temporary
	install -d -o nobody /tmp/reader
	print_first_steps >steps
	while read -r line; do
		case $line in
		'$ '*' --dev '*)
			exec_as_reader "exec ${line#?}" >dev.log 2>&1 &
			temporary=$!
			await grep -qs '^Ctrl-C' dev.log >&2
			;;
		'$ '*) (exec_as_reader "${line#?}") ;;
		'# '*) bash -o pipefail -c "${line#?}" >&2 ;;
		esac </dev/null
	done <steps >printed
	kill "$temporary"
	wait "$temporary"
	grep -v '^[$#] ' steps | diff - printed
	expect 'retention_age = 7d' logsupervisor -T -f /etc/logbroker/broker.ini
	logbroker restore /backup/logbroker /tmp/reader/restored
	expect '^placed.paid.shipped$' sh -c 'cat /tmp/reader/restored/orders-*/*.log | grep -aoE "placed|paid|shipped"'
	rm -r /tmp/reader /backup
}
