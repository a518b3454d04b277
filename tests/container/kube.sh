#!/bin/bash
# kube.sh DIRECTORY: tests etc/kubernetes with the engine that serves in DIRECTORY, and its images logbroker and logbroker-backup.
# There is no cluster: kube_pod.py derives the pods, and this script probes and stops them as Kubernetes documents it.
# Each test builds on the previous ones, so the first failure ends the run.
#
# shellcheck disable=SC2317 # the tests are called by name
set -uo pipefail
directory=$(realpath "$1")
cd "$(dirname "$0")/../.." || exit
work=$directory/kube
validator=build/kubernetes-validate-1.37.0
pod=logbroker-0
checks=0

engine() {
	tests/container/engine.sh "$directory" run "$@"
}

podman() {
	engine podman "$@"
}

check() {
	checks=$((checks + 1))
	echo "== $SECONDS s: $1"
	"$1" && return
	podman pod logs --names $pod
	echo "$0:${BASH_LINENO[0]}:F:kube:$1:0: see above; the ledger and the derived files are in $work"
	echo "$((100 - 100 / checks))%: Checks: $checks, Failures: 1, Errors: 0"
	exit 1
}

await() {
	local deadline=$((SECONDS + 180))
	until "$@"; do
		[ $SECONDS -lt $deadline ] || { echo "error: '$*' keeps failing"; return 1; }
		sleep 1
	done
}

# has_state CONTAINER 'STATE EXIT_STATUS'
has_state() {
	local state
	state=$(podman inspect -f '{{.State.Status}} {{.State.ExitCode}}' "$1")
	[ "$state" = "$2" ] || { echo "error: $1 is '$state'; expected '$2'"; return 1; }
}

# has_logged CONTAINER PATTERN
has_logged() {
	podman logs "$1" 2>&1 | grep -E "$2"
}

# derive VERB [FILE]
derive() {
	PYTHONPATH=$validator tests/container/kube_pod.py "$1" <"${2:-$work/logbroker.yaml}"
}

# play FILE: starts its pod. podman makes a volume of each ConfigMap, and would reuse it.
play() {
	derive pod "$1" >"$work/pod.yaml" && podman volume rm -f logbroker logbroker-backup >/dev/null &&
	    podman kube play -q --network kube --configmap "$work/keys.yaml" "$work/pod.yaml" >/dev/null
}

# As with fsGroup on a new ext4 volume, root owns the directory, and only the group lets the pod write.
new_volume() {
	local path
	podman volume rm -f "$1" >/dev/null && podman volume create -o o=uid=0,gid=9092 -o nocopy "$1" >/dev/null &&
	    path=$(podman volume inspect -f '{{.Mountpoint}}' "$1") && install -d -m 2775 -g 9092 "$path" "$path/lost+found"
}

start_store() {
	podman run -d --name kube-store --network kube --tmpfs /tmp -v kube-store:/backup logbroker-backup \
	    rclone serve webdav --addr :8080 /backup >/dev/null && await has_logged kube-store 'started on'
}

stop_store() {
	podman rm -f -v -t 0 kube-store >/dev/null
}

# request PORT/PATH [OPTION...]
request() {
	local address
	address=$(podman inspect -f '{{.NetworkSettings.Networks.kube.IPAddress}}' $pod-broker) &&
	    engine curl -fsS -m 30 --noproxy '*' "${@:2}" "$address:$1"
}

# Kubernetes calls a pod ready while all its containers run and pass their probes.
is_ready() {
	local probe probes
	probes=$(derive probes) && [ -n "$probes" ] || return
	for probe in $probes; do
		request "$probe" -o /dev/null || return
	done
	has_state $pod-broker 'running 0' && has_state $pod-backup 'running 0'
}

remove_pods() {
	podman pod rm -f -i -t 0 $pod logbroker-restore >/dev/null
}

start_pod() {
	remove_pods && play "$work/logbroker.yaml" && await has_logged $pod-broker '^ready: | error ' && is_ready
}

stop_pod() {
	local container grace
	while read -r container grace; do
		podman stop -t "$grace" "$pod-$container" >/dev/null || return
	done < <(derive stops)
	has_state $pod-broker 'exited 0'
}

# Appends 1,000 records through the Service's name, and notes them in the ledger once they are acknowledged.
produce() {
	local count
	count=$(wc -l <"$work/ledger")
	seq -f 'record %.0f' $((count + 1)) $((count + 1000)) >"$work/batch"
	request 9094/topics/events -H 'Host: logbroker:9094' -H 'Content-Type: text/plain' --data-binary "@$work/batch" &&
	    cat "$work/batch" >>"$work/ledger"
}

matches_ledger() {
	podman exec $pod-broker logbroker consume events | cmp - "$work/ledger" && wc -l <"$work/ledger"
}

is_backed_up() {
	podman exec $pod-broker logbroker status | grep -E '^backup +[0-9]+s old'
}

# run_job NAME STATUS
run_job() {
	sed "s/NAME/$1/" etc/kubernetes/restore.yaml >"$work/restore.yaml" &&
	    remove_pods && play "$work/restore.yaml" &&
	    podman wait logbroker-restore-restore >/dev/null &&
	    podman logs logbroker-restore-restore && has_state logbroker-restore-restore "exited $2"
}

name_backup() {
	sed "/name: BACKUP_NAME/s/first/$1/" etc/kubernetes/logbroker.yaml >"$work/logbroker.yaml"
}

# guard_refuses STATUS
guard_refuses() {
	remove_pods && ! play "$work/logbroker.yaml" && podman logs $pod-guard && has_state $pod-guard "exited $1" &&
	    has_state $pod-broker 'created 0'
}

remove_all() {
	remove_pods
	podman rm -f -v -i -t 0 kube-store
	podman volume rm -f {data,state}-$pod kube-store logbroker logbroker-backup
	podman network rm -f kube
} >/dev/null

# The validator only warns of an unknown kind, so any output fails.
the_manifests_are_valid_for_the_oldest_and_the_newest_version() {
	[ -x $validator/bin/kubernetes-validate ] ||
	    python3 -m pip install -q --disable-pip-version-check --target $validator \
	    "kubernetes-validate==${validator##*-}" || return
	PYTHONPATH=$validator $validator/bin/kubernetes-validate --strict --quiet -k 1.29 -k 1.37 etc/kubernetes/*.yaml |
	    diff /dev/null -
}

the_pod_starts_on_new_volumes() {
	local password
	password=$(podman run --rm --network none logbroker-backup rclone obscure secret) || return
	cat >"$work/keys.yaml" <<-END
		apiVersion: v1
		kind: ConfigMap
		metadata: {name: logbroker-backup}
		data:
		  rclone.conf: |
		    [store]
		    type = webdav
		    url = http://kube-store:8080
		    [vault]
		    type = crypt
		    remote = store:
		    filename_encryption = off
		    password = $password
	END
	podman network create kube && start_store && new_volume data-$pod && new_volume state-$pod && name_backup first &&
	    start_pod && produce && await is_backed_up
}

the_containers_have_no_privileges_and_a_read_only_root() {
	local container
	for container in broker backup; do
		podman exec $pod-$container sh -ec 'grep -P "^Uid:\t9092\t" /proc/1/status; grep -P "^CapBnd:\t0+$" /proc/1/status
		    grep -P "^NoNewPrivs:\t1" /proc/1/status; grep -oE "^\S+ / \S+ ro," /proc/mounts; test ! -w /tmp' || return
	done
}

# In a shared process namespace, the broker could reach them through /proc.
only_the_backup_has_the_keys() {
	podman exec $pod-backup test -r /keys/rclone.conf && podman exec $pod-broker test ! -e /keys &&
	    podman exec $pod-broker grep -x logsupervisor /proc/1/comm
}

the_gateway_refuses_another_host_name() {
	[ "$(request 9094/topics -H 'Host: other.example' -w '%{http_code}')" = 403 ]
}

the_backup_completes_its_last_round_before_the_broker_stops() {
	produce && stop_pod && has_state $pod-backup 'exited 0'
}

a_new_pod_has_the_records() {
	start_pod && matches_ledger
}

the_pod_starts_and_serves_while_the_store_is_away() {
	stop_pod && stop_store && start_pod && await has_logged $pod-backup kube-store && produce && is_ready && matches_ledger
}

the_pod_starts_and_serves_without_its_keys() {
	sed -i 's/rclone.conf:/misnamed.conf:/' "$work/keys.yaml"
	stop_pod && start_pod && await has_logged $pod-backup 'config file' && produce && is_ready || return
	sed -i 's/misnamed.conf:/rclone.conf:/' "$work/keys.yaml"
}

the_backup_continues_when_the_store_is_back() {
	stop_pod && start_pod && start_store && the_backup_completes_its_last_round_before_the_broker_stops
}

the_guard_refuses_an_empty_volume_and_names_the_backup() {
	remove_pods && new_volume data-$pod && new_volume state-$pod && guard_refuses 8 &&
	    has_logged $pod-guard "restore 'first'"
}

the_guard_refuses_an_empty_volume_while_the_store_is_away() {
	stop_store && guard_refuses 4 && start_store
}

the_job_needs_a_name() {
	run_job NAME 2
}

the_job_brings_the_records_back() {
	run_job first 0 && start_pod && matches_ledger
}

a_backup_that_refuses_its_old_name_leaves_the_pod_ready() {
	await has_logged $pod-backup 'exited with 8' && produce && is_ready && matches_ledger &&
	    stop_pod && has_state $pod-backup 'exited 143'
}

the_job_refuses_a_volume_with_records() {
	run_job first 2
}

the_backup_begins_again_under_a_new_name() {
	name_backup second && start_pod && matches_ledger && await is_backed_up &&
	    the_backup_completes_its_last_round_before_the_broker_stops
}

the_way_back_also_works_if_the_state_survives() {
	remove_pods && new_volume data-$pod && guard_refuses 8 && has_logged $pod-guard "restore 'second'" &&
	    run_job second 0 && name_backup third && start_pod && matches_ledger && await is_backed_up
}

remove_all
trap remove_all EXIT
mkdir -p "$work" && : >"$work/ledger" || exit

check the_manifests_are_valid_for_the_oldest_and_the_newest_version
check the_pod_starts_on_new_volumes
check the_containers_have_no_privileges_and_a_read_only_root
check only_the_backup_has_the_keys
check the_gateway_refuses_another_host_name
check the_backup_completes_its_last_round_before_the_broker_stops
check a_new_pod_has_the_records
check the_pod_starts_and_serves_while_the_store_is_away
check the_pod_starts_and_serves_without_its_keys
check the_backup_continues_when_the_store_is_back
check the_guard_refuses_an_empty_volume_and_names_the_backup
check the_guard_refuses_an_empty_volume_while_the_store_is_away
check the_job_needs_a_name
check the_job_brings_the_records_back
check a_backup_that_refuses_its_old_name_leaves_the_pod_ready
check the_job_refuses_a_volume_with_records
check the_backup_begins_again_under_a_new_name
check the_way_back_also_works_if_the_state_survives
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
