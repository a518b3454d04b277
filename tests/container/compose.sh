#!/bin/bash
# compose.sh DIRECTORY [TEST...]: runs etc/compose in a copy of the tree, with the commands of logbroker-containers(7).
# Start it with "engine.sh run", after images.sh. Each test builds on the previous ones, so the first failure ends the run.
#
# shellcheck disable=SC2317 # the tests are called by name
set -u
top=$(realpath "$(dirname "$0")/../..")
work=$(realpath -m "$1")
# shellcheck source=tests/container/ledger.sh
. "$top/tests/container/ledger.sh"
# This address exists only beside the engine.
bucket=192.0.2.9
checks=0

check() {
	checks=$((checks + 1))
	echo "== $SECONDS s: $*"
	(set -eE; trap 'echo "error: line $LINENO: $BASH_COMMAND" >&2' ERR; "$@")
	# shellcheck disable=SC2181 # a condition would turn off set -e
	[ $? != 0 ] || return 0
	cat "$work/said"
	podman ps -a
	docker-compose logs --tail 15 | cut -c-300
	echo "$0:${BASH_LINENO[0]}:F:compose:$1:0: see above"
	echo "$((100 - 100 / checks))%: Checks: $checks, Failures: 1, Errors: 0"
	exit 1
}

await() {
	local deadline=$((SECONDS + ${patience:-120}))
	until "$@"; do
		[ $SECONDS -lt $deadline ] || { echo "error: timeout of: $*"; return 1; }
		sleep 1
	done
}

fails() {
	! "$@"
}

docker() {
	echo "$SECONDS s: docker $*" >&3
	[ "$1" = compose ] || { podman "$@"; return; }
	[[ $2 != up && $2 != down ]] || save_output
	timeout --foreground 20m docker-compose --progress quiet "${@:2}"
}

# display TEXT [PAGE]: prints the page's display that has this text; for a session, only its commands.
display() {
	PYTHONPATH=$top/tests/examples python3 -B -c 'import sys, manual
text = manual.Display(sys.argv[2], sys.argv[1]).text()
print("".join(manual.split_commands(text)) if text.startswith("$ ") else text, end="")' "$1" "${2:-logbroker-containers.7}"
}

# follow TEXT [SED_SCRIPT]: runs the commands of that display, and keeps their output for said.
follow() {
	local commands
	commands=$(display "$1")
	eval "$(sed "${2:-}" <<<"$commands")" &>"$work/said" </dev/null
	cat "$work/said"
}

# podman loses the status of "compose run", so tests look at the output.
try() {
	"$@" &>"$work/said" </dev/null || true
	cat "$work/said"
}

said() {
	grep -qE -- "$1" "$work/said"
}

# logged SERVICE PATTERN
logged() {
	podman logs "logbroker-$1-1" 2>&1 | grep -qE -- "$2"
}

# inspect SERVICE TEMPLATE
inspect() {
	podman inspect --format "$2" "logbroker-$1-1"
}

is_healthy() {
	podman healthcheck run "logbroker-$1-1" >/dev/null 2>&1
}

print_name() {
	{ echo BACKUP_NAME=first; cat .env 2>/dev/null || true; } | sed -n 's/^BACKUP_NAME=//p' | tail -n 1
}

make_name() {
	echo "name${EPOCHREALTIME/./}"
}

has_point() {
	podman exec logbroker-broker-1 logbroker status -o json | grep -q '"age_known": *true'
}

all_is_well() {
	await is_healthy backup
	await has_point
	ledger_holds
}

# guard_refuses NAME: it names this backup.
guard_refuses() {
	fails docker compose up -d
	logged guard "docker compose run --rm restore $1\$"
	fails pgrep -x logsupervisor
}

# go_back NAME [SED_SCRIPT]
go_back() {
	follow 'restore first' "s/first/$1/; s/second/$(make_name)/; ${2:-}"
	said 'seek --at-most'
	all_is_well
}

add_mailer() {
	follow 'orders = 2'
	display 'import signal' >app/mailer.py
	display 'mailer:' >compose.override.yaml
	docker compose up -d
}

# lose VOLUME: only the containers that use it go with it.
lose() {
	docker compose stop
	save_output
	podman volume rm -f "logbroker_$1"
}

# An editor may write no newline after the last line of .env.
a_copy_of_the_folder_runs_a_python_consumer() {
	cp -r . "$work/copy"
	cd "$work/copy"
	printf 'BACKUP_NAME="my 2nd shop"\nLOGBROKER_SOURCE=%s' "$work/tree" >.env
	docker compose up -d
	add_mailer
	await curl -fsS -d one $gateway/topics/orders/0
	await logged mailer '^one$'
}

# mailer_has_printed RECORDS
mailer_has_printed() {
	[ "$(podman logs logbroker-mailer-1 2>/dev/null | xargs)" = "$1" ]
}

a_replay_passes_a_record_that_was_damaged_before_its_backup() {
	local segment
	cd "$work/copy"
	docker compose stop mailer backup
	curl -fsS -d rots $gateway/topics/orders/0
	curl -fsS -d three $gateway/topics/orders/0
	segment=$(podman volume inspect --format '{{.Mountpoint}}' logbroker_records)/orders-0/00000000000000000000.log
	printf X | dd of="$segment" bs=1 seek="$(grep -abo rots "$segment" | cut -d: -f1)" conv=notrunc
	docker compose up -d
	await logged backup 'offset 1 is damaged'
	follow 'logbroker repair'
	said 'dropped offset 1'
	await logged backup 'up to date, in the folder 000002'
	display skippable_gaps logbroker-operations.7 | sed s/events/orders/ >>conf/broker.ini
	docker compose exec -T broker logbroker reload
	await logged mailer '^three$'
	[ "$(docker compose exec -T broker logbroker consume --on-gap earliest orders | xargs)" = 'one three' ]
	follow 'seek --checkpoint' 's/stop consumer/rm -fs mailer/; s/sample/mailer/; s/events/orders/'
	await mailer_has_printed 'one three'
}

the_guard_prints_a_command_that_restores_a_name_with_blanks() {
	cd "$work/copy"
	docker compose down -v
	guard_refuses "'my 2nd shop'"
	follow 'restore first' "s/first/'my 2nd shop'/"
	await logged backup 'up to date'
	[ -d backup/second ]
	curl -fsS -d four $gateway/topics/orders/0
	await mailer_has_printed four
	docker compose down -v
}

# There is no network, but images.sh has left the layers.
the_file_works_unedited() {
	podman untag logbroker
	podman untag logbroker-backup
	# A person needs a moment before the next command.
	follow 'curl -d hello' '/logs consumer/i await logged consumer hello'
	said '\| hello'
	said '^backup '
	echo hello 0 >>"$work/ledger"
	all_is_well
	[ -d backup/first ]
}

the_services_are_confined() {
	local service
	for service in broker backup consumer; do
		[ "$(inspect $service '{{.Config.User}} {{.HostConfig.ReadonlyRootfs}} {{.EffectiveCaps}}')" = '9092:9092 true []' ]
	done
	[ "$(podman port logbroker-broker-1 | sed 's/.* //' | sort | xargs)" = "$(echo 127.0.0.1:909{2,3,4})" ]
	curl -fsS 127.0.0.1:9093/healthz
	[ "$(curl -s -o /dev/null -w '%{http_code}' -H 'Host: other.example' $gateway/topics/events/offsets)" = 403 ]
}

after_down_v_no_broker_starts_and_the_way_back_loses_and_repeats_nothing() {
	local name repeats
	name=$(print_name) repeats=$(count_repeats)
	send 20
	docker compose stop
	[ "$(inspect backup '{{.State.ExitCode}}')" = 0 ]
	stopped_in_order
	docker compose down -v
	guard_refuses "$name"
	docker compose restart
	await logged broker 'guard has not passed'
	fails pgrep -x logsupervisor
	go_back "$name"
	[ "$(count_repeats)" = "$repeats" ]
}

# The last round needs the consumer's position and the broker.
stopped_in_order() {
	podman inspect --format '{{.State.FinishedAt.UnixNano}}' logbroker-{consumer,backup,broker}-1 | sort -nc
}

has_sent() {
	[ "$(wc -l <"$work/ledger")" -ge "$1" ]
}

a_kill_and_the_loss_of_all_volumes_cost_at_most_15_seconds() {
	local name killed enough
	# These records take over 15 seconds.
	name=$(print_name) enough=$(($(wc -l <"$work/ledger") + 70))
	send 100000 0.25 2>/dev/null || true &
	await has_sent $enough
	killed=$(date +%s%3N)
	podman kill logbroker-{backup,broker,consumer}-1
	wait $!
	docker compose down -v
	guard_refuses "$name"
	follow 'restore first' "/compose stop/d; s/first/$name/; s/second/$(make_name)/"
	write_off "$killed"
	all_is_well
}

the_records_are_lost_alone() {
	local name
	name=$(print_name)
	lose records
	guard_refuses "$name"
	podman start logbroker-consumer-1
	await pgrep -f 'logbroker.* follow'
	try docker compose run --rm restore "$name"
	said 'docker compose stop'
	# The state has survived, and the name stays.
	go_back "$name" /BACKUP_NAME/d
}

the_positions_are_lost_alone() {
	lose positions
	rm -f "$work"/printed/*
	docker compose up -d
	all_is_well
}

backup_asks_for_a_new_name() {
	await logged backup 'set BACKUP_NAME to a name that you have never used'
	await fails is_healthy backup
	ledger_holds
	[ "$(inspect backup '{{.State.Status}} {{.RestartCount}}')" = 'running 0' ]
	echo "BACKUP_NAME=$(make_name)" >>.env
	docker compose up -d
	all_is_well
}

the_state_is_lost_alone() {
	lose backup-state
	docker compose up -d
	backup_asks_for_a_new_name
}

the_name_is_changed_too_early() {
	local name
	name=$(print_name)
	docker compose down -v
	echo "BACKUP_NAME=$(make_name)" >>.env
	try docker compose up
	said "docker compose run --rm restore $name\$"
	try docker compose run --rm restore
	said 'usage: .* restore NAME'
	try docker compose run --rm restore "$(print_name)"
	said 'Nothing is restored'
	# podman would wait in "stop" for the containers that "up" has attached and not started.
	go_back "$name" '/BACKUP_NAME/d; /compose stop/d'
}

the_name_is_never_changed_and_broker_ini_differs() {
	docker compose down -v
	echo '; edited' >>conf/broker.ini
	follow 'restore first' "s/first/$(print_name)/; /BACKUP_NAME/d"
	said 'saved broker.ini .* differs'
	said '^-; edited'
	backup_asks_for_a_new_name
}

# /state is an empty destination here, like a new bucket.
the_guard_misses_no_backup_after_an_edit_of_the_env_file() {
	local name
	name=$(print_name)
	# "up" may replace the broker before the backup, whose last round then fails.
	docker compose stop
	echo BACKUP_NAME=shop/first >>.env
	docker compose up -d
	await logged backup 'without a slash'
	await fails is_healthy backup
	docker compose down -v
	echo BACKUP_ROOT=/state >>.env
	guard_refuses "$name"
	logged guard 'remove BACKUP_ROOT'
	sed -i /BACKUP_ROOT/d .env
	go_back "$name"
}

the_containers_restart_in_any_order() {
	local order service repeats
	repeats=$(count_repeats)
	for order in 'consumer backup broker' 'backup broker consumer' 'broker consumer backup'; do
		for service in $order; do podman stop "logbroker-$service-1"; done
		for service in $order; do podman start "logbroker-$service-1"; done
		all_is_well
	done
	docker compose restart -t 90
	all_is_well
	[ "$(count_repeats)" = "$repeats" ]
}

an_overdue_backup_is_unhealthy() {
	sed -i 's/^max_backup_age = .*/max_backup_age = 1s/' conf/broker.ini
	docker compose exec -T broker logbroker reload
	await fails is_healthy backup
	is_healthy broker
	cp "$top/etc/compose/conf/broker.ini" conf
	docker compose exec -T broker logbroker reload
	await is_healthy backup
}

has_repeated() {
	[ "$(count_repeats)" -ge "$1" ]
}

seek_and_repair_work() {
	local repeats
	repeats=$(($(count_repeats) + $(wc -l <"$work/ledger")))
	follow 'seek --checkpoint'
	await has_repeated $repeats
	follow 'logbroker repair'
	said 'events-0.*ok'
	all_is_well
}

# the_drill_restores_each_record ROOT
the_drill_restores_each_record() {
	docker compose restart -t 90 backup
	follow /drill/data "s|rclone:vault:first|$1$(print_name)|"
	said "events/0: start 0, end $(wc -l <"$work/ledger"),"
	said WATERMARK
}

a_python_consumer_reads_a_new_topic_and_survives_the_way_back() {
	local name
	name=$(print_name)
	add_mailer
	await curl -fsS -d one $gateway/topics/orders
	await logged mailer '^one$'
	[ "$(inspect mailer '{{.Config.User}} {{.HostConfig.ReadonlyRootfs}}')" = '9092:9092 true' ]
	docker compose down -v
	go_back "$name"
	curl -fsS -d two $gateway/topics/orders
	await logged mailer '^two$'
	fails logged mailer '^one$'
	docker compose rm -fs mailer
	rm compose.override.yaml
}

the_guard_says_how_to_begin_anew() {
	docker compose down -v
	guard_refuses "$(print_name)"
	eval "$(podman logs logbroker-guard-1 2>&1 | sed '1,/To begin anew/d')" </dev/null
	rm .env
	clear_ledger
	docker compose up -d
	all_is_well
}

start_bucket() {
	MINIO_ROOT_USER=owner MINIO_ROOT_PASSWORD=made-up-key MINIO_UPDATE=off MINIO_BROWSER=off MINIO_CALLHOME_ENABLE=off \
	    minio server --quiet --address $bucket:9000 --certs-dir "$work/certs" "$work/served" >>"$work/minio.log" 2>&1 &
	echo $! >"$work/minio.pid"
	await curl -fs --cacert "$work/certs/public.crt" https://$bucket:9000/minio/health/cluster
}

stop_bucket() {
	[ -e "$work/minio.pid" ] || return 0
	kill "$(<"$work/minio.pid")"
	rm "$work/minio.pid"
	await fails curl -s -o /dev/null $bucket:9000
}

a_few_lines_send_the_backup_to_an_encrypted_bucket() {
	printf COMPOSE_PROJECT_NAME=logbroker >.env
	mkdir -p "$work/certs" "$work/served/shop-backup"
	openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=bucket -addext subjectAltName=IP:$bucket \
	    -keyout "$work/certs/private.key" -out "$work/certs/public.crt"
	start_bucket
	follow 'rclone obscure'
	grep -qx COMPOSE_PROJECT_NAME=logbroker .env
	[ "$(stat -c %a .env)" = 600 ]
	sed -i "s|=https:.*|=https://$bucket:9000|; s/=KEY_ID/=owner/; s/=SECRET/=made-up-key/" .env
	sed -i "s/=PASSWORD/=$(tail -n 1 "$work/said")/" .env
	cp "$work/certs/public.crt" conf/ca.pem
	grep -o 'SSL_CERT_FILE=[^ ]*' "$top/man/logbroker-containers.7" >>.env
	docker compose up -d
	all_is_well
	# Each file that rclone has encrypted begins with this word.
	await grep -rqa RCLONE "$work/served/shop-backup/first"
	inspect broker '{{.Config.Env}}' | fails grep RCLONE
	podman exec logbroker-backup-1 test -s /etc/ssl/certs/ca-certificates.crt
}

# A file that entered the build would make it compile again.
an_upgrade_keeps_the_records_and_builds_without_keys_and_backup() {
	local before
	before=$(podman images -q logbroker)
	follow 'compose build'
	[ "$(podman images -q logbroker)" = "$before" ]
	podman tag logbroker older
	podman build -q --format docker --pull-never -t docker.io/library/logbroker -f - conf <<<$'FROM older\nLABEL newer=yes'
	docker compose up -d
	[ "$(inspect broker '{{.Config.Labels.newer}}')" = yes ]
	all_is_well
}

an_old_backup_can_be_deleted() {
	follow 'rclone purge'
	[ ! -e "$work/served/shop-backup/first" ]
}

without_the_bucket_only_a_broker_with_records_starts() {
	local name
	name=$(print_name)
	docker compose down
	stop_bucket
	docker compose up -d
	ledger_holds
	start_bucket
	all_is_well
	docker compose down -v
	stop_bucket
	fails docker compose up -d
	logged guard 'does not start until'
	fails pgrep -x logsupervisor
	start_bucket
	go_back "$name"
}

# Prints "SERVICE LIMIT ANONYMOUS_BYTES KILLS" for each container, until it is ended.
sample_memory() {
	local group id label='{{index .Config.Labels "com.docker.compose.service"}}'
	local -A services
	while sleep 0.2; do
		for group in /sys/fs/cgroup/memory/libpod_parent/libpod-*; do
			id=${group##*-}
			: "${services[$id]:=$(podman inspect --format "$label" "$id")}"
			awk -v service="${services[$id]}" '{ value[$1] = $2 } END { if (service && value["total_rss"])
			    print service, value["hierarchical_memory_limit"], value["total_rss"], value["oom_kill"] }' \
			    "$group"/memory.{stat,oom_control} || true
		done
	done 2>/dev/null
}

in_tool() {
	podman run --rm --network host --no-healthcheck logbroker bash -o pipefail -c "$1"
}

has_no_lag() {
	docker compose exec -T backup logbroker -b broker topics --checkpoint /positions/sample -o json | grep -qE '"lag": *0\b'
}

# The ledger ends here.
with_500_mb_each_container_stays_within_128_mib() {
	local name sum patience=600
	name=$(print_name)
	save_output() { :; }
	sample_memory >"$work/memory" &
	# shellcheck disable=SC2064 # the sampler's number is known now
	trap "kill $!" EXIT
	in_tool 'head -c 375M /dev/urandom | base64 -w 4000 | logbroker produce events'
	sum=$(in_tool 'logbroker consume events | cksum')
	await has_no_lag
	await bucket_has_all
	docker compose down -v
	follow 'restore first' "s/first/$name/; s/second/$(make_name)/"
	await has_point
	[ "$(in_tool 'logbroker consume events | cksum')" = "$sum" ]
	awk '$2 != 128 * 2^20 || $4 { failed = 1 } $3 > peak[$1] { peak[$1] = $3 } END {
	    for (service in peak) printf "| with 500 MB of records, %s used up to %d MiB\n", service, peak[service] / 2^20
	    exit failed || !peak["broker"] || !peak["backup"] || !peak["consumer"] || !peak["restore"] }' "$work/memory"
}

# The bucket has at least the random bytes of the records.
bucket_has_all() {
	[ "$(du -sm "$work/served/shop-backup" | cut -f1)" -ge 375 ]
}

the_service_for_ci_becomes_healthy() {
	follow 'health-cmd'
	await podman healthcheck run ci
	curl -fsS -d one 127.0.0.1:9194/topics/orders/3
	podman rm -fv ci
}

the_image_runs_alone() {
	follow 'podman build' '/podman build/d'
	follow 'volumes-from'
	said 'events/0: start 0, end 1,'
	cd "$work"
	follow 'podman cp' 's/\.\.\.$/--rm logbroker logsupervisor -t -f \/etc\/logbroker\/broker.ini/'
}

a_new_volume_works_for_any_user_in_group_0() {
	podman run -d --name any --user 12345:0 logbroker
	await podman healthcheck run any
	podman rm -fv any
}

rclone_leaves_a_new_volume_empty() {
	[ -z "$(podman run --rm logbroker-backup sh -c 'rclone listremotes >/dev/null; ls -A /var/lib/logbroker')" ]
}

the_default_target_is_small() {
	fails podman run --rm logbroker sh -c 'command -v rclone'
	podman image inspect --format '{{.Config.Cmd}} {{.HealthCheck.Test}}' logbroker | grep 'logsupervisor.*status --check'
}

remove_all() {
	podman rm -af -t 0 >/dev/null
	podman volume rm -af >/dev/null
	stop_bucket
}

check_two_losses_twice() {
	check after_down_v_no_broker_starts_and_the_way_back_loses_and_repeats_nothing
	check after_down_v_no_broker_starts_and_the_way_back_loses_and_repeats_nothing
	check a_kill_and_the_loss_of_all_volumes_cost_at_most_15_seconds
	check a_kill_and_the_loss_of_all_volumes_cost_at_most_15_seconds
}

check_all() {
	check the_default_target_is_small
	check rclone_leaves_a_new_volume_empty
	check a_new_volume_works_for_any_user_in_group_0
	check the_service_for_ci_becomes_healthy
	check the_image_runs_alone

	check a_copy_of_the_folder_runs_a_python_consumer
	check a_replay_passes_a_record_that_was_damaged_before_its_backup
	check the_guard_prints_a_command_that_restores_a_name_with_blanks

	check the_file_works_unedited
	check the_services_are_confined
	check_two_losses_twice
	check the_records_are_lost_alone
	check the_positions_are_lost_alone
	check the_state_is_lost_alone
	check the_name_is_changed_too_early
	check the_name_is_never_changed_and_broker_ini_differs
	check the_guard_misses_no_backup_after_an_edit_of_the_env_file
	check the_containers_restart_in_any_order
	check an_overdue_backup_is_unhealthy
	check seek_and_repair_work
	check the_drill_restores_each_record /backup/
	check a_python_consumer_reads_a_new_topic_and_survives_the_way_back
	check the_guard_says_how_to_begin_anew

	check a_few_lines_send_the_backup_to_an_encrypted_bucket
	check the_drill_restores_each_record rclone:vault:
	check_two_losses_twice
	check an_upgrade_keeps_the_records_and_builds_without_keys_and_backup
	check an_old_backup_can_be_deleted
	check without_the_bucket_only_a_broker_with_records_starts
	check with_500_mb_each_container_stays_within_128_mib
}

unset "${!LOGBROKER_@}" "${!COMPOSE_@}" "${!MINIO_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
rm -rf "$work"
remove_all
trap remove_all EXIT
umask 022
exec 3>&1
mkdir -p "$work/tree" && ip address replace $bucket/32 dev lo || exit
tar -C "$top" --exclude={./.git,./build,./build-*,node_modules,./etc/compose/{.env,backup,app,compose.override.yaml}} -c . |
    tar -C "$work/tree" -x && cd "$work/tree/etc/compose" || exit
clear_ledger
[ $# -gt 1 ] || check_all
for test in "${@:2}"; do check "$test"; done
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
