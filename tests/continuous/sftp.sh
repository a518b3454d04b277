#!/bin/bash
# The continuous backup through the rclone in PATH, which also is the SFTP server. The argument "all" adds further checks.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/continuous/remote.sh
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

a_torn_encrypted_piece_is_left_out() {
	local size
	start_both
	write_two_encrypted_points
	for size in -1 0; do
		truncate -s $size "$(last_piece)"
		restores 1 15
		said torn
	done
}

has_tools() {
	command -v rclone && ssh-keygen -q -t ed25519 -N '' -f "$scratch/key"
}

[ "${1:-}" != all ] || remote_checks+=("${further_checks[@]}" a_torn_encrypted_piece_is_left_out)
check_if has_tools 'needs rclone and ssh-keygen' "${remote_checks[@]}"
finish
