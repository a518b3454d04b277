# shellcheck shell=bash
# The checks through rclone that sftp.sh and s3.sh share. Each defines start_server, which sets $server to its process and
# writes the remote "server" to rclone.conf. The server keeps its files in "served".
#
# shellcheck disable=SC2119,SC2154 # options are optional; start_server sets $server
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# rclone must find none of the user's remotes, keys or proxies.
unset "${!RCLONE_@}" "${!AWS_@}" SSH_AUTH_SOCK {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY "${!XDG_@}"
export HOME=$scratch RCLONE_CONFIG=rclone.conf
export GOGC=800 TCELL_MINIMIZE=1	# these halve the cost of each start of rclone
dest='rclone:server:bucket/my logs'

start_both() {
	mkdir served
	ln -s 'served/bucket/my logs' dest
	start_server
	rclone mkdir server:bucket
	start_broker
	put 1 15
}

kill_server() {
	{ kill -KILL "$server"; wait "$server" || :; } 2>/dev/null
}

records_and_positions_come_back_through_rclone() {
	start_both
	mkdir job
	start_writer --every 1h --checkpoint job
	put 16 25
	echo 25 >job/position
	stop_writer
	restores 1 25 --positions positions
	diff -r job "positions$PWD/job"
	exits 0 restore --list "$dest"
	grep -q ' 2  *complete' out
	exits 8 backup --continuous --state new "$dest"
}

encrypt_destination() {
	printf '[secret]\ntype = crypt\nremote = %s\nfilename_encryption = off\npassword = %s\n' \
	    "${dest#rclone:}" "$(rclone obscure made-up)" >>rclone.conf
	dest=rclone:secret:
	suffix=.bin
}

write_two_encrypted_points() {
	encrypt_destination
	start_writer --every 1h
	put 16 25
	stop_writer
}

an_encrypted_copy_needs_its_password() {
	start_both
	write_two_encrypted_points
	folders_are 1
	restores 1 25
	RCLONE_CONFIG_SECRET_PASSWORD=$(rclone obscure wrong)
	export RCLONE_CONFIG_SECRET_PASSWORD
	restore 6
	said password
	exits 8 backup --continuous --state new "$dest"
}

set_password() {
	sed -i --follow-symlinks "s/^password = .*/password = $(rclone obscure "$1")/" rclone.conf
}

has_ended_or_began_a_folder() {
	move_monotonic 10	# an audit waits before it calls a piece lost
	has_ended "$writer" || grep -q 'new folder' writer.err
}

# The file "before" describes the destination.
refuses_the_password() {
	await has_ended_or_began_a_folder
	logged_once 'cannot decrypt the backup'
	writer_exits 8
	describe dest/ | diff before -
}

a_wrong_password_is_refused_until_it_is_corrected() {
	start_both
	write_two_encrypted_points
	put 26 30
	describe dest/ >before
	set_password wrong
	launch_writer
	refuses_the_password
	problems_are mismatch
	set_password made-up
	back_up
	folders_are 1
	restores 1 30
}

# MinIO keeps an object in a directory, so this goes through the server.
shorten_last_piece() {
	local piece
	piece=$(last_piece)
	piece="server:bucket/my logs/${piece#dest/}"
	rclone cat "$piece" >short
	truncate -s -1 short
	rclone copyto --no-check-dest short "$piece"
}

a_lost_piece_does_not_hide_a_wrong_password() {
	start_both
	write_two_encrypted_points
	put 26 30
	send_one_piece
	shorten_last_piece
	describe dest/ >before
	set_password wrong
	launch_writer
	refuses_the_password
}

# The file is in rclone's default place.
a_running_writer_notices_an_edited_password() {
	start_both
	encrypt_destination
	mkdir -p .config/rclone
	ln -s "$PWD/rclone.conf" .config/rclone
	launcher=(env -u RCLONE_CONFIG HOME="$PWD")
	start_writer --every 1h
	describe dest/ >before
	set_password edited
	put 16 25
	kill "$writer"
	refuses_the_password
}

# The check plays an edit just before an upload, by encrypting the last piece again.
a_last_piece_with_a_wrong_password_begins_a_new_folder() {
	local piece
	start_both
	write_two_encrypted_points
	piece=$(last_piece)
	piece=${piece#dest/}
	rclone cat "secret:${piece%.bin}" >plain
	set_password wrong
	rclone copyto --no-check-dest plain "secret:${piece%.bin}"
	set_password made-up
	back_up
	folders_are 1 2
	restores 1 25
}

the_writer_outlasts_an_outage_of_the_server() {
	start_both
	start_writer
	kill_server
	put 16 25
	logs 'the destination is unavailable'
	restore 4
	said 'connection refused'
	start_server
	logs 'the destination is available again'
	stop_writer
	folders_are 1
	restores 1 25
}

rclone_deletes_an_expired_folder() {
	start_both
	start_writer
	pass $((7 * day))
	await_folder 2
	pass $((7 * day))
	eventually folders_are 2 3
	stop_writer
	restores 1 15
}

# Sets $upload to the process of an upload.
is_uploading() {
	upload=$(pgrep -P "$writer" -f copyto)
}

is_dead() {
	! grep -qs '^State:.[^Z]' "/proc/$1/status"
}

# The upload is stopped, so that its own timeouts cannot end it.
rclone_dies_with_the_writer_and_the_upload_is_repeated() {
	local piece
	start_both
	start_writer --every 1h
	kill -STOP "$server"
	put 16 20
	kill "$writer"
	eventually is_uploading
	kill -STOP "$upload"
	piece=$(grep -zoP 'my logs/\K.*' "/proc/$upload/cmdline" | tr -d '\0')
	kill_writer
	await is_dead "$upload" || { kill -KILL "$upload"; false; }
	kill -CONT "$server"
	echo torn | rclone rcat "${dest#rclone:}/$piece"
	back_up
	folders_are 1
	restores 1 20
}

# shellcheck disable=SC2034 # the scripts run them
remote_checks=(
	records_and_positions_come_back_through_rclone
	an_encrypted_copy_needs_its_password
	a_wrong_password_is_refused_until_it_is_corrected
	rclone_deletes_an_expired_folder
	rclone_dies_with_the_writer_and_the_upload_is_repeated
)
# shellcheck disable=SC2034 # only the part s3 runs these, because each start of rclone is costly
further_checks=(
	the_writer_outlasts_an_outage_of_the_server
	a_lost_piece_does_not_hide_a_wrong_password
	a_last_piece_with_a_wrong_password_begins_a_new_folder
	a_running_writer_notices_an_edited_password
)
