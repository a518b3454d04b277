#!/bin/bash
# A private Kubernetes cluster of one node, which changes nothing of the machine and has no route out. Needs root and cgroup v1.
#
#   cluster.sh DIR fetch           unpacks the programs from conda-forge and Debian into DIR/tools
#   cluster.sh DIR serve           runs a new cluster in the foreground; DIR/log has the logs
#   cluster.sh DIR run COMMAND...  waits for the cluster, and runs kubectl, ctr or a server on its node, 10.0.0.1
#   cluster.sh DIR stop            ends the cluster, and discards its images and volumes
#
# Each claim gets a new ext4 of its size, as from a cloud, which holds a loop device until "stop".
# "run" finds it at /run/disks/NAME, by the name of the claim's volume. Give an image a tag other than "latest", or it is pulled.
set -euo pipefail
self=$(realpath "$0") dir=$(realpath -m "$1") verb=$2 node=10.0.0.1
shift 2
# shellcheck source=tests/install/container/groups.sh
. "${self%/*}/groups.sh"
tools=$dir/tools services=10.96.0.0/16
export KUBECONFIG=$dir/kubeconfig KUBECACHEDIR=/run/kubectl CONTAINERD_NAMESPACE=k8s.io
export PATH=$tools/bin:$tools/usr/bin:$tools/usr/sbin:$PATH:/usr/sbin
unset {http,https,all}_proxy {HTTP,HTTPS,ALL}_PROXY

first_process() {
	pgrep -P "$(cat "$dir/pid")"
}

start() {
	"$@" >"/var/log/$1" 2>&1 &
}

await() {
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt 300 ] || { echo "error: timeout of '$*'; see $dir/log" >&2; return 1; }
		sleep 1
	done
}

# Debian's packages are only unpacked, because containerd would start as a service.
fetch_tools() {
	local package packages=(containerd runc conntrack containernetworking-plugins)
	local apt=(apt-get -qq -o "Dir::State::Lists=$tools/lists" -o "Dir::Cache=$tools")
	rm -rf "$tools"
	micromamba create -y -q -p "$tools" -c conda-forge kubernetes-{server,client}=1.34 etcd coredns
	mkdir -p "$tools/lists/partial"
	cd "$tools"
	apt-get -qq download "${packages[@]}" || { "${apt[@]}" update && "${apt[@]}" download "${packages[@]}"; }
	for package in *.deb; do dpkg-deb -x "$package" .; done
	touch complete
}

# Leaves the kubelet nothing of the machine to change: only the new groups and the new network's settings are writable.
confine() {
	mount -t tmpfs run /run
	mount -t tmpfs shm /dev/shm
	mount --bind "$dir/var-lib" /var/lib
	mount --bind "$dir/log" /var/log
	mount --bind /proc/sys/net /proc/sys/net
	mount --rbind /proc/sys /proc/sys
	mount -o remount,bind,ro /proc/sys
	# The kubelet exits unless it can set these. It gets plain files instead.
	for name in vm/{overcommit_memory,panic_on_oom} kernel/{panic,panic_on_oops,keys/root_maxkeys,keys/root_maxbytes}; do
		cat "/proc/sys/$name" >"/run/${name##*/}" && mount --bind "/run/${name##*/}" "/proc/sys/$name"
	done
	umount -R /sys/fs/cgroup
	mount -t sysfs -o ro sysfs /sys
	mount -t tmpfs empty /sys/fs/cgroup	# show_only_new_groups begins with an unmount
	show_only_new_groups
	mount --make-rshared /
	hostname node
	ip link set lo up
	ip address add $node/32 dev lo
	ip route add $services dev lo src $node
	echo nameserver $node >/run/resolv.conf
	mount --bind /run/resolv.conf /etc/resolv.conf
}

configure() {
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=node -addext subjectAltName=IP:$node -keyout key -out cert 2>/dev/null
	echo test,admin,admin,system:masters >tokens
	cat >"$KUBECONFIG" <<-END
		{apiVersion: v1, kind: Config, current-context: c, contexts: [{name: c, context: {cluster: c, user: c}}],
		 clusters: [{name: c, cluster: {server: "https://$node:6443", certificate-authority: $PWD/cert}}],
		 users: [{name: c, user: {token: test}}]}
	END
	cat >kubelet.yaml <<-END
		---
		{apiVersion: kubelet.config.k8s.io/v1beta1, kind: KubeletConfiguration,
		 containerRuntimeEndpoint: "unix:///run/containerd/containerd.sock", volumePluginDir: /run/plugins,
		 failCgroupV1: false, failSwapOn: false, oomScoreAdj: 0,
		 authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}, authorization: {mode: AlwaysAllow},
		 clusterDNS: [$node], clusterDomain: cluster.local,
		 evictionHard: {memory.available: 100Mi}, imageGCHighThresholdPercent: 100}
	END
	cat >containerd.toml <<-END
		version = 2
		disabled_plugins = ["io.containerd.internal.v1.opt"]
		[plugins."io.containerd.grpc.v1.cri"]
		sandbox_image = "localhost/pause:1"
		restrict_oom_score_adj = true  # root cannot lower it without CAP_SYS_RESOURCE
		cni = {bin_dir = "$tools/usr/lib/cni", conf_dir = "$PWD/cni"}
	END
	mkdir cni pause
	cat >cni/pods.conflist <<-END
		{"cniVersion": "1.0.0", "name": "pods", "plugins": [{"type": "ptp",
		 "ipam": {"type": "host-local", "subnet": "10.244.0.0/24", "routes": [{"dst": "0.0.0.0/0"}]}}]}
	END
	printf '. {\n bind %s\n kubernetes cluster.local {\n kubeconfig %s c\n }\n}\n' $node "$KUBECONFIG" >Corefile
	tar -cf pause/layer -C /usr/bin catatonit
	printf '{"architecture": "%s", "os": "linux", "config": {"Entrypoint": ["/catatonit", "-P"]},
		"rootfs": {"type": "layers", "diff_ids": ["sha256:%.64s"]}}' \
	    "$(dpkg --print-architecture)" "$(sha256sum <pause/layer)" >pause/config
	echo '[{"Config": "config", "RepoTags": ["localhost/pause:1"], "Layers": ["layer"]}]' >pause/manifest.json
	tar -cf pause.tar -C pause manifest.json config layer
}

# The class accepts a larger claim, but the disk does not grow.
provide_disks() {
	local fields='{.metadata.uid} {.metadata.namespace} {.metadata.name} {.spec.resources.requests.storage}{"\n"}'
	kubectl create -f - <<-END
		---
		{apiVersion: storage.k8s.io/v1, kind: StorageClass, provisioner: example.com/disks, allowVolumeExpansion: true,
		 metadata: {name: disks, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}}
	END
	kubectl get pvc -A --watch -o jsonpath="$fields" |
	while read -r uid namespace claim size; do
		[ ! -e "$uid" ] || continue
		truncate -s "${size%i}" "$uid" && mkfs.ext4 -q "$uid" && mount -m -o loop "$uid" "/run/disks/$uid"
		kubectl create -f - <<-END
			---
			{apiVersion: v1, kind: PersistentVolume, metadata: {name: $uid}, spec: {accessModes: [ReadWriteOnce],
			 storageClassName: disks, capacity: {storage: $size}, local: {path: /run/disks/$uid},
			 claimRef: {namespace: $namespace, name: $claim, uid: $uid}, nodeAffinity: {required:
			 {nodeSelectorTerms: [{matchFields: [{key: metadata.name, operator: In, values: [node]}]}]}}}}
		END
	done
}

case $verb in
fetch)
	[ -e "$tools/complete" ] || fetch_tools
	;;
serve)
	[ ! -e "$dir/pid" ] || ! first_process || { echo "error: a cluster already serves in $dir" >&2; exit 1; }
	rm -rf "$dir"/{var-lib,ready}
	mkdir -p "$dir"/{log,var-lib}
	trap 'remove_groups; rm -rf "$dir"/{var-lib,ready,pid}' EXIT
	make_groups
	(join_groups &&
	    exec unshare --mount --net --ipc --uts --cgroup --pid --fork --kill-child --mount-proc "$self" "$dir" inside) &
	echo $! >"$dir/pid"
	wait
	;;
inside)
	[ $$ -eq 1 ]
	trap exit TERM
	confine
	cd /var/lib
	configure
	start etcd --data-dir etcd
	start containerd --config containerd.toml
	start kube-apiserver --etcd-servers http://127.0.0.1:2379 --advertise-address $node --service-cluster-ip-range $services \
	    --tls-cert-file cert --tls-private-key-file key --token-auth-file tokens --kubelet-preferred-address-types InternalIP \
	    --service-account-issuer node --service-account-key-file cert --service-account-signing-key-file key \
	    --watch-cache=false
	await kubectl get --raw /readyz
	await ctr images import pause.tar
	start kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --flex-volume-plugin-dir /run/plugins
	start kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false
	start kubelet --kubeconfig "$KUBECONFIG" --config kubelet.yaml --node-ip $node
	start kube-proxy --kubeconfig "$KUBECONFIG" --conntrack-max-per-core 0 --oom-score-adj 0
	start coredns
	start provide_disks
	await kubectl wait --for condition=Ready node/node
	await kubectl get serviceaccount default
	touch "$dir/ready"
	wait
	;;
run)
	await test -e "$dir/ready"
	join_groups
	exec nsenter -t "$(first_process)" --mount --net --ipc --uts --cgroup --pid --wdns="$PWD" "$@"
	;;
stop)
	# nsenter stops when its command gets SIGSTOP, and the namespace cannot end until it continues.
	xargs kill -CONT <"$(head -n 1 "$dir/groups")/cgroup.procs" 2>/dev/null || true
	kill "$(first_process)"
	while [ -e "$dir/pid" ]; do sleep 0.2; done
	;;
esac
