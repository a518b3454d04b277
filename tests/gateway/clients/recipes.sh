#!/bin/bash
# The manual's recipes for consumers and offsets, as printed apart from addresses and paths, and with mistyped values.
# tests/install/vm runs the template under systemd.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/common.sh"
tutorial=logbroker-tutorial.7
consumers=logbroker-consumers.7
venv=$scratch/venv
more_topics=$'orders = 6\ninvoices = 1\nfailed = 1'
export PYTHONDONTWRITEBYTECODE=1 PYTHONPATH=$top/client/python

# print_recipe PAGE TEXT: prints the display that contains TEXT, for $gateway and this directory.
print_recipe() {
	PYTHONPATH=$top/tests python3 -c 'import sys; from kit import manual
print(manual.Display(*sys.argv[1:]).text(), end="")' "$@" |
	    sed -E "s,/opt/logbroker-venv,$venv,; s,//[a-z0-9.]+:9[01]94/,//$gateway/,; s,/(opt|var/lib|etc/systemd/system)/,./,g" |
	    sed "s,/usr/share/logbroker,$top/client,; s/Path.home()/Path()/"
}

# type_commands TEXT [EDIT]: runs that display of $page (default: logbroker-consumers(7)) in this shell, after an edit with sed.
type_commands() {
	print_recipe "${page:-$consumers}" "$1" |
	    sed "s/^[\$#] //; s/broker:9092/$LOGBROKER_ADDR/; s,\./billing,./mailer,; ${2:-}" >commands
	LOGBROKER_CONTROL=$PWD/control.sock eval "$(<commands)"
}

# apply_seek TEXT [EDIT]: the display ends with a seek.
apply_seek() {
	type_commands "$1" "${2:-}; \$s/\$/ --apply/"
}

# typos_move_nothing TEXT EDIT...: the seek refuses each edit, a wrong path and wrong topics. As printed, it only previews.
typos_move_nothing() {
	local typo
	cp -a mailer before
	type_commands "$1" >preview 2>seek.err
	for typo in "${@:2}" s/mailer/mailre/ s/orders/order/ s/orders/events/; do
		fails_with 'logbroker: ' sh -c "$(sed "$typo; \$s/\$/ --apply/" commands)" >moved
	done
	diff -r before mailer
	[ ! -e mailre ]
	rm -r before
}

useradd() {
	grep -qx "User=$2" mailer@.service
}

# Replaces systemd. It runs the template's ExecStart, and restarts nothing by itself.
systemctl() {
	local unit command
	for unit in "${@:2}"; do
		[ "$unit" != --now ] || continue
		if [[ $1 =~ disable|restart|stop ]]; then
			kill "$(<"$unit.pid")"
			wait "$(<"$unit.pid")"
		fi
		if [[ $1 =~ enable|start ]]; then
			read -ra command < <(sed -n "s/%i/${unit#*@}/; s/^ExecStart=//p" mailer@.service)
			env -u PYTHONPATH "${command[@]}" >>"$unit.out" 2>"$unit.err" &
			echo $! >"$unit.pid"
		fi
	done
}

# The checks share one virtual environment.
install_mailer() {
	choose_own_address
	start_gateway
	[ -e "$venv" ] || no_proxy='' type_commands '-m venv' >installed
	print_recipe $consumers send_mail >mailer.py
	print_recipe $consumers User=mailer >mailer@.service
	mkdir "$(sed -n 's/^StateDirectory=//p' mailer@.service)"
}

# add_orders FIRST LAST: spreads these numbers over the partitions.
add_orders() {
	seq "$1" "$2" | sed 's/.*/&:&/' | logbroker produce --key-delim : orders
}

# mails_are LAST: each number up to LAST has one mail.
mails_are() {
	cat mailer@*.out 2>/dev/null | sed -n 's/^mail for //p' | sort -n | cmp -s - <(seq "$1")
}

# fails_with TEXT COMMAND...
fails_with() {
	if "${@:2}" 2>command.err; then
		return 1
	fi
	grep -qF "$1" ./*.err
}

three_processes_and_then_two_send_each_mail_once() {
	install_mailer
	type_commands 'enable --now mailer'
	add_orders 1 60
	await mails_are 60
	[ "$(grep -l 'mail for' mailer@*.out | wc -l)" = 3 ]
	type_commands 'disable --now mailer'
	add_orders 61 120
	await mails_are 120
	systemctl stop mailer@0 mailer@1
	mails_are 120
	stop_broker
}

the_lag_shows_the_shares_that_no_process_reads() {
	install_mailer
	seq 5 | logbroker produce orders/0
	seq 37 | logbroker produce orders/1
	systemctl start mailer@0
	await mails_are 5
	systemctl stop mailer@0
	type_commands '--times --checkpoint' | tail -n 7 >lag
	awk 'NR == 1 { for (i = 1; i <= NF; i++) if ($i == "LAG") column = i } { print $column }' lag >lags
	[ "$(xargs <lags)" = 'LAG 0 37 0 0 0 0' ]
	stop_broker
}

an_operator_steps_over_a_record() {
	install_mailer
	{ seq 268; printf '\377\n269\n'; } | logbroker produce orders/0
	systemctl start mailer@0
	fails_with UnicodeDecodeError wait $!
	grep -q 'offset 268 in partition 0; .* logbroker seek --checkpoint .*/mailer orders/0 --to 269$' mailer@0.err
	typos_move_nothing '--to 269' s/269/296/ s/269/26o/ 's,/0 --to, --to,'
	# A wrong offset inside the log needs the printed undo.
	apply_seek '--to 269' s/269/26/ >moved 2>seek.err
	eval "$(sed -n 's/^logbroker: to undo: //p' seek.err)" >moved 2>undo.err
	grep -qw ^268 mailer/0
	apply_seek '--to 269' >moved 2>seek.err
	printf '\377\n' | cmp - bad-record
	systemctl start mailer@0
	await mails_are 269
	systemctl stop mailer@0
	stop_broker
}

# Both pages have the recipe. Partition 1 is unread, and must stay so.
an_operator_rewinds_after_a_restore() {
	local page position
	install_mailer
	seq 4741 4990 | logbroker produce -a forced orders/1
	seq 4711 | logbroker produce -a forced orders/0
	LOGBROKER_CONTROL=$PWD/control.sock logbroker backup backup >backup.err 2>&1
	seq 4712 4720 | logbroker produce orders/0
	systemctl start mailer@0
	await slowly mails_are 4720
	systemctl stop mailer@0
	stop_broker
	rm -r data
	logbroker restore backup data >backup.err 2>&1
	start_gateway
	systemctl start mailer@0
	fails_with 'Rewind consumers' wait $!
	position=$(sed -n 's/^logbroker: position of orders: //p' backup.err)
	seq 4721 4740 | logbroker produce orders/0
	cp -a mailer stale
	for page in $consumers logbroker-backup.7; do
		cp -aT stale mailer
		typos_move_nothing --at-most s/4711/7411/ s/0:4711/2:0/ 's/0:4711.*/end/'
		apply_seek --at-most "s/0:4711,1:250/$position/" >moved 2>seek.err
		grep -qw ^4711 mailer/0
	done
	systemctl start mailer@0 mailer@1
	await mails_are 4990
	systemctl stop mailer@0 mailer@1
	stop_broker
}

# The row "replay" of tests/manual/examples has a time in the middle of the log.
an_operator_has_records_handled_again() {
	local recipe=$'\n    --since'
	install_mailer
	seq 5 | logbroker produce orders/0
	systemctl start mailer@0
	await mails_are 5
	has_status 9 apply_seek "$recipe" >moved 2>seek.err
	systemctl stop mailer@0
	seq 6 9 | logbroker produce orders/0
	typos_move_nothing "$recipe" s/2026-01-31/2026-31-01/ s/2026/2206/
	apply_seek "$recipe" >moved 2>seek.err
	rm mailer@0.out
	systemctl start mailer@0
	await mails_are 9
	systemctl stop mailer@0
	stop_broker
}

an_operator_edits_positions_with_only_http() {
	install_mailer
	{ seq 16; printf '\377\n17\n'; } | logbroker produce orders/0
	systemctl start mailer@0
	fails_with UnicodeDecodeError wait $!
	type_commands 'echo 17' s/17/71/
	systemctl start mailer@0
	fails_with 'Rewind consumers' wait $!
	type_commands 'echo 17'
	systemctl start mailer@0
	await mails_are 17
	systemctl stop mailer@0
	curl -fsS -o batch -w '%header{stream-next-offset}' "$gateway/topics/orders/records?limit=5" >billing.position
	type_commands 'url?since=' >positions 2>curl.err
	[ "$(grep -oE '(^|,)0:[0-9]+' positions | tr -d , | xargs)" = '0:5 0:0' ]
	fails_with 'error: 400' type_commands 'url?since=' s/2026-01-31/2026-31-01/ >positions
	stop_broker
}

has_invoice() {
	logbroker consume invoices | grep -qxF "{\"id\": $1, \"payer\": 7}"
}

# The first broker has no topic for dead letters. The row "tutorial-pipeline" of tests/manual/examples has the other mishaps.
the_pipeline_saves_a_batch_only_with_its_dead_letter() {
	local id
	more_topics=$'orders = 6\ninvoices = 1' start_gateway
	print_recipe $tutorial 'def send_invoice' >invoicer.py
	printf '{"id":1,"customer":7}\n\377\n' | logbroker produce orders/0
	fails_with 404 timeout 120 python3 invoicer.py
	stop_broker
	start_gateway
	for id in 2 3; do
		echo "{\"id\":$id,\"customer\":7}" | logbroker produce orders/0
		python3 invoicer.py 2>python.err &
		await slowly has_invoice $id
		kill $!
		wait $!
	done
	logbroker consume invoices | cmp - <(printf '{"id": %d, "payer": 7}\n' 1 1 2 3)
	[[ $(logbroker consume failed) == '{"partition": 0, "offset": 1, "error": "UnicodeDecodeError: '*'", "base64": "/w=="}' ]]
	[ "$(logbroker consume failed | wc -l)" = 1 ]
	stop_broker
}

the_export_has_each_record() {
	start_gateway
	add_orders 1 20
	print_recipe $tutorial 'orders.read()' | python3
	sort -n orders.jsonl | cmp - <(seq 20)
	stop_broker
}

the_export_has_one_line_for_indented_json() {
	start_gateway
	printf '{\r\n "a": "x\\ny"\n}' | curl -fsS --data-binary @- "$gateway/topics/orders?framing=none"
	print_recipe $tutorial 'orders.read()' | python3
	[ "$(<orders.jsonl)" = '{   "a": "x\ny" }' ]
	stop_broker
}

totals_are() {
	[ "$(python3 -c 'import sqlite3; print(*sqlite3.connect("shop.db").execute("SELECT * FROM totals"))' 2>&1)" = "$1" ]
}

# The second run dies inside its transaction, after it has changed the totals.
the_projection_counts_each_order_once_across_crashes() {
	start_gateway
	print_recipe $tutorial GUARD >totals.py
	printf '{"id":%d,"customer":%d}\n' 1 7 2 7 3 8 | logbroker produce orders/0
	python3 totals.py 2>python.err &
	await slowly totals_are '(7, 2) (8, 1)'
	kill $!
	wait $! || :
	printf '{"id":%d,"customer":%d}\n' 4 7 5 9 | logbroker produce orders/0
	sed 's/db.execute(COUNT.*/&; import os; os.write(2, b"crash"); os._exit(1)/' totals.py >dying.py
	fails_with crash python3 dying.py
	python3 totals.py 2>python.err &
	await slowly totals_are '(7, 3) (8, 1) (9, 1)'
	kill $!
	stop_broker
}

# The second copy runs as a cron job while the first holds a batch. The first round starts from NULL.
# A repeated ID is an error here, so that only the guard can prevent a repeat.
two_projections_count_each_order_once() {
	local total
	start_gateway
	print_recipe $tutorial GUARD | sed 's/position=saved/&, until="now"/; s/OR IGNORE INTO seen/INTO seen/' >second.py
	sed 's/^\( *\)with db:/\1import subprocess; subprocess.run(["python3", "second.py"], check=True)\n&/' second.py >first.py
	for total in 100 200; do
		seq -f '{"id":%g,"customer":7}' $((total - 99)) $total | logbroker produce orders
		python3 first.py
		totals_are "(7, $total)"
	done
	stop_broker
}

three_events_are_appended_only_to_an_unchanged_partition() {
	start_gateway
	print_recipe logbroker-libraries.3 expect=end >append.py
	python3 append.py
	sed -i 's/^# Read and decide.*/events.append("rival")/' append.py
	fails_with ' 409 ' python3 append.py
	[ "$(logbroker consume events | xargs)" = 'ordered paid sent rival' ]
	stop_broker
}

# The second run moves the printed hour to the present.
a_replay_has_only_the_records_of_its_hour() {
	start_gateway
	add_orders 1 20
	fails_with 2026-31-01 type_commands hour.txt s/2026-01-31/2026-31-01/
	type_commands hour.txt
	cmp /dev/null hour.txt
	export TZ=EAST-5
	sed "s/[0-9-]* 14:00/$(date -d -30min '+%F %R')/; t; s/[0-9-]* 15:00/$(date -d +30min '+%F %R')/" commands | sh -e
	sort -n hour.txt | cmp - <(seq 20)
	stop_broker
}

check three_processes_and_then_two_send_each_mail_once
check the_lag_shows_the_shares_that_no_process_reads
check an_operator_steps_over_a_record
check an_operator_rewinds_after_a_restore
check an_operator_has_records_handled_again
check an_operator_edits_positions_with_only_http
check the_pipeline_saves_a_batch_only_with_its_dead_letter
check the_export_has_each_record
check the_export_has_one_line_for_indented_json
check the_projection_counts_each_order_once_across_crashes
check two_projections_count_each_order_once
check three_events_are_appended_only_to_an_unchanged_partition
check a_replay_has_only_the_records_of_its_hour
finish
