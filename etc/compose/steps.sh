#!/bin/sh
# The commands of the services in compose.yaml. They run inside the containers.
set -u
data=/var/lib/logbroker
# The guard's mark is in the volume of the records, so that both are lost together.
mark=$data/guard-passed
refused=/dev/shm/backup-refused
root=${BACKUP_ROOT:-/backup}
name=${BACKUP_NAME:-first}

say() {
	printf '%s\n' "$@" >&2
}

# Prints the destination with this name.
locate() {
	case $root in
	*: | */) echo "$root$1" ;;
	*) echo "$root/$1" ;;
	esac
}

# The engine creates these directories as root.
set_owners() {
	chown 9092 $data /positions /state /backup || exit
}

pause() {
	trap exit TERM INT
	sleep "$1" &
	wait $!
}

# Prints the first name of the guard's list as a word for the shell, or NAME if that backup has no point.
quote_newest() {
	newest=$(printf '%s\n' "$1" | sed -n '1s/  [0-9][^ ]*$//p')
	case $newest in
	*[!A-Za-z0-9._-]*) printf "'%s'" "$(printf %s "$newest" | sed "s/'/'\\\\''/g")" ;;
	*) echo "${newest:-NAME}" ;;
	esac
}

explain_way_back() {
	say '' 'The records are gone, so the broker does not start. If their volume is only missing, bring it back. Otherwise:' \
	    '    docker compose stop' \
	    "    docker compose run --rm restore $1" \
	    '    set BACKUP_NAME in the file .env to a name that you have never used' \
	    '    docker compose up -d' '' 'To begin anew with empty topics instead:' '    docker compose down -v'
	if [ "$root" = /backup ]; then
		say '    docker compose run --rm guard find /backup -mindepth 1 -delete    # deletes all local backups'
	else
		say "    point .env to another bucket or folder, because $root has these backups"
	fi
}

run_guard() {
	set_owners
	found=$(logbroker restore --guard "$root" $data)
	status=$?
	if [ $status = 0 ] && [ "$root" != /backup ]; then
		root=/backup
		found=$(logbroker restore --guard $root $data)
		status=$?
		[ $status != 8 ] || say 'Only ./backup has a backup. To restore it, first remove BACKUP_ROOT from the file .env.'
	fi
	[ $status != 0 ] || exec touch $mark
	rm -f $mark
	if [ $status = 8 ]; then
		say "$found"
		explain_way_back "$(quote_newest "$found")"
	else
		say "The broker has no records, and does not start until $root shows whether it has a backup." \
		    'Check the destination and the file .env, then repeat "docker compose up -d".'
	fi
	exit $status
}

# run_restore NAME [OPTION...]
run_restore() {
	case ${1:--} in
	-*)
		say 'usage: docker compose run --rm restore NAME [--at WHEN]' '"docker compose run --rm guard" lists the names.'
		exit 2
		;;
	esac
	set_owners
	destination=$(locate "$1")
	shift
	logbroker restore --checkpoint /positions "$@" "$destination" $data
	status=$?
	case $status in
	0) ;;
	7) say 'The restore lacks something. Before you go on, see status 7 under "If the restore fails" in logbroker-backup(7).' ;;
	9) say 'Run "docker compose stop", and repeat the restore.'; exit 9 ;;
	*) say 'Nothing is restored. See "The way back" in logbroker-containers(7).'; exit $status ;;
	esac
	diff -u /etc/logbroker/broker.ini $data/broker.ini >&2 ||
	    say 'The saved broker.ini (+) differs from conf/broker.ini (-), which the broker uses. Correct that file first.'
	say 'Set BACKUP_NAME in the file .env to a name that you have never used, and run "docker compose up -d".'
	exit $status
}

# "docker compose restart" and a reboot ignore depends_on.
run_broker() {
	[ -e $mark ] || say 'The broker waits, because the guard has not passed its volume. Run "docker compose up".'
	until [ -e $mark ]; do pause 1; done
	exec logsupervisor -f /etc/logbroker/broker.ini
}

# A restart cannot fix a refusal, so the container stays up, and is unhealthy.
refuse_backup() {
	say "No backup is running. $1" 'Then run "docker compose up -d".'
	touch $refused
	pause infinity
}

run_backup() {
	destination=$(locate "$name")
	state=/state/$(echo "$destination" | tr / _)
	rm -f $refused
	# The guard looks only directly below the root.
	case $name in
	*/*) refuse_backup 'In the file .env, set BACKUP_NAME to a name without a slash.' ;;
	esac
	# The writer would wait for a missing directory, as for an unmounted disk.
	if [ "$root" = /backup ] && [ -e "$state/state" ] && [ ! -e "$destination" ]; then
		refuse_backup "./backup/$name is gone. In the file .env, set BACKUP_NAME to a name that you have never used. \
Or run \"docker compose stop\", and bring the directory back."
	fi
	logbroker backup --continuous --state "$state" --checkpoint /positions "$destination" &
	writer=$!
	trap 'kill $writer; wait $writer; exit $?' TERM INT
	wait $writer
	status=$?
	case $status in
	2) refuse_backup 'Correct the file .env.' ;;
	6 | 8) refuse_backup "In the file .env, set BACKUP_NAME to a name that you have never used, in place of $name." ;;
	esac
	exit $status
}

# The backup is healthy once it has reported, and while it is not overdue.
check_backup() {
	[ ! -e $refused ] || return
	report=$(logbroker status -o json | tr -d ' \n')
	echo "$report" | grep -q '"overdue":false' && echo "$report" | grep -q '"report_age_seconds":[0-9]'
}

case ${1:-} in
guard) run_guard ;;
restore) shift; run_restore "$@" ;;
broker) run_broker ;;
backup) run_backup ;;
check-backup) check_backup ;;
*) say 'usage: steps.sh guard | restore NAME | broker | backup | check-backup'; exit 2 ;;
esac
