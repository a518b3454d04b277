#!/bin/bash
# With the default of max_backup_age, the broker notices a backup that has died.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

status_has() {
	logbroker status -o json >out
	tr -d ' \n' <out | grep -qE -- "$1"
}

report() {
	curl -fsS --unix-socket control.sock -X POST "http://localhost/backup?$1" >/dev/null
}

crash_broker() {
	await test -s data/backup.age
	kill_broker
}

# The argument ends the broker.
a_dead_backup_is_overdue_after_a_restart() {
	shift_clock $((-10 * day))
	start_broker
	start_writer
	await_rounds
	kill_writer
	status_has '"max_age_seconds":3600\.0*,"overdue":false'
	"$1"
	shift_clock 0
	start_broker
	status_has '"overdue":true'
	exits 0 status
	grep -q '^backup  *10d 0h old; no report' out
	grep -q '^NOTICE  *no complete backup' out
	exits 3 status --check
	exits 0 status --serving
	back_up
	status_has '"overdue":false'
	exits 0 status --check
}

rare_rounds_raise_the_limit() {
	start_broker
	back_up
	status_has '"max_age_seconds":21600\.'
	stop_broker
	start_broker
	status_has '"max_age_seconds":21600\.'
}

# The argument ends the broker.
a_backup_that_never_completes_is_overdue() {
	shift_clock $((-10 * day))
	start_broker
	report 'copied_bytes=1&total_bytes=2'
	status_has '"age_known":false,"max_age_seconds":3600\.0*,"overdue":false'
	"$1"
	shift_clock 0
	start_broker
	report 'copied_bytes=1&total_bytes=2'
	status_has '"age_known":false,[^}]*"overdue":true'
	exits 3 status --check
	grep -q 'max_backup_age = off' out
	back_up
	exits 0 status --check
	stop_broker
	start_broker
	status_has '"age_known":true,[^}]*"overdue":false'
}

a_stop_saves_the_last_round() {
	start_broker
	report age_ms=3700000
	status_has '"overdue":true'
	report age_ms=3200000
	stop_broker
	start_broker
	status_has '"age_seconds":3[2-5]..\.[^}]*"overdue":false'
}

off_forgets_the_backup() {
	start_broker
	report age_ms=864000000
	sed -i '/^.broker/a max_backup_age = off' broker.ini
	exits 0 reload
	status_has '"max_age_seconds":null,"overdue":false'
	stop_broker
	sed -i /max_backup_age/d broker.ini
	start_broker
	status_has '"backup":null'
}

# No reload precedes the first restart.
the_advice_forgets_only_this_backup() {
	local advice='set max_backup_age = off in broker.ini and restart the broker. Then remove that line and reload'
	start_broker
	report age_ms=3700000
	exits 0 status
	grep -q "^NOTICE.*$advice" out
	exits 3 status --check
	grep -q "$advice" out
	stop_broker
	broker_keys='max_backup_age = off' start_broker
	sed -i '/max_backup_age/d' broker.ini
	exits 0 reload
	exits 0 status --check
	stop_broker
	start_broker
	exits 0 status --check
	report age_ms=3700000
	exits 3 status --check
}

a_damaged_or_unwritable_file_stops_no_broker() {
	mkdir data
	echo 'lbbackup1 12x 5' >data/backup.age
	start_broker
	status_has '"backup":null'
	rm data/backup.age
	mkdir data/backup.age
	report age_ms=0
	report age_ms=0
	stop_broker
	[ "$(grep -c 'cannot write backup.age' broker.err)" -eq 1 ]
}

check a_dead_backup_is_overdue_after_a_restart stop_broker
check a_dead_backup_is_overdue_after_a_restart crash_broker
check rare_rounds_raise_the_limit
check a_backup_that_never_completes_is_overdue stop_broker
check a_backup_that_never_completes_is_overdue crash_broker
check a_stop_saves_the_last_round
check off_forgets_the_backup
check the_advice_forgets_only_this_backup
check a_damaged_or_unwritable_file_stops_no_broker
finish
