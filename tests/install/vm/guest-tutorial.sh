# shellcheck shell=bash
# Runs THE SERVICE of logbroker-tutorial(7) and the mailer of logbroker-consumers(7) as printed.
# tests/gateway/clients/tutorial.sh runs the steps that need no root.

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

print_consumer_step() {
	print_display logbroker-consumers.7 "$1"
}

each_order_has_one_mail() {
	[ "$(journalctl -o cat -u 'mailer@*' | sed -n 's/^mail for //p' | sort)" = "$(logbroker consume orders | sort)" ]
}

# order_in_each_partition TEXT
order_in_each_partition() {
	local partition
	for partition in 0 1 2 3 4 5; do
		echo "$1 $partition" | logbroker produce -a forced orders/$partition
	done
}

# Uses the topic that the tutorial has added.
the_mailer_goes_from_three_processes_to_two() {
	print_consumer_step '-m venv' | sh -e
	print_consumer_step send_mail >/opt/mailer.py
	print_consumer_step User=mailer >/etc/systemd/system/mailer@.service
	print_consumer_step 'enable --now mailer' | sh -e
	order_in_each_partition three
	await each_order_has_one_mail
	print_consumer_step 'disable --now mailer' | sh -e
	expect '^inactive$' property ActiveState mailer@2
	order_in_each_partition two
	await each_order_has_one_mail
}

# is_stopping_or_replaced UNIT PID
is_stopping_or_replaced() {
	prints '^deactivating$' property ActiveState "$1" || [ "$(property MainPID "$1")" != "$2" ]
}

# The child sends its mail only after systemd has sent SIGTERM. Like many programs, the function ignores the child's status.
a_restart_of_the_mailer_lets_its_child_finish() {
	local pid
	cat >/opt/sendmail <<-'END'
		touch /var/lib/mailer/sending
		until [ -e /opt/go-on ]; do sleep 0.2; done
		echo "mail for $1"
	END
	sed -i 's|print("mail for".*|subprocess.run(["sh", "/opt/sendmail", record.data])|; 1i import subprocess' /opt/mailer.py
	systemctl restart mailer@0
	pid=$(property MainPID mailer@0)
	printf 'child %s\n' first second | logbroker produce -a forced orders/0
	await test -e /var/lib/mailer/sending
	systemctl restart --no-block mailer@0
	await is_stopping_or_replaced mailer@0 "$pid"
	touch /opt/go-on
	await prints 'mail for child second' journalctl -u mailer@0
	each_order_has_one_mail
}

remove_the_mailer() {
	systemctl disable --now mailer@0 mailer@1
	rm -r /opt/{logbroker-venv,mailer.py,sendmail,go-on} /etc/systemd/system/mailer@.service /var/lib/mailer
}
