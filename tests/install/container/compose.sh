#!/bin/bash
# compose.sh DIRECTORY [TEST...]: runs etc/compose in a copy of the tree, with the commands of logbroker-containers(7).
# Start it with "engine.sh run", which sets ENGINE, after images.sh.
# Each test builds on the previous ones, so the first failure ends the run.
#
# shellcheck disable=SC2317 # the tests are called by name
set -u
top=$(realpath "$(dirname "$0")/../../..")
work=$(realpath -m "$1")
# shellcheck source=tests/install/container/ledger.sh
. "$top/tests/install/container/ledger.sh"
# shellcheck source=tests/install/container/upgrade.sh
. "$top/tests/install/container/upgrade.sh"
# This address exists only beside the engine.
bucket=192.0.2.9
checks=0

check() {
	checks=$((checks + 1))
	echo "== $SECONDS s: $*"
	(set -eE; trap 'echo "error: line $LINENO: $BASH_COMMAND" >&2' ERR; "$@")
	# shellcheck disable=SC2181 # a condition would turn off set -e
	[ $? != 0 ] || return 0
	rm -f "$work/producing"
	cat "$work/said"
	engine ps -a
	docker compose logs --tail 15 | cut -c-300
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

engine() {
	timeout --foreground 20m "$ENGINE" "$@"
}

# The page's commands go to the engine under test, whichever they name.
podman() {
	engine "$@"
}

docker() {
	local compose=(docker compose)
	echo "$SECONDS s: docker $*" >&3
	[ "$1" = compose ] || { engine "$@"; return; }
	[[ $2 != up && $2 != down ]] || save_output
	[ "$ENGINE" = docker ] || compose=(docker-compose)
	timeout --foreground 20m "${compose[@]}" --progress quiet "${@:2}"
}

# display TEXT [PAGE]: prints the page's display that has this text; for a session, only its commands.
display() {
	PYTHONPATH=$top/tests python3 -B -c 'import sys; from kit import manual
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

# exits STATUS COMMAND...: podman loses the status of "compose run", so tests also look at the output.
exits() {
	local status=0
	"${@:2}" || status=$?
	[[ $ENGINE = podman || $status = "$1" ]] || { echo "error: the status is $status, not $1"; return 1; }
}

# try STATUS COMMAND...
try() {
	exits "$@" &>"$work/said" </dev/null
	cat "$work/said"
}

said() {
	grep -qE -- "$1" "$work/said"
}

# logged SERVICE PATTERN
logged() {
	engine logs "logbroker-$1-1" 2>&1 | grep -qE -- "$2"
}

# inspect SERVICE TEMPLATE
inspect() {
	engine inspect --format "$2" "logbroker-$1-1"
}

# has_health CONTAINER STATUS
has_health() {
	[ "$(engine inspect --format '{{.State.Health.Status}}' "$1")" = "$2" ]
}

# podman keeps the status of the previous start until the next check.
is_healthy() {
	[ "$ENGINE" = docker ] || engine healthcheck run "logbroker-$1-1" &>/dev/null || return
	has_health "logbroker-$1-1" healthy
}

is_unhealthy() {
	has_health "logbroker-$1-1" unhealthy
}

print_name() {
	{ echo BACKUP_NAME=first; cat .env 2>/dev/null || true; } | sed -n 's/^BACKUP_NAME=//p' | tail -n 1
}

make_name() {
	echo "name${EPOCHREALTIME/./}"
}

has_point() {
	engine exec logbroker-broker-1 logbroker status -o json | grep -q '"age_known": *true'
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
	[ "$(inspect guard '{{.State.ExitCode}}')" = 8 ]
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
	engine ps -aq --filter "volume=logbroker_$1" | xargs "$ENGINE" rm
	engine volume rm "logbroker_$1"
}

# enter_copy NAME: the copy of the folder is made at the first call.
enter_copy() {
	if [ ! -e "$work/$1" ]; then
		cp -r "$work/tree/etc/compose" "$work/$1"
		echo "LOGBROKER_SOURCE=$work/tree" >"$work/$1/.env"
	fi
	cd "$work/$1"
}

# as_user COMMAND...: runs it as the owner of a clone, who is not root.
as_user() {
	setpriv --reuid 1234 --regid 1234 --clear-groups "$@"
}

up_waits_until_all_services_are_healthy() {
	enter_copy trial
	docker compose up -d --wait
	is_healthy backup
}

a_second_copy_runs_beside_the_first() {
	enter_copy trial
	docker compose up -d
	enter_copy second
	follow LOGBROKER_PORTS
	docker compose up -d
	await curl -fsS -d one 127.0.0.1:9194/topics/events
	[ -z "$(read_topic)" ]
	docker compose down -v
}

down_leaves_only_the_named_volumes() {
	enter_copy trial
	docker compose up -d
	await has_point
	docker compose down
	[ "$(engine volume ls -q | sort | xargs)" = "$(echo logbroker_{backup-state,positions,records})" ]
}

a_copy_without_the_local_backup_asks_for_a_new_name() {
	local patience=60
	enter_copy trial
	docker compose up -d
	await has_point
	docker compose down
	enter_copy without_backup
	docker compose up -d
	backup_asks_for_a_new_name
	docker compose down -v
	clear_ledger
}

the_owner_can_remove_the_folder() {
	mkdir "$work/home"
	enter_copy home/clone
	chown -R 1234 "$work/home"
	docker compose up -d
	await has_point
	fails as_user cp -r backup ../copy
	follow 'find /backup'
	cd ..
	as_user rm -r clone
	[ -z "$(engine ps -aq; engine volume ls -q)" ]
}

a_clone_with_umask_027_works() {
	(umask 027 && enter_copy private)
	enter_copy private
	follow 'chmod -R'
	docker compose up -d
	all_is_well
	docker compose down -v
	clear_ledger
}

# The backup starts first, also if the broker then fails on a typo or a busy port.
a_first_start_without_a_broker_does_not_use_up_the_name() {
	enter_copy typo
	docker compose up -d backup
	await pgrep -f 'logbroker backup'
	docker compose stop
	docker compose up -d
	all_is_well
	docker compose down -v
	clear_ledger
}

# check_health_of JSON: runs the backup's health check on this status.
check_health_of() {
	mkdir -p "$work/bin"
	printf '#!/bin/sh\necho %s\n' "${1@Q}" >"$work/bin/logbroker"
	chmod +x "$work/bin/logbroker"
	PATH=$work/bin:$PATH sh steps.sh check-backup
}

the_health_check_takes_the_members_in_any_order() {
	check_health_of '{"report_age_seconds": 1, "new": 0, "overdue": false}'
	fails check_health_of '{"report_age_seconds": 1, "overdue": true}'
	fails check_health_of '{"report_age_seconds": null, "overdue": false}'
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
	[ "$(engine logs logbroker-mailer-1 2>/dev/null | xargs)" = "$1" ]
}

a_replay_passes_a_record_that_was_damaged_before_its_backup() {
	local segment
	cd "$work/copy"
	docker compose stop mailer backup
	curl -fsS -d rots $gateway/topics/orders/0
	curl -fsS -d three $gateway/topics/orders/0
	segment=$(engine volume inspect --format '{{.Mountpoint}}' logbroker_records)/orders-0/00000000000000000000.log
	printf X | dd of="$segment" bs=1 seek="$(grep -abo rots "$segment" | cut -d: -f1)" conv=notrunc
	docker compose up -d
	await logged backup 'offset 1 is damaged'
	follow 'logbroker repair' 's/^docker compose run/exits 6 &/'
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
	if [ "$ENGINE" = docker ]; then
		engine rmi logbroker logbroker-backup
	else
		engine untag logbroker
		engine untag logbroker-backup
	fi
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
		[ "$(inspect $service '{{.Config.User}} {{.HostConfig.ReadonlyRootfs}}')" = '9092:9092 true' ]
		engine exec logbroker-$service-1 grep -E '^CapBnd:\s0+$' /proc/1/status
	done
	[ "$(engine port logbroker-broker-1 | sed 's/.* //' | sort | xargs)" = "$(echo 127.0.0.1:909{2,3,4})" ]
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

stopped_in_order() {
	engine inspect --format '{{json .State.FinishedAt}}' logbroker-{consumer,broker,backup}-1 |
	    xargs -n 1 date +%s%N -d | sort -nc
}

# The sample consumer is quick, so it would end first without that order too.
the_consumer_depends_on_the_broker() {
	inspect consumer '{{index .Config.Labels "com.docker.compose.depends_on"}}' | grep '^broker:'
}

down_v_under_a_busy_producer_loses_and_repeats_nothing() {
	local name repeats
	name=$(print_name) repeats=$(count_repeats)
	start_producer
	keep_output docker compose down -v
	follow 'restore first' "s/first/$name/; s/second/$(make_name)/"
	stop_producer
	all_is_well
	[ "$(count_repeats)" = "$repeats" ]
}

a_kill_and_the_loss_of_all_volumes_cost_at_most_15_seconds() {
	local name killed enough
	# These records take over 15 seconds.
	name=$(print_name) enough=$(($(wc -l <"$work/ledger") + 70))
	send 100000 0.25 2>/dev/null || true &
	await has_sent $enough
	killed=$(date +%s%3N)
	engine kill logbroker-{backup,broker,consumer}-1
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
	engine start logbroker-consumer-1
	await pgrep -f 'logbroker.* follow'
	try 9 docker compose run --rm restore "$name"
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
	await is_unhealthy backup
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
	try 1 docker compose up
	said "docker compose run --rm restore $name\$"
	try 2 docker compose run --rm restore
	said 'usage: .* restore NAME'
	try 2 docker compose run --rm restore "$(print_name)"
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
	echo BACKUP_NAME=shop/first >>.env
	docker compose up -d
	await logged backup 'without a slash'
	await is_unhealthy backup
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
		for service in $order; do engine stop "logbroker-$service-1"; done
		for service in $order; do engine start "logbroker-$service-1"; done
		all_is_well
	done
	start_producer
	docker compose restart -t 90
	stop_producer
	all_is_well
	[ "$(count_repeats)" = "$repeats" ]
}

# check_reports PATTERN: status --check prints this line.
check_reports() {
	{ engine exec logbroker-broker-1 logbroker status --check || true; } | grep -- "$1"
}

# The broker also passes the image's own health check, which compose.yaml replaces.
services_stay_up() {
	local service
	await is_healthy broker
	engine exec logbroker-broker-1 logbroker status --serving
	for service in broker backup consumer; do
		[ "$(inspect $service '{{.State.Status}} {{.RestartCount}}')" = 'running 0' ]
	done
}

an_overdue_backup_is_unhealthy_and_the_services_stay_up() {
	enter_copy late
	docker compose up -d
	await has_point
	sed -i 's/^max_backup_age = .*/max_backup_age = 1s/' conf/broker.ini
	docker compose exec -T broker logbroker reload
	await is_unhealthy backup
	await check_reports '^backup: overdue'
	services_stay_up
	docker compose down
	docker compose up -d
	await check_reports '^backup: overdue'
	services_stay_up
	ledger_holds
	cp "$top/etc/compose/conf/broker.ini" conf
	docker compose exec -T broker logbroker reload
	await is_healthy backup
	docker compose down -v
	clear_ledger
}

refuses_a_large_record() {
	head -c 500000 /dev/zero | tr '\0' x | fails curl -fsS -d @- $gateway/topics/events
	check_reports '^writes refused'
}

the_services_stay_up_and_start_again_on_a_full_disk() {
	enter_copy full
	mount -m -t tmpfs -o size=4m small "$work/small"
	echo "volumes: {records: {driver_opts: {type: none, o: bind, device: '$work/small'}}}" >compose.override.yaml
	docker compose up -d
	all_is_well
	fails cp /dev/zero "$work/small/fill"
	refuses_a_large_record
	services_stay_up
	docker compose down
	docker compose up -d
	await read_topic
	refuses_a_large_record
	services_stay_up
	rm "$work/small/fill"
	await check_reports '^ok$'
	all_is_well
	docker compose down -v
	umount "$work/small"
	clear_ledger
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
	eval "$(engine logs logbroker-guard-1 2>&1 | sed '1,/To begin anew/d')" </dev/null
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
	engine exec logbroker-backup-1 test -s /etc/ssl/certs/ca-certificates.crt
}

# A file that entered the build would make it compile again.
an_upgrade_keeps_the_records_and_builds_without_keys_and_backup() {
	local before
	before=$(engine images -q logbroker)
	follow 'compose build'
	[ "$(engine images -q logbroker)" = "$before" ]
	start_producer
	upgrade_images
	stop_producer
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
		for group in /sys/fs/cgroup/memory/{libpod_parent/libpod-*,docker/*}/; do
			[ -d "$group" ] || continue
			id=${group%/}
			id=${id##*[-/]}
			: "${services[$id]:=$(engine inspect --format "$label" "$id")}"
			awk -v service="${services[$id]}" '{ value[$1] = $2 } END { if (service && value["total_rss"])
			    print service, value["hierarchical_memory_limit"], value["total_rss"], value["oom_kill"] }' \
			    "$group"/memory.{stat,oom_control} || true
		done
	done 2>/dev/null
}

# Compose labels the image as the service "broker", which would mislead sample_memory.
in_tool() {
	engine run --rm --network host --no-healthcheck --label com.docker.compose.service= logbroker bash -o pipefail -c "$1"
}

has_no_lag() {
	docker compose exec -T backup logbroker -b broker topics --checkpoint /positions/sample -o json | grep -qE '"lag": *0\b'
}

# The ledger ends here.
the_consumers_log_stays_small() {
	in_tool 'head -c 24M /dev/urandom | base64 -w 4000 | logbroker produce events'
	await has_no_lag
	[ "$(du -cm --apparent-size "$(locate_consumer_log)"* | awk 'END { print $1 }')" -le 11 ]
}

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
	await has_health ci healthy
	curl -fsS -d one 127.0.0.1:9194/topics/orders/3
	engine rm -fv ci
}

the_image_runs_alone() {
	follow 'podman build' '/podman build/d'
	follow 'volumes-from'
	said 'events/0: start 0, end 1,'
	cd "$work"
	follow 'podman cp' 's/\.\.\.$/--rm logbroker logsupervisor -t -f \/etc\/logbroker\/broker.ini/'
	remove_all
}

the_image_runs_and_backs_up_as_the_owner_of_a_directory() {
	local options
	mkdir "$work/own"
	cd "$work/own"
	id() { echo 1234; }
	# keep-id is for rootless podman.
	follow 'mkdir data' 's/mkdir data/& \&\& chown 1234 data/; s/--userns keep-id//; s/\.\.\.$/-d --name broker logbroker/'
	await engine exec broker logbroker ping
	options=$(display 'mkdir data' | grep -oE -- '(--user|-v) "[^"]*"' | tr '\n' ' ')
	follow 'volumes-from' "s|--volumes-from broker|$options|"
	said 'events/0: start 0, end 0,'
	remove_all
}

a_new_volume_works_for_any_user_in_group_0() {
	engine run -d --name any --user 12345:0 logbroker
	await engine exec any logbroker status --serving
	engine rm -fv any
}

rclone_leaves_a_new_volume_empty() {
	[ -z "$(engine run --rm logbroker-backup sh -c 'rclone listremotes >/dev/null; ls -A /var/lib/logbroker')" ]
}

the_default_target_is_small() {
	fails engine run --rm logbroker sh -c 'command -v rclone'
	engine image inspect --format '{{.Config.Cmd}}' logbroker | grep logsupervisor
	engine image inspect logbroker | tr -d ' \n' | grep -qF '"Test":["CMD","logbroker","status","--serving"'
}

remove_all() {
	local now=()
	[ "$ENGINE" = docker ] || now=(-t 0)
	engine ps -aq | xargs -r "$ENGINE" rm -f "${now[@]}" >/dev/null
	engine volume ls -q | xargs -r "$ENGINE" volume rm >/dev/null
	stop_bucket
}

check_two_losses_twice() {
	check after_down_v_no_broker_starts_and_the_way_back_loses_and_repeats_nothing
	check down_v_under_a_busy_producer_loses_and_repeats_nothing
	check a_kill_and_the_loss_of_all_volumes_cost_at_most_15_seconds
	check a_kill_and_the_loss_of_all_volumes_cost_at_most_15_seconds
}

check_all() {
	check the_default_target_is_small
	check rclone_leaves_a_new_volume_empty
	check a_new_volume_works_for_any_user_in_group_0
	check the_service_for_ci_becomes_healthy
	check the_image_runs_alone
	check the_image_runs_and_backs_up_as_the_owner_of_a_directory

	check the_health_check_takes_the_members_in_any_order
	check up_waits_until_all_services_are_healthy
	check a_second_copy_runs_beside_the_first
	check down_leaves_only_the_named_volumes
	check a_copy_without_the_local_backup_asks_for_a_new_name
	check the_owner_can_remove_the_folder
	check a_clone_with_umask_027_works
	check a_first_start_without_a_broker_does_not_use_up_the_name
	check an_overdue_backup_is_unhealthy_and_the_services_stay_up
	check the_services_stay_up_and_start_again_on_a_full_disk
	check the_folder_of_the_last_release_works_and_takes_the_new_files

	check a_copy_of_the_folder_runs_a_python_consumer
	check a_replay_passes_a_record_that_was_damaged_before_its_backup
	check the_guard_prints_a_command_that_restores_a_name_with_blanks

	check the_file_works_unedited
	check the_services_are_confined
	check the_consumer_depends_on_the_broker
	check_two_losses_twice
	check the_records_are_lost_alone
	check the_positions_are_lost_alone
	check the_state_is_lost_alone
	check the_name_is_changed_too_early
	check the_name_is_never_changed_and_broker_ini_differs
	check the_guard_misses_no_backup_after_an_edit_of_the_env_file
	check the_containers_restart_in_any_order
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
	check the_consumers_log_stays_small
	check with_500_mb_each_container_stays_within_128_mib
	[ "$ENGINE" = docker ] || return 0
	check an_upgrade_loses_nothing_with_any_bucket
}

unset "${!LOGBROKER_@}" "${!COMPOSE_@}" "${!MINIO_@}" {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY
# The checks remove all containers and volumes, so they need the private engine. Only its network has this address.
ip -br address show lo | grep -qF 192.0.2.53/ || { echo 'error: start this with engine.sh run' >&2; exit 1; }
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
