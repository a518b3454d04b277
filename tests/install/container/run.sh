#!/bin/bash
# run.sh DIRECTORY: tests the image that build.sh has left in DIRECTORY. Needs root.
# Each test builds on the previous ones, so the first failure ends the run.
#
# shellcheck disable=SC2317 # the tests are called by name
set -uo pipefail
# In its own namespaces the script sees only its own processes, and they end with it.
[ $$ -eq 1 ] || exec unshare --net --pid --fork --kill-child --mount-proc "$0" "$@"
directory=$(realpath "$1")
# shellcheck source=tests/install/container/kit.sh
. "$(dirname "$0")/kit.sh"

# This address exists only in this network namespace. A socket that listens on 127.0.0.1 does not answer on it.
address=192.0.2.1
data=/var/lib/logbroker
image=localhost/logbroker
work=$directory/work
mounts=()
checks=0

check() {
	checks=$((checks + 1))
	echo "== $SECONDS s: $1"
	"$1" && return
	echo "$0:${BASH_LINENO[0]}:F:container:$1:0: see above; the volumes and the broker's log are in $work"
	echo "$((100 - 100 / checks))%: Checks: $checks, Failures: 1, Errors: 0"
	exit 1
}

# expect TEXT COMMAND...: the command succeeds and prints this text.
expect() {
	local output
	output=$("${@:2}") && [ "$output" = "$1" ] && return
	echo "error: '${*:2}' failed or printed '$output'; expected '$1'"
	return 1
}

# setting TEMPLATE: prints a value from the configuration of the image.
setting() {
	buildah inspect --type image --format "{{with .Docker.Config}}$1{{end}}" "$image"
}

# inside COMMAND...: runs it in a new container with the current mounts.
inside() {
	local container
	# buildah 1.28 may prefer an empty volume of its own to a mount at the same path, so remove the declaration.
	container=$(buildah from --pull-never "$image") && buildah config --volume "$data-" "$container" &&
	    buildah run "${mounts[@]}" "$container" -- "$@"
}

# as_process_1 COMMAND...: runs it on a read-only image in a new process namespace, which chroot isolation does not offer.
as_process_1() {
	local root
	root=$(buildah mount "$(buildah from --pull-never "$image")") &&
	    mount -m --bind -o ro "$root" "$work/root" && mount --bind "$work/records" "$work/root$data" &&
	    unshare --pid --fork --mount-proc --root "$work/root" --setuid 9092 --setgid 9092 "$@"
}

# new_volume NAME PATH: the volume gets the owner and mode of that path in the image, as with a container engine.
new_volume() {
	local owner mode
	read -r owner mode < <(inside stat -c '%u:%g %a' "$2") && mkdir -m "$mode" "$work/$1" && chown "$owner" "$work/$1"
}

# start_broker RUNNER: runs the image's command, and waits until the broker is ready.
start_broker() {
	local deadline=$((SECONDS + 120))
	: >"$work/log"
	"$1" "${command[@]}" >>"$work/log" 2>&1 &
	runner=$!
	until grep -q 'ready: ' "$work/log"; do
		if ! kill -0 $runner || [ $SECONDS -gt $deadline ]; then
			cat "$work/log"
			return 1
		fi
		sleep 0.1
	done
	broker=$(pgrep -xo logsupervisor)
}

sigterm_stops_the_broker_with_exit_0() {
	kill "$broker" && timeout 60 tail -s 0.1 -f --pid="$broker" /dev/null && wait "$runner"
}

the_image_has_one_volume_and_three_ports() {
	# shellcheck disable=SC2016 # these are variables of the template
	expect "$data 9092/tcp 9093/tcp 9094/tcp" \
	    setting '{{range $path, $_ := .Volumes}}{{$path}}{{end}}{{range $port, $_ := .ExposedPorts}} {{$port}}{{end}}'
}

the_broker_starts_on_a_new_volume() {
	new_volume records $data && new_volume restored $data && new_volume continued $data && new_volume backup /backup || return
	mounts=(-v "$work/records:$data" -v "$work/backup:/backup")
	start_broker inside
}

no_process_is_root() {
	expect 'loggateway 9092 9092 logsupervisor 9092 9092 logworker 9092 9092' \
	    xargs -a <(ps -o comm=,uid=,gid= --sort comm -p "$broker" --ppid "$broker")
}

the_tool_stores_a_record() {
	echo one | inside logbroker -b $address:9092 produce events && expect one inside logbroker -b $address:9092 consume events
}

curl_stores_a_record() {
	curl -fsS -d two $address:9094/topics/events && expect $'one\ntwo' curl -fsS "$address:9094/topics/events/0?offset=-1"
}

the_page_is_served() {
	[[ $(curl -fsS $address:9093/) == *'<html'* ]]
}

the_health_check_passes() {
	expect ok inside "${health_check[@]}"
}

the_health_check_fails_without_a_broker() {
	! inside "${health_check[@]}"
}

a_new_container_has_the_records() {
	start_broker inside && expect $'one\ntwo' inside logbroker -b $address:9092 consume events
}

a_mounted_broker_ini_replaces_the_default() {
	install -Dm 644 <(printf '[broker]\nlisten = 0.0.0.0:9192\n[topics]\nevents = 1\norders = 1\n') "$work/conf/broker.ini"
	mounts+=(-v "$work/conf:/etc/logbroker:ro")
	start_broker inside && echo three | inside logbroker -b $address:9192 produce orders
}

a_second_container_makes_a_backup() {
	inside logbroker backup /backup
}

the_backup_restores_into_a_new_volume() {
	mounts[1]=$work/restored:$data
	inside logbroker restore /backup $data && cmp "$work"/{conf,restored}/broker.ini && start_broker inside &&
	    expect $'one\ntwo' inside logbroker -b $address:9192 consume events &&
	    expect three inside logbroker -b $address:9192 consume orders
}

a_second_container_writes_a_continuous_backup() {
	local writer deadline=$((SECONDS + 120))
	inside logbroker backup --continuous --state /backup/state /backup/pieces &
	writer=$!
	until compgen -G "$work/backup/pieces/*/*/*.point"; do
		kill -0 $writer && [ $SECONDS -lt $deadline ] || return
		sleep 0.1
	done
	echo last | inside logbroker -b $address:9192 produce orders && kill "$(pgrep -xo logbroker)" && wait $writer
}

the_continuous_backup_restores_into_a_new_volume() {
	mounts[1]=$work/continued:$data
	inside logbroker restore /backup/pieces $data && start_broker inside &&
	    expect $'three\nlast' inside logbroker -b $address:9192 consume orders
}

the_broker_runs_as_process_1_of_a_read_only_image() {
	start_broker as_process_1 && grep 'ready: .* pid=1$' "$work/log"
}

# check_reports PATTERN: status --check fails with this line.
check_reports() {
	local output deadline=$((SECONDS + 120))
	while output=$(inside logbroker status --check) || ! grep "$1" <<<"$output"; do
		[ $SECONDS -lt $deadline ] || return
		sleep 0.1
	done
}

a_full_disk_refuses_writes() {
	mount -m -t tmpfs -o size=4m,uid=9092,mode=770 small "$work/small" || return
	mounts=(-v "$work/small:$data")
	start_broker inside && curl -fsS -d kept $address:9094/topics/events || return
	cat /dev/zero >"$work/small/fill"
	head -c 500000 /dev/zero | tr '\0' x >"$work/large"
	! curl -fsS -d "@$work/large" $address:9094/topics/events && check_reports '^writes refused'
}

a_new_container_serves_the_full_disk() {
	start_broker inside && expect kept inside logbroker -b $address:9092 consume events
}

a_backup_is_overdue() {
	printf '[broker]\nmax_backup_age = 1s\n[topics]\nevents = 1\norders = 1\n' >"$work/conf/broker.ini"
	mounts=(-v "$work/records:$data" -v "$work/conf:/etc/logbroker:ro")
	start_broker inside && check_reports '^backup: overdue'
}

a_container_for_tests_has_the_given_topics() {
	local mounts=() command=(logsupervisor --dev --gateway 0.0.0.0:9094 orders=4 clicks)
	start_broker inside && curl -fsS -d five $address:9094/topics/orders/3 &&
	    expect five curl -fsS -H 'Host: localhost:9194' "$address:9094/topics/orders/3?offset=-1"
}

the_gateway_uses_the_parser_of_its_base() {
	inside ldd /usr/sbin/loggateway | grep 'libllhttp.* => /'
}

rm -rf "$work" && mkdir "$work" || exit
ip link set lo up && ip address add $address/32 dev lo || exit
unset "${!LOGBROKER_@}" http_proxy all_proxy ALL_PROXY
trap 'buildah rm --all >/dev/null' EXIT

read -ra command < <(setting '{{range .Cmd}}{{.}} {{end}}')
read -ra health_check < <(setting '{{range slice .Healthcheck.Test 1}}{{.}} {{end}}')

check the_image_has_one_volume_and_three_ports
check the_gateway_uses_the_parser_of_its_base
check the_broker_starts_on_a_new_volume
check no_process_is_root
check the_tool_stores_a_record
check curl_stores_a_record
check the_page_is_served
check the_health_check_passes
check sigterm_stops_the_broker_with_exit_0
check the_health_check_fails_without_a_broker

check a_new_container_has_the_records
check sigterm_stops_the_broker_with_exit_0

check the_broker_runs_as_process_1_of_a_read_only_image
check the_health_check_passes
check a_second_container_makes_a_backup
check sigterm_stops_the_broker_with_exit_0

check a_mounted_broker_ini_replaces_the_default
check the_health_check_passes
check a_second_container_makes_a_backup
check sigterm_stops_the_broker_with_exit_0
check the_backup_restores_into_a_new_volume
check a_second_container_writes_a_continuous_backup
check sigterm_stops_the_broker_with_exit_0
check the_continuous_backup_restores_into_a_new_volume
check sigterm_stops_the_broker_with_exit_0

check a_full_disk_refuses_writes
check the_health_check_passes
check sigterm_stops_the_broker_with_exit_0
check a_new_container_serves_the_full_disk
check the_health_check_passes
check sigterm_stops_the_broker_with_exit_0

check a_backup_is_overdue
check the_health_check_passes
check sigterm_stops_the_broker_with_exit_0

check a_container_for_tests_has_the_given_topics
check sigterm_stops_the_broker_with_exit_0
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
