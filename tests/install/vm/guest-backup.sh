# shellcheck shell=bash
# The tests of backup.sh. They take their commands and files from logbroker-backup(7).

backup_settings=/etc/systemd/system/logbroker-backup.service.d/override.conf

print_backup_step() {
	print_display logbroker-backup.7 "$1"
}

# type_backup_step TEXT [SED_SCRIPT]: runs that display in this shell.
type_backup_step() {
	local commands
	commands=$(print_backup_step "$1" | sed "${2-}")
	eval "$commands"
}

# Like real servers, these two outlast the backup at a shutdown, and lose no write when the machine dies.
install_with_the_far_servers() {
	apt-get install -qy ./first-logbroker.deb
	echo '127.0.0.2 sftp.example.com central' >>/etc/hosts
	useradd -d /far/shop -p '*' shop
	echo 'UsePAM no' >/etc/ssh/sshd_config.d/fast.conf
	printf '%s\n' '[broker]' 'listen = 127.0.0.2:9092' 'data_dir = /far/central' 'http = off' 'control = off' \
	    '[topics]' 'events = 1' >central.ini
	cat >/etc/systemd/system/far.service <<-'END'
		[Unit]
		Wants=ssh.service
		After=ssh.service
		Before=logbroker.service logbroker-backup.service
		[Service]
		Type=notify
		ExecStartPre=mount -o sync,X-mount.mkdir /dev/nvme0n2 /far
		ExecStart=logsupervisor -f /vm/central.ini
		[Install]
		WantedBy=multi-user.target
	END
	systemctl enable --now far
}

# the_backup_ends_for_good_with STATUS
the_backup_ends_for_good_with() {
	systemctl start logbroker-backup || true
	await prints '^failed$' property ActiveState logbroker-backup
	expect "^$1\$" property ExecMainStatus logbroker-backup
}

the_backup_is_off_and_needs_a_destination() {
	expect '^disabled$' property UnitFileState logbroker-backup
	expect '^inactive$' property ActiveState logbroker-backup
	the_backup_ends_for_good_with 2
}

# produce_for_both TEXT
produce_for_both() {
	order_in_each_partition "$1"
	echo "$1" | logbroker produce -a forced events
}

# has_no_lag PATH
has_no_lag() {
	logbroker topics -o jsonl --checkpoint "$1" | awk '!/"lag":0[,}]/ { late = 1 } END { exit late }'
}

await_both_consumers() {
	await has_no_lag /var/lib/mailer
	await has_no_lag /var/lib/forward/events.pos
}

start_the_consumers_of_the_manual() {
	configure topics 'orders = 6'
	configure topics 'forced = 1'
	systemctl restart logbroker
	print_consumer_step '-m venv' | sh -e
	print_consumer_step send_mail >/opt/mailer.py
	print_consumer_step User=mailer >/etc/systemd/system/mailer@.service
	print_display logbroker-operations.7 'exec logbroker follow' >/usr/local/bin/forward-events
	chmod +x /usr/local/bin/forward-events
	cp /usr/share/doc/logbroker/examples/forward-events.service /etc/systemd/system
	print_consumer_step 'enable --now mailer' | sh -e
	systemctl enable --now forward-events
	produce_for_both early
	await_both_consumers
}

# With an hour between the rounds, only the last round can send the last records. A producer runs until the broker stops.
a_planned_move_through_a_plain_directory_loses_nothing() {
	mount -t tmpfs -o X-mount.mkdir none /mnt/nas
	type_backup_step 'install -d -m 750 -o logbroker-backup'
	mkdir "${backup_settings%/*}"
	print_backup_step CHECKPOINTS= >$backup_settings
	print_backup_step ReadWritePaths= >>$backup_settings
	print_backup_step OPTIONS= | sed 's/ 1m / 1h /' >>$backup_settings
	systemctl enable --now logbroker-backup
	await prints '\.point' find /mnt/nas
	produce_for_both last
	start_the_producer
	the_move_succeeds
}

the_move_succeeds() {
	expect Result=success type_backup_step 'show -p Result'
	rm -rf moved
	mkdir moved
	logbroker restore --positions moved/positions /mnt/nas/logbroker/first moved/data
	has_the_ledger moved/data
	has_the_live_data moved
}

start_both_for_another_move() {
	type_backup_step 'systemctl start logbroker logbroker-backup'
	await_the_first_round
	start_the_producer
}

a_move_after_a_crash_fails_and_can_be_repeated() {
	start_both_for_another_move
	systemctl kill -s KILL logbroker
	systemctl stop logbroker
	expect Result=exit-code type_backup_step 'show -p Result'
	start_both_for_another_move
	the_move_succeeds
}

call_off_the_move() {
	rm -r /var/lib/logbroker-backup
	systemctl enable --now logbroker mailer@{0..2} forward-events
	await_both_consumers
}

# has_a_round_since SECONDS: a round has begun after that value of $SECONDS, and has left nothing out.
has_a_round_since() {
	local passed=$((SECONDS - $1 - 1))
	curl -fsS -m 30 http://127.0.0.1:9093/metrics |
	    awk -v passed=$passed '$1 == "logbroker_backup_age_seconds" && $2 < passed { found = 1 } END { exit !found }'
}

# In the emulator, each call of rclone takes many seconds.
await_a_round() {
	patience=600 pause=4 await has_a_round_since $SECONDS
}

the_setup_leads_to_an_encrypted_copy() {
	local password
	type_backup_step 'apt install rclone'
	type_backup_step ssh-keyscan 's/keyscan/& -T 90/'
	install -d -o shop /far/shop/{,.ssh,shop-backup}
	install -o shop key.pub /far/shop/.ssh/authorized_keys
	print_backup_step 'type = sftp' >rclone.conf
	password=$(type_backup_step 'rclone obscure')
	print_backup_step 'type = crypt' | sed "s/PASSWORD/$password/" >>rclone.conf
	type_backup_step 'rclone lsf'
	print_backup_step CHECKPOINTS= >$backup_settings
	type_backup_step 'journalctl -u logbroker-backup'
	type_backup_step max_backup_age
	await_a_round
	expect 'logbroker_backup_max_age_seconds 300' curl -fsS -m 30 http://127.0.0.1:9093/metrics
	expect '^(RCLONE)+$' find /far/shop/shop-backup -type f -size +0 -exec head -qc 6 {} +
	runuser -u logbroker -- test ! -r /etc/logbroker/backup/rclone.conf
	type_backup_step 'tar -cf /root/rescue.tar'
	cp /root/rescue.tar /far
}

# has_the_live_data DIRECTORY: compares its data/ and positions/ with this machine's.
has_the_live_data() {
	diff <(logbroker dump --framing lines /var/lib/logbroker) <(logbroker dump --framing lines "$1/data")
	diff -r {,"$1/positions"}/var/lib/mailer
	diff -r {,"$1/positions"}/var/lib/forward/
}

# the_drill_restores_records_and_positions NAME
the_drill_restores_records_and_positions() {
	type_backup_step drill= "s/vault:first/vault:$1/; s/^rm -r \(.*\)/has_the_live_data \1; &/"
}

the_backup_outlasts_a_stop_of_the_broker() {
	local pid
	pid=$(property MainPID logbroker-backup)
	systemctl stop logbroker
	await prints 'the broker stopped at' journalctl "_PID=$pid"
	systemctl start logbroker
	produce_for_both restart
	await_a_round
	expect "^$pid\$" property MainPID logbroker-backup
}

an_upgrade_restarts_the_backup() {
	local pid
	pid=$(property MainPID logbroker-backup)
	apt-get install -qy ./next-logbroker.deb
	produce_for_both upgrade
	await_a_round
	[ "$(property MainPID logbroker-backup)" != "$pid" ]
}

the_shutdown_has_let_the_last_round_finish() {
	expect 'when the broker stopped.*Deactivated successfully' journalctl -b -1 -o cat -n 6 -u logbroker-backup
	await_a_round
}

# The last point has the records "unread", which no consumer had handled then. It lacks the records "unsent".
leave_unread_records_and_unsent_ones() {
	await_both_consumers
	systemctl stop mailer@{0..2} forward-events
	produce_for_both unread
	await_a_round
	logbroker consume -o jsonl orders | sort >/far/orders
	systemctl kill -s STOP logbroker-backup
	produce_for_both unsent
}

list_the_copy() {
	find /far/shop/shop-backup -type f -exec cksum {} + | sort
}

# The extra user gives the mailer another number than on the first machine.
the_empty_machine_leaves_the_copy_alone() {
	useradd --system extra
	cp /far/rescue.tar /root
	print_consumer_step '-m venv' | sh -e
	type_backup_step 'tar -xf /root/rescue.tar'
	list_the_copy >copy
	the_backup_ends_for_good_with 8
	list_the_copy | diff copy -
}

# has_mailed TEXT...: this machine has sent exactly these mails.
has_mailed() {
	[ "$(journalctl -o cat -u 'mailer@*' | sed -n 's/^mail for //p' | sort)" = "$(printf '%s\n' "$@" | sort)" ]
}

the_restored_consumers_continue_at_their_positions() {
	type_backup_step 'restore --list'
	type_backup_step '--positions /root/positions'
	type_backup_step 'cp /var/lib/logbroker/broker.ini'
	logbroker consume -o jsonl orders | sort | diff /far/orders -
	type_backup_step 'cp -a /root/positions'
	await has_mailed 'unread '{0..5}
}

the_backup_continues_in_a_new_destination() {
	type_backup_step s/first/second/
	produce_for_both new
	await_both_consumers
	await has_mailed {unread,new}' '{0..5}
	expect '^early.last.restart.upgrade.unread.new$' logbroker -b central:9092 consume events
	await_a_round
	RCLONE_CONFIG=/etc/logbroker/backup/rclone.conf type_backup_step 'rclone delete'
	expect '^$' find /far/shop/shop-backup -path '*/first/*' -type f
}

an_earlier_point_has_trimmed_records() {
	local before
	before=$(date '+%F %T')
	logbroker consume orders/0 --from 1 -n 2 >trimmed
	logbroker trim orders/0 --all --apply
	await_a_round
	type_backup_step 'restore --at' "s/vault:first/vault:second/; s/2027-01-31 14:00/$before/; s/4711 -n 250/1 -n 2/"
	logbroker consume orders/0 | diff trimmed -
}

the_consumers_and_the_backup_run() {
	local unit
	for unit in logbroker logbroker-backup mailer@{0..2} forward-events; do
		expect '^active$' property ActiveState "$unit"
		expect '^enabled$' property UnitFileState "$unit"
		expect '^0$' property NRestarts "$unit"
	done
	logbroker status --check
}
