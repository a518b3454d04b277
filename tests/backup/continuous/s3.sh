#!/bin/bash
# The continuous backup on MinIO, through the rclone in PATH. MINIO_BIN is the directory of minio and mc.
# The checks run in a network that has only loopback.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
[ "${1:-}" = isolated ] || exec unshare -rn bash "$0" isolated
ip link set lo up || exit
# shellcheck source=tests/backup/continuous/remote.sh
. "$(dirname "$0")/remote.sh"

hash -p "${MINIO_BIN:?}/minio" minio
hash -p "$MINIO_BIN/mc" mc
unset "${!MINIO_@}" "${!MC_@}"
export MINIO_ROOT_USER=owner MINIO_ROOT_PASSWORD=made-up-key MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CALLHOME_ENABLE=off

# describe_remote NAME USER
describe_remote() {
	cat <<-END
		[$1]
		type = s3
		provider = Minio
		endpoint = http://$endpoint
		env_auth = false
		access_key_id = $2
		secret_access_key = made-up-key
	END
}

start_server() {
	endpoint=127.0.0.1:$((9000 + checks))
	export MC_HOST_server=http://owner:made-up-key@$endpoint
	minio server --quiet --address "$endpoint" served &>server.err &
	server=$!
	await curl -fs "http://$endpoint/minio/health/cluster"
	[ -e rclone.conf ] || describe_remote server owner >rclone.conf
}

# allow ACTION...: all that the user "limited" may do.
allow() {
	local actions
	printf -v actions '"s3:%s",' "$@"
	printf '{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":[%s],"Resource":["%s","%s/*"]}]}' \
	    "${actions%,}" arn:aws:s3:::bucket{,} >policy.json
	mc admin policy create server limited policy.json >mc.err
}

a_key_that_may_not_delete_keeps_the_backup_running() {
	start_both
	allow ListBucket GetObject PutObject
	mc admin user add server limited made-up-key >mc.err
	mc admin policy attach server limited --user limited >mc.err
	describe_remote limited limited >>rclone.conf
	dest=${dest/server/limited}
	start_writer
	pass $((7 * day))
	await_folder 2
	pass $((7 * day))
	logs 'was not deleted'
	logged_once 'cannot delete.*Access ?Denied'
	await_folder 3
	send 16 25
	catches_up
	folders_are 1 2 3
	allow ListBucket GetObject PutObject DeleteObject
	pass $day
	eventually has_status 1 has_point 1
	stop_writer
	allow ListBucket GetObject
	restores 1 25
}

a_piece_that_the_server_lost_is_noticed() {
	start_both
	start_writer --every 1h
	put 16 25
	stop_writer
	rclone delete "${dest#rclone:}" --include '000000001-*'
	restore 6
	launch_writer
	await_folder 2
	stop_writer
	restores 1 25
}

a_mistyped_bucket_is_named_and_not_created() {
	start_both
	dest=rclone:server:bukket/logs
	launch_writer
	logs 'NoSuchBucket'
	stop_writer 7
	restore 2
	said 'bukket.*check the path'
	[ "$(rclone lsf server:)" = bucket/ ]
	dest=rclone:server:bucket/logs
	back_up
	restores 1 15
}

a_wrong_key_shows_the_answer_of_the_server() {
	start_both
	export RCLONE_CONFIG_SERVER_SECRET_ACCESS_KEY=mistyped-key
	launch_writer
	logs 'SignatureDoesNotMatch|Forbidden'
	stop_writer 7
	restore 4
	said 'SignatureDoesNotMatch|Forbidden'
}

is_first_folder_hidden() {
	[[ $(rclone lsf -R --files-only "${dest#rclone:}") == 000002-* ]]
}

expiry_leaves_the_versions_of_a_bucket() {
	start_both
	mc version enable server/bucket >mc.err
	start_writer
	pass $((7 * day))
	await_folder 2
	pass $((7 * day))
	eventually is_first_folder_hidden
	stop_writer
	back_up
	restores 1 15
	mc ls --recursive --versions server/bucket >out
	grep -q 'PUT my logs/000001-' out
}

rclone version | sed -n '1s/^/| /p'
for name in "${remote_checks[@]}" "${further_checks[@]}"; do
	check "$name"
done
check a_key_that_may_not_delete_keeps_the_backup_running
check a_piece_that_the_server_lost_is_noticed
check a_mistyped_bucket_is_named_and_not_created
check a_wrong_key_shows_the_answer_of_the_server
check expiry_leaves_the_versions_of_a_bucket
finish
