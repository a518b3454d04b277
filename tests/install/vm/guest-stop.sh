# shellcheck shell=bash
# The tests of stop.sh. With an hour between the rounds, only the last round can send the producer's records.

# The NAS is far-disk. Its mount hangs until /run/nas exists, so it is missing after each boot.
# The data directory is a mount with "nofail", which a shutdown unmounts as soon as no unit needs it.
add_the_mounts() {
	cat >/sbin/mount.nas <<-'END'
		#!/bin/sh
		until [ -e /run/nas ]; do sleep 1; done
		exec mount -t ext4 -o _netdev /dev/nvme0n2 "$2"
	END
	chmod +x /sbin/mount.nas
	mkdir /srv/data
	cat >>/etc/fstab <<-'END'
		nas:/backup /mnt/nas nas _netdev,x-systemd.mount-timeout=infinity
		/srv/data /var/lib/logbroker none bind,nofail
	END
	touch /run/nas
	systemctl daemon-reload
	systemctl start remote-fs.target mnt-nas.mount var-lib-logbroker.mount
}

await_the_first_round() {
	await prints 'is up to date' journalctl "_SYSTEMD_INVOCATION_ID=$(property InvocationID logbroker-backup)"
}

back_up_the_previous_release_to_a_nas() {
	add_the_mounts
	apt-get install -qy ./previous-logbroker.deb
	configure topics 'forced = 1'
	systemctl restart logbroker
	type_backup_step 'install -d -m 750 -o logbroker-backup'
	mkdir "$(dirname "${backup_settings:?}")"
	{ echo '[Service]' && print_backup_step ReadWritePaths= && echo 'Environment="OPTIONS=--every 1h"'; } >"$backup_settings"
	systemctl enable --now logbroker-backup
	await_the_first_round
}

# ---- no record is lost ----

ledger_exceeds() {
	[ "$(wc -l <ledger)" -gt "$1" ]
}

# With a pattern, a missing unit is no error.
stop_the_producer() {
	systemctl stop 'producer*'
}

# Like a producer on another machine, this one continues during a shutdown, until the broker stops.
# The file "ledger" has its acknowledgements.
start_the_producer() {
	stop_the_producer
	: >ledger
	systemd-run -u producer --collect -p DefaultDependencies=no -p StandardOutput=append:/vm/ledger -p StandardError=journal \
	    bash -ec '. /vm/guest-service.sh; force_records 0'
	await ledger_exceeds 100
}

# has_the_ledger DATA_DIRECTORY: the restored log has the last acknowledged offset, and equals the broker's.
has_the_ledger() {
	local acknowledged restored
	stop_the_producer
	acknowledged=$(tail -n 1 ledger | awk '{ print $2 + 1 }')
	logbroker dump --framing lines "$1/forced-0" >restored-records
	restored=$(wc -l <restored-records)
	echo "forced/0: $acknowledged acknowledged, $restored restored"
	[ "$restored" -ge "$acknowledged" ]
	logbroker dump --framing lines /var/lib/logbroker/forced-0 | cmp - restored-records
}

# restores_the_ledger MOUNT_POINT
restores_the_ledger() {
	rm -rf restored
	logbroker restore "$1/logbroker/first" restored
	has_the_ledger restored
}

a_stop_of_the_backup_alone_leaves_the_broker_running() {
	systemctl stop logbroker-backup
	expect '^success$' property Result logbroker-backup
	await prints 'the broker still runs' journalctl -n 6 -u logbroker-backup
	logbroker ping
	systemctl start logbroker-backup
	await_the_first_round
}

# The broker's stop waits for this unit, and meanwhile acknowledges more records.
start_a_producer_and_a_slow_consumer() {
	systemd-run -p After=logbroker.service -p ExecStop='sleep 15' sleep infinity
	start_the_producer
}

a_stop_of_both_units_loses_nothing() {
	start_the_producer
	systemctl stop logbroker-backup logbroker
	expect '^success$' property Result logbroker-backup
	restores_the_ledger /mnt/nas
	systemctl start logbroker-backup logbroker
	await_the_first_round
}

# The NAS is missing, so the backup has not run since.
the_poweroff_has_lost_nothing() {
	await logbroker ping
	mount -o X-mount.mkdir /dev/nvme0n2 /mnt/disk
	restores_the_ledger /mnt/disk
	umount /mnt/disk
	expect 'when the broker stopped.*Deactivated successfully' journalctl -b -1 -o cat -n 6 -u logbroker-backup
}

# ---- the broker does not wait ----

# runs_another_broker_than PID
runs_another_broker_than() {
	[ "$(property MainPID)" != "$1" ] && prints '^active$' property ActiveState
}

backup_hangs_in_its_stop() {
	prints '^stop-sigterm$' property SubState logbroker-backup
}

# a_hanging_nas_does_not_keep_the_broker_down_in COMMAND...: the command restarts both units.
# Each write to a frozen file system hangs. The new record makes the last round write.
a_hanging_nas_does_not_keep_the_broker_down_in() {
	local pid
	pid=$(property MainPID)
	fsfreeze --freeze /mnt/nas
	logbroker produce events <<<before
	"$@" &
	patience=300 await backup_hangs_in_its_stop
	await runs_another_broker_than "$pid"
	logbroker produce events <<<during
	backup_hangs_in_its_stop
	fsfreeze --unfreeze /mnt/nas
	wait $!
	await_the_first_round
}

a_hanging_nas_does_not_delay_a_start() {
	systemctl stop logbroker-backup
	logbroker produce events <<<before
	systemctl stop logbroker
	fsfreeze --freeze /mnt/nas
	timeout 90 systemctl start logbroker-backup logbroker
	logbroker produce events <<<during
	fsfreeze --unfreeze /mnt/nas
	await_the_first_round
}

the_broker_answers_while_the_nas_is_missing() {
	await logbroker produce events <<<missing
	expect 'start +running' systemctl list-jobs mnt-nas.mount
	expect 'start +waiting' systemctl list-jobs logbroker-backup.service
}

# a_missing_nas_does_not_keep_the_broker_down_in COMMAND...: the command restarts both units, and may wait for the backup.
a_missing_nas_does_not_keep_the_broker_down_in() {
	local pid
	pid=$(property MainPID)
	"$@" &
	patience=300 await runs_another_broker_than "$pid"
	the_broker_answers_while_the_nas_is_missing
}

the_backup_starts_when_the_nas_is_back() {
	touch /run/nas
	await prints '^active$' property ActiveState logbroker-backup
	await_the_first_round
}
