#!/bin/bash
# kube.sh DIRECTORY [GROUP...]: runs etc/kubernetes in a cluster, with the commands of logbroker-containers(7).
# Start it with "cluster.sh run", after kube_prepare.sh.
#
# A group is a function group_NAME. It has its own namespace, bucket and producer, and keeps its files in DIRECTORY/work/NAME.
# Each of its tests builds on the previous ones, so the first failure ends the group.
#
# shellcheck disable=SC2317 # the tests are called by name
set -u -o pipefail
top=$(realpath "$(dirname "$0")/../../..")
directory=$(realpath "$1")
node=10.0.0.1
checks=0

check() {
	checks=$((checks + 1))
	echo "== $SECONDS s: $*"
	(set -eE; trap 'echo "error: line $LINENO: $BASH_COMMAND" >&2' ERR; "$@")
	# shellcheck disable=SC2181 # a condition would turn off set -e
	[ $? != 0 ] || return 0
	cat said
	kubectl get pods,pvc
	kubectl events --types Warning
	kubectl logs logbroker-0 --all-containers --prefix --ignore-errors --tail 15 | cut -c-300
	echo "$0:${BASH_LINENO[0]}:F:$group:$1:0: see above"
	echo "$((100 - 100 / checks))%: Checks: $checks, Failures: 1, Errors: 0"
	exit 1
}

await() {
	local deadline=$((SECONDS + 180))
	until "$@"; do
		[ $SECONDS -lt $deadline ] || { echo "error: timeout of: $*"; return 1; }
		sleep 1
	done
}

fails() {
	! "$@"
}

kubectl() {
	timeout --foreground 5m kubectl -n "$namespace" "$@"
}

# display TEXT: prints the commands of the page's display that has this text.
display() {
	PYTHONPATH=$top/tests python3 -B -c 'import sys; from kit import manual
print(manual.Commands("logbroker-containers.7", sys.argv[1]).text())' "$1"
}

# follow TEXT [SED_SCRIPT]: runs the commands of that display, and keeps their output for said.
follow() {
	local commands
	commands=$(display "$1")
	eval "$(sed "${2:-}" <<<"$commands")" &>said </dev/null
	cat said
}

said() {
	grep -E -- "$1" said
}

# logged CONTAINER PATTERN
logged() {
	kubectl logs logbroker-0 -c "$1" 2>/dev/null | grep -E -- "$2"
}

# inspect CONTAINER FIELD: prints a part of its status.
inspect() {
	kubectl get pod logbroker-0 -o "jsonpath={.status['initContainerStatuses','containerStatuses'][?(@.name=='$1')].$2}"
}

in_broker() {
	kubectl exec -i logbroker-0 -c broker -- "$@"
}

in_tools() {
	kubectl exec logbroker-tools -- "$@"
}

# set_store away|back: the cluster's own firewall refuses the connections, so the bucket keeps its objects.
set_store() {
	local -A actions=([away]=-A [back]=-D)
	iptables -w "${actions[$1]}" INPUT -p tcp --dport "$(<port)" -j REJECT --reject-with tcp-reset
}

make_namespace() {
	kubectl create namespace "$namespace"
	kubectl label namespace "$namespace" pod-security.kubernetes.io/enforce=restricted
	await kubectl get serviceaccount default
}

take_files() {
	cp "$top"/etc/kubernetes/*.yaml .
}

take_released_files() {
	git -C "$top" archive "$("$top/tests/kit/last_release.sh"):etc/kubernetes" | tar -x
}

# locate CLAIM: prints the directory of its volume.
locate() {
	kubectl get pvc "$1" -o 'jsonpath=/run/disks/{.spec.volumeName}'
}

has_sent() {
	[ "$(wc -l <ledger)" -ge "$1" ]
}

is_ready() {
	[ "$(kubectl get pod logbroker-0 -o "jsonpath={.status.conditions[?(@.type=='Ready')].status}")" = True ]
}

serves() {
	await is_ready
	await has_sent $(($(wc -l <ledger) + 50))
}

# Writes the acknowledged records that the broker lacks at their offsets to the file "lost".
ledger_holds() {
	serves
	head -n "$(wc -l <ledger)" ledger >acknowledged
	in_broker logbroker consume events >stored </dev/null
	awk 'FILENAME == "stored" { stored[FNR - 1] = $0; next } stored[$1] != $2' stored acknowledged >lost
	echo "$(wc -l <lost) of $(wc -l <acknowledged) acknowledged records are lost"
	[ ! -s lost ]
}

is_backed_up() {
	logged backup 'up to date' && in_broker logbroker status </dev/null | grep -E '^backup +[0-9]+s old'
}

all_is_well() {
	ledger_holds
	await is_backed_up
}

# stop_pod [STATUS]: the broker must exit with 0, and the backup with this status. A finalizer keeps the pod for that look.
stop_pod() {
	kubectl patch pod logbroker-0 -p '{"metadata": {"finalizers": ["example.com/test"]}}'
	kubectl scale statefulset logbroker --replicas=0
	await has_ended
	[ "$(inspect broker state.terminated.exitCode)" = 0 ]
	[[ $# = 0 || $(inspect backup state.terminated.exitCode) = "$1" ]]
	kubectl patch pod logbroker-0 --type merge -p '{"metadata": {"finalizers": null}}'
	kubectl wait --for=delete --timeout=1m pod/logbroker-0
}

has_ended() {
	[[ $(kubectl get pod logbroker-0 -o 'jsonpath={.status.phase}') =~ Succeeded|Failed ]]
}

start_pod() {
	kubectl scale statefulset logbroker --replicas=1
	await kubectl get pod logbroker-0
}

roll_out() {
	kubectl rollout restart statefulset logbroker
	await_rollout
}

await_rollout() {
	kubectl rollout status --timeout=4m statefulset logbroker
	serves
}

# lose VOLUME...
lose() {
	stop_pod 0
	kubectl delete pvc "${@/%/-logbroker-0}"
	start_pod
}

guard_has_exited() {
	[[ " $(inspect guard state.terminated.exitCode) $(inspect guard lastState.terminated.exitCode) " = *" $1 "* ]]
}

# guard_refuses STATUS PATTERN
guard_refuses() {
	await guard_has_exited "$1"
	await logged guard "$2"
	[ "$(inspect broker state.waiting.reason)" = PodInitializing ]
}

# run_job NAME STATUS
run_job() {
	follow restore.yaml "s/first/$1/"
	said "Exit Code: +$2\$"
}

# go_back NAME NEW_NAME
go_back() {
	guard_refuses 8 "restore '$1'"
	run_job "$1" 0
	follow BACKUP_NAME, "s/second/$2/"
}

# The manifest still has the name "first".
delete_namespace_and_go_back() {
	serves
	kubectl delete namespace "$namespace"
	make_namespace
	follow 'create secret' '/rollout status/d'
	go_back first second
}

# The validator only warns of an unknown kind, so any output fails.
the_manifests_are_valid_for_the_oldest_and_the_newest_version() {
	PYTHONPATH=$directory/validator "$directory/validator/bin/kubernetes-validate" --strict --quiet -k 1.29 -k 1.37 ./*.yaml |
	    diff /dev/null -
}

the_namespace_refuses_an_unrestricted_pod() {
	fails kubectl run --dry-run=server --image none plain 2>said
	said 'violates PodSecurity "restricted'
}

the_pod_starts_on_new_volumes() {
	follow 'create secret'
	all_is_well
}

# In a shared process namespace, the broker could reach the keys through /proc.
only_the_backup_has_the_keys() {
	kubectl exec logbroker-0 -c backup -- test -r /keys/rclone.conf
	in_broker sh -ec 'test ! -e /keys; test ! -e /run/secrets; grep -x logsupervisor /proc/1/comm'
}

the_containers_have_no_privileges_and_a_read_only_root() {
	local container
	for container in broker backup; do
		kubectl exec logbroker-0 -c "$container" -- sh -ec 'grep -P "^Uid:\t9092\t" /proc/1/status; test ! -w /tmp
		    grep -P "^CapBnd:\t0+$" /proc/1/status; grep -P "^NoNewPrivs:\t1" /proc/1/status
		    grep -oE "^\S+ / \S+ ro," /proc/mounts'
	done
}

the_backup_completes_its_last_round_after_the_broker_has_stopped() {
	stop_pod 0
	start_pod
	all_is_well
}

has_caught_up_twice() {
	[ "$(logged backup 'up to date' | wc -l)" -ge 2 ]
}

a_killed_backup_returns_after_a_short_pause() {
	# shellcheck disable=SC2016 # the inner shell expands it
	kubectl exec logbroker-0 -c backup -- sh -c 'kill -KILL $(cat /proc/1/task/1/children)'
	await logged backup 'exited with 137; next try in 2 s'
	await has_caught_up_twice
}

the_pod_starts_and_serves_while_the_store_is_away() {
	stop_pod 0
	set_store away
	start_pod
	await logged backup 'connection refused'
	ledger_holds
}

the_pod_starts_and_serves_without_its_keys() {
	kubectl delete secret logbroker-backup
	roll_out
	await logged backup 'config file'
	ledger_holds
	follow 'create secret'
}

the_backup_continues_when_the_store_is_back() {
	roll_out
	await logged backup 'connection refused'
	set_store back
	await is_backed_up
}

the_guard_refuses_an_empty_volume_and_names_the_backup() {
	lose data state
	guard_refuses 8 "restore 'first'"
}

the_guard_refuses_an_empty_volume_while_the_store_is_away() {
	set_store away
	kubectl delete pod logbroker-0
	guard_refuses 4 'connection refused'
	set_store back
}

the_job_needs_a_name() {
	run_job NAME 2
}

the_job_brings_the_records_back() {
	run_job first 0
	start_pod
	ledger_holds
}

a_backup_that_refuses_its_old_name_leaves_the_pod_ready() {
	await logged backup 'exited with 8; next try in 60 s'
	logged backup 'set a new BACKUP_NAME'
	ledger_holds
	[ "$(inspect backup restartCount)" = 0 ]
	stop_pod 143
}

the_job_refuses_a_volume_with_records() {
	run_job first 2
}

the_backup_begins_again_under_a_new_name() {
	follow BACKUP_NAME,
	all_is_well
}

the_way_back_also_works_if_the_state_survives() {
	lose data
	go_back second third
	all_is_well
}

pod_names_the_cause() {
	kubectl describe pod logbroker-0 | grep 'config file'
}

a_first_start_without_the_secret_names_the_cause() {
	kubectl apply -f logbroker.yaml
	await pod_names_the_cause
	guard_refuses 4 'config file'
	kubectl delete -f logbroker.yaml --cascade=foreground
}

# The pod is the one of tools.yaml, without its claim.
a_client_in_another_namespace_reaches_each_port() {
	local host=logbroker.$namespace.svc namespace=$namespace-client
	make_namespace
	sed 's/persistentVolumeClaim: .*/emptyDir: {}/' "$top/etc/kubernetes/tools.yaml" | kubectl create -f -
	kubectl wait --for=condition=ready --timeout=2m pod/logbroker-tools
	in_tools logbroker -b "$host" topics
	# shellcheck disable=SC2016 # the inner shell expands them
	in_tools bash -ec 'for place in 9093/metrics 9094/topics/events/offsets; do
		exec 3<>"/dev/tcp/$0/${place%%/*}"
		printf "GET /%s HTTP/1.1\r\nHost: %s\r\n\r\n" "${place#*/}" "$0" >&3
		head -n 1 <&3 | tee /dev/stderr | grep -q " 200 "
	done' "$host"
	kubectl delete namespace "$namespace" --wait=false
}

a_forwarded_gateway_refuses_another_host_name() {
	local address
	timeout 1m kubectl -n "$namespace" port-forward --address 127.0.0.1 logbroker-0 :9094 >said &
	await said Forwarding
	address=$(grep -o '127[0-9.:]*' said)
	curl -fsS -m 20 "$address/topics/events/offsets"
	[ "$(curl -s -m 20 -o /dev/null -w '%{http_code}' -H 'Host: other.example' "$address/topics/events/offsets")" = 403 ]
	kill $!
}

a_typo_reaches_neither_the_cluster_nor_the_pod() {
	sed -i 's/;\[log]/[log]/; s/;retention_bytes/retention_byts/' logbroker.yaml
	follow dry-run '/rollout restart/s/$/ || echo refused/'
	said retention_byts
	said '^refused'
	kubectl get configmap logbroker -o yaml | fails grep retention_byts
	[ "$(kubectl get statefulset logbroker -o 'jsonpath={.metadata.generation}')" = 1 ]
}

a_new_topic_and_the_retention_limit_take_effect() {
	sed -i 's/retention_byts/retention_bytes/; /events = 1/a\    orders = 1' logbroker.yaml
	follow dry-run
	await_rollout
	printf '%s\n' one rots three | in_broker logbroker produce orders
	in_broker grep '^retention_bytes' /etc/logbroker/broker.ini
	all_is_well
}

the_claim_can_be_enlarged_but_not_its_template() {
	sed s/10Gi/20Gi/ logbroker.yaml | fails kubectl apply -f -
	follow 'patch pvc'
	[ "$(kubectl get pvc data-logbroker-0 -o 'jsonpath={.spec.resources.requests.storage}')" = 20Gi ]
	kubectl apply -f logbroker.yaml
}

# has_point_after SECONDS: by the clock of this shell.
has_point_after() {
	local age
	age=$(in_broker logbroker status | sed -nE 's/^backup +([0-9]+)s old.*/\1/p')
	[[ -n $age && $((SECONDS - age - 2)) -gt $1 ]]
}

the_drill_restores_beside_the_running_broker() {
	local count
	count=$(wc -l <ledger)
	await has_point_after "$SECONDS"
	kubectl create -f - <<-END
		---
		{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: mailer},
		 spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 64Mi}}}}
	END
	sed -i '$s/emptyDir: {}/persistentVolumeClaim: {claimName: mailer}/' tools.yaml
	follow /scratch/data
	said 'orders/0: start 0, end 3,'
	in_tools logbroker dump --framing lines /scratch/data/events-0 >drilled
	[ "$(wc -l <drilled)" -ge "$count" ]
	in_broker logbroker consume -n "$(wc -l <drilled)" events | cmp - drilled
}

# mailer_prints RECORDS
mailer_prints() {
	[ "$(in_tools logbroker -b logbroker consume --timeout 5s --checkpoint /positions/mailer --allow-pipe orders |
	    xargs || true)" = "$1" ]
}

repair_and_seek_get_a_consumer_past_a_damaged_record() {
	local segment
	segment=$(locate data-logbroker-0)/orders-0/00000000000000000000.log
	printf X | dd of="$segment" bs=1 seek="$(grep -abo rots "$segment" | cut -d: -f1)" conv=notrunc
	mailer_prints one
	follow 'delete pod logbroker-tools' '/drop-damaged/s/$/ || [ $? = 6 ]/'
	said 'dropped offset 1'
	all_is_well
	follow /scratch/data
	mailer_prints ''
	follow 'to 4711' 's/4711/2/; s/events/orders/'
	mailer_prints three
}

the_deletion_of_the_namespace_loses_nothing() {
	delete_namespace_and_go_back
	all_is_well
}

apply_upgrades_the_running_statefulset() {
	take_files
	follow BACKUP_NAME,
	await_rollout
	[ "$(kubectl get pod logbroker-0 -o 'jsonpath={.spec.containers[*].name}')" = broker ]
	all_is_well
	lose data state
	go_back second third
	all_is_well
}

# time_rollout BUCKET: prints the longest time without an acknowledgement.
time_rollout() {
	local first
	first=$(wc -l <ledger)
	roll_out
	tail -n +"$first" ledger | awk -v name="$1" 'NR > 1 && $3 - last > outage { outage = $3 - last } { last = $3 }
	    END { printf "| outage of a rollout, %s: %.1f s\n", name, outage }'
}

a_rollout_keeps_the_records() {
	time_rollout 'good bucket'
	all_is_well
}

a_rollout_keeps_the_records_while_the_bucket_hangs() {
	kill -STOP "$store"
	time_rollout 'hanging bucket'
	kill -CONT "$store"
	all_is_well
}

a_rollout_keeps_the_records_with_a_week_of_pieces() {
	stop_pod 0
	echo "$(locate state-logbroker-0)/first/state" >order
	await test ! -e order
	start_pod
	all_is_well
	logged backup 'in the folder 000001'
	time_rollout 'a week of pieces'
	all_is_well
}

# check_reports PATTERN: status --check prints this line.
check_reports() {
	{ in_broker logbroker status --check </dev/null || true; } | grep -- "$1"
}

# count_passed_probes TYPE
count_passed_probes() {
	kubectl get --raw /api/v1/nodes/node/proxy/metrics/probes | grep "^prober_probe_total.*namespace=\"$namespace\"" |
	    awk -v type="probe_type=\"$1\"" '$0 ~ type && /result="successful"/ { sum += $NF } END { print sum + 0 }'
}

# has_passed_probes TYPE COUNT
has_passed_probes() {
	[ "$(count_passed_probes "$1")" -ge "$2" ]
}

# stays_up_with PATTERN: the probes pass while status --check reports this fault.
stays_up_with() {
	local type
	await check_reports "$1"
	for type in Liveness Readiness; do
		await has_passed_probes "$type" $(($(count_passed_probes "$type") + 1))
	done
	check_reports "$1"
	is_ready
	[ "$(inspect broker restartCount) $(inspect backup restartCount)" = '0 0' ]
}

the_pod_stays_up_and_starts_again_on_a_full_disk() {
	local fill
	fill=$(locate data-logbroker-0)/fill
	fails fallocate -l 11G "$fill"
	stays_up_with '^writes refused'
	kubectl delete pod logbroker-0
	stays_up_with '^writes refused'
	in_broker logbroker consume -n 1 events </dev/null | grep .
	rm "$fill"
	all_is_well
	await check_reports '^ok$'
}

the_pod_stays_up_with_an_overdue_backup() {
	set_store away
	sed -i 's/max_backup_age = .*/max_backup_age = 1s/' logbroker.yaml
	follow dry-run
	await_rollout
	stays_up_with '^backup: overdue'
	ledger_holds
	set_store back
}

group_faults() {
	check the_pod_starts_on_new_volumes
	check the_pod_stays_up_and_starts_again_on_a_full_disk
	check the_pod_stays_up_with_an_overdue_backup
}

group_mishaps() {
	check the_pod_starts_on_new_volumes
	check the_backup_completes_its_last_round_after_the_broker_has_stopped
	check a_killed_backup_returns_after_a_short_pause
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
}

group_page() {
	check the_manifests_are_valid_for_the_oldest_and_the_newest_version
	check the_namespace_refuses_an_unrestricted_pod
	check a_first_start_without_the_secret_names_the_cause
	check the_pod_starts_on_new_volumes
	check the_containers_have_no_privileges_and_a_read_only_root
	check only_the_backup_has_the_keys
	check a_client_in_another_namespace_reaches_each_port
	check a_forwarded_gateway_refuses_another_host_name
	check a_typo_reaches_neither_the_cluster_nor_the_pod
	check a_new_topic_and_the_retention_limit_take_effect
	check the_claim_can_be_enlarged_but_not_its_template
	check the_drill_restores_beside_the_running_broker
	check repair_and_seek_get_a_consumer_past_a_damaged_record
	check the_deletion_of_the_namespace_loses_nothing
}

group_upgrade() {
	take_released_files || exit
	check the_pod_starts_on_new_volumes
	check the_deletion_of_the_namespace_loses_nothing
	check apply_upgrades_the_running_statefulset
}

group_outage() {
	check the_pod_starts_on_new_volumes
	check a_rollout_keeps_the_records
	check a_rollout_keeps_the_records_while_the_bucket_hangs
	check a_rollout_keeps_the_records_with_a_week_of_pieces
}

# run_group NAME: call it in a subshell. The password is "secret" in rclone's notation.
run_group() {
	group=$1 namespace=$1-$$
	trap 'kill -KILL $(jobs -p); kubectl delete namespace "$namespace" --wait=false' EXIT
	cd "$directory/work/$group" && touch said && take_files && make_namespace || exit
	"$top/tests/backup/continuous/store_server.py" $node order >port &
	store=$!
	"$top/tests/install/container/kube_producer.py" "logbroker.$namespace.svc.cluster.local" >ledger &
	await test -s port || exit
	cat >rclone.conf <<-END
		[store]
		type = s3
		provider = Other
		endpoint = http://$node:$(<port)
		access_key_id = owner
		secret_access_key = made-up-key
		[vault]
		type = crypt
		remote = store:bucket
		filename_encryption = off
		password = 7FVv26vQejyB1j066n0dK7ShCawEmQ
	END
	"group_$group"
	echo "100%: Checks: $checks, Failures: 0, Errors: 0"
}

# run_groups NAME...: runs them side by side, and prints their logs.
run_groups() {
	local name pid pids=()
	for name; do
		rm -rf "$directory/work/$name" && mkdir -p "$directory/work/$name" || exit
		(run_group "$name") &>"$directory/work/$name/log" </dev/null &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do wait "$pid" || status=1; done
	for name; do cat "$directory/work/$name/log"; done
}

status=0
[[ ${KUBECONFIG:-} == "$directory"/* ]] || { echo 'error: start this with cluster.sh run' >&2; exit 1; }
ctr images import "$directory/images.tar" || exit
if [ $# -gt 1 ]; then
	run_groups "${@:2}"
else
	run_groups mishaps page upgrade faults
	# The other groups would lengthen the times.
	run_groups outage
fi
exit $status
