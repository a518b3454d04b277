#!/bin/bash
# The continuous backup through the rclone in PATH, which also is the SFTP server. The argument "all" adds further checks.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/remote.sh
. "$(dirname "$0")/remote.sh"

# A restart keeps the port, on a loopback address that no other test uses.
# The server must see files that a check changes. With a cache time of 0, rclone 1.73 restarts its timers without a pause.
start_server() {
	local host=127.$((BASHPID / 65536 + 128)).$((BASHPID / 256 % 256)).$((BASHPID % 256))
	[ -e key ] || ssh-keygen -q -t ed25519 -N '' -f key
	: >server.err
	rclone serve sftp served --addr "$host:${port:-0}" --key key --authorized-keys key.pub --dir-cache-time 10ms 2>>server.err &
	server=$!
	await grep -q 'listening on' server.err
	[ -z "${port:-}" ] || return 0
	port=$(sed -n 's/.*listening on .*://p' server.err)
	echo "[$host]:$port $(<key.pub)" >known_hosts
	cat >rclone.conf <<-END
		[server]
		type = sftp
		host = $host
		port = $port
		user = test
		key_file = $PWD/key
		known_hosts_file = $PWD/known_hosts
	END
}

# The writer waits for late listings by the clock.
has_ended_or_time_passes() {
	has_ended "$writer" || { move_monotonic 1; false; }
}

# As after a power cut of the server. The writer may still finish a new folder before its timeout.
a_piece_that_became_short_is_noticed_at_the_stop() {
	local status=0
	start_both
	start_writer --every 1h
	truncate -s -1 "$(last_piece)"
	kill "$writer"
	await has_ended_or_time_passes
	wait "$writer" || status=$?
	logged_once 'is missing or short'
	if [ $status -ne 7 ]; then
		[ $status -eq 0 ]
		restores 1 15
	fi
}

variables_hide_no_piece_and_no_changed_password() {
	start_both
	encrypt_destination
	send_one_piece
	put 16 25
	export RCLONE_LOG_FILE=rclone.log
	describe dest/ >before
	RCLONE_CONFIG_SECRET_PASSWORD=$(rclone obscure changed) launch_writer
	refuses_the_password
	back_up
	RCLONE_PROGRESS=true RCLONE_EXCLUDE='000000001-*' restores 1 25
}

a_torn_encrypted_piece_is_left_out() {
	local size
	start_both
	write_two_encrypted_points
	for size in -1 0; do
		truncate -s $size "$(last_piece)"
		restore 7
		holds 1 15
		said torn
	done
}

# after_first_download COMMAND: a wrapper of rclone runs it in place of the later ones.
after_first_download() {
	start_broker
	put 1 5
	dest=plain back_up
	dest=plain back_up
	dest=rclone::local:plain
	mkdir bin
	cat >bin/rclone <<-END
		#!/bin/sh
		case \$* in *' copy '*) mkdir downloaded 2>/dev/null || $1 ;; esac
		exec $(command -v rclone) "\$@"
	END
	chmod +x bin/rclone
	PATH=$PWD/bin:$PATH
}

a_restore_does_not_wait_for_a_full_disk() {
	after_first_download '{ echo preallocate: file too big for remaining disk space >&2; exit 1; }'
	restore 4
	said 'restored/lock/pieces: .*disk space'
	has_status 1 said retrying
}

passes_a_minute_and_has_said() {
	move_monotonic $minute
	said "$1"
}

a_restore_says_that_it_waits_for_a_silent_server() {
	after_first_download 'until [ -e thawed ]; do sleep 0.1; done'
	CLOCKHOLD_FILE=$PWD/monotonic LD_PRELOAD=$build/tests/faults/wallclock.so logbroker restore "$dest" restored \
	    >out 2>command.err &
	await passes_a_minute_and_has_said 'waiting for the destination'
	touch thawed
	wait $!
	holds 1 5
}

has_tools() {
	command -v rclone && ssh-keygen -q -t ed25519 -N '' -f "$scratch/key"
}

remote_checks+=(a_piece_that_became_short_is_noticed_at_the_stop variables_hide_no_piece_and_no_changed_password)
[ "${1:-}" != all ] || remote_checks+=("${further_checks[@]}" a_torn_encrypted_piece_is_left_out)
remote_checks+=(a_restore_does_not_wait_for_a_full_disk a_restore_says_that_it_waits_for_a_silent_server)
check_if has_tools 'needs rclone and ssh-keygen' "${remote_checks[@]}"
finish
