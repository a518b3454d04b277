# shellcheck shell=bash
# Runs THE SERVICE of logbroker-tutorial(7) as printed. tests/clients/tutorial.sh runs the steps that need no root.

# Prints the commands, each with its prompt, and the output that the page shows for them.
print_service_steps() {
	sed -n '/^\.Sh THE SERVICE/,/^\.Sh IN A CONTAINER/{ /^\.Bd/,/^\.Ed/{ /^\./!p } }' logbroker-tutorial.7 |
	    sed "s/\\\\(aq/'/g; s/\\\\(ha/^/g; s/\\\\e/\\\\/g"
}

run_as_reader() {
	setpriv --reuid=nobody --regid=nogroup --clear-groups env -C /tmp/reader PATH=/usr/bin bash -o pipefail -c "$1"
}

the_tutorial_works_as_printed() {
	local line
	install -d -o nobody /tmp/reader
	print_service_steps >steps
	while read -r line; do
		case $line in
		'$ '*) run_as_reader "${line#?}" ;;
		'# '*) bash -o pipefail -c "${line#?}" >&2 ;;
		esac </dev/null
	done <steps >printed
	grep -v '^[$#] ' steps | diff - printed
	expect 'retention_age = 7d' logsupervisor -T -f /etc/logbroker/broker.ini
	logbroker restore /backup/logbroker /tmp/reader/restored
	grep -qF '{"customer":7,"order":1}' /tmp/reader/restored/orders-*/*.log
	rm -r /tmp/reader /backup
}
