#!/bin/bash
# A private podman, which leaves the machine's containers, network and firewall alone. Needs root and cgroup v1, but no systemd.
# With ENGINE=docker, it is Debian 13's Docker and Compose, which the first "serve" unpacks into DIR.
#
#   engine.sh DIR serve              runs the engine in the foreground; "stop" ends it and all its containers
#   engine.sh DIR run COMMAND...     runs $ENGINE, docker-compose or curl beside the engine; there is no route out
#   engine.sh DIR build ARGUMENT...  builds an image. podman has the machine's network for apt, but makes no bridge or firewall rule
#   engine.sh DIR offer PACKAGE...   downloads packages of Debian 13 for Docker's builds, which find them at http://192.0.2.53/
#   engine.sh DIR stop
#
# Unlike Docker, podman 4.3 kills at once without stop_grace_period, and in "restart" without -t. It hangs in "up --wait" on a
# restart loop, loses the status of "compose run", and gives a new volume to the first container's user.
set -euo pipefail
self=$(realpath "$0") dir=$(realpath -m "$1") verb=$2
shift 2
# shellcheck source=tests/install/container/groups.sh
. "${self%/*}/groups.sh"
export CONTAINERS_CONF=$dir/containers.conf CONTAINERS_STORAGE_CONF=$dir/storage.conf DOCKER_CONFIG=$dir/docker
export ENGINE=${ENGINE:-podman}
socket=$dir/$ENGINE.sock
export DOCKER_HOST=unix://$socket PATH=$dir/root/usr/bin:$dir/root/usr/sbin:$PATH:/usr/sbin
unset DOCKER_CONTEXT CONTAINER_HOST

# Waits until the engine serves, and prints its first process.
first_process() {
	until [ -S "$socket" ] && pgrep -P "$(cat "$dir/pid")"; do
		[ $SECONDS -lt 300 ] || { echo "error: no engine serves in $dir" >&2; return 1; }
		sleep 0.2
	done
}

# download SUITE ARGUMENT...: apt-get with this machine's mirror, but with lists of its own.
download() {
	local apt=$dir/apt/$1
	local options=(-qq -o Dir::Etc::SourceList="$apt/sources.list" -o Dir::Etc::SourceParts=- -o Dir::State::Lists="$apt/lists"
	    -o Dir::State::Status="$apt/status" -o Dir::Cache="$apt" -o Dir::Cache::Archives="$dir/packages"
	    -o APT::Sandbox::User=root)
	mkdir -p "$apt/lists/partial" "$dir/packages/partial"
	touch "$apt/status"
	# shellcheck disable=SC2016 # apt expands the field
	echo "deb $(apt-get indextargets --format '$(REPO_URI)' 'Label: Debian' | sed -n 1p) $1 main" >"$apt/sources.list"
	apt-get "${options[@]}" update
	apt-get "${options[@]}" "${@:2}"
}

prepare_docker() (
	[ ! -e "$dir/root" ] || return 0
	mkdir -p "$dir/debs"
	cd "$dir/debs"
	download trixie download docker.io docker-cli docker-buildx docker-compose containerd
	# A newer runc needs a newer glibc.
	download bookworm download runc tini
	for package in *.deb; do dpkg-deb -x "$package" unpacked; done
	ln -sfn "$dir/root/usr/libexec/docker/cli-plugins" "$dir/docker/cli-plugins"
	mv unpacked "$dir/root"
)

prepare_podman() {
	mkdir -p "$dir/networks"
	printf '[storage]\ndriver = "overlay"\ngraphroot = "%s"\nrunroot = "/run/storage"\n' "$dir/store" >"$dir/storage.conf"
	cat >"$dir/containers.conf" <<-END
		[containers]
		# podman's defaults exceed the hard limits, which root cannot raise without CAP_SYS_RESOURCE.
		default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
		log_driver = "k8s-file"
		[network]
		network_backend = "netavark"
		network_config_dir = "$dir/networks"
		[engine]
		cgroup_manager = "cgroupfs"
		events_logger = "file"
		runtime = "crun"
	END
}

serve_docker() {
	# containerd would write to /opt, which may have the tests' Python. dockerd may raise a limit of the whole kernel.
	mount --bind -o ro /opt /opt
	mount --bind -o ro /proc/sys/kernel /proc/sys/kernel
	python3 -m http.server -b 192.0.2.53 -d "$dir/packages" 80 >/dev/null 2>&1 &
	echo {} >/run/daemon.json
	dockerd --config-file /run/daemon.json --host "$DOCKER_HOST" --group root &
	wait $!
}

serve_podman() {
	podman system service --time 0 "$DOCKER_HOST" &
	while sleep 2; do
		# A bridge of netavark 1.4 borrows a container's MAC address. If that one leaves, DNS fails for half a minute.
		ip -br link show type bridge | while read -r bridge _ address _; do
			[ ! -e "/run/pinned-$address" ] || continue
			! ip link set "$bridge" address "$address" || : >"/run/pinned-$address"
		done
		# podman leaves health checks to systemd's timers.
		for id in $(podman ps --format '{{.ID}} {{.Status}}' | awk '/starting|healthy/ { print $1 }'); do
			podman healthcheck run "$id" >/dev/null 2>&1 || true
		done
	done
}

case $verb in
serve)
	rm -f "$socket"
	mkdir -p "$dir"/{docker,var-lib}
	echo {} >"$dir/docker/config.json"
	"prepare_$ENGINE"
	make_groups
	trap 'remove_groups; rm -f "$dir/pid" "$socket"' EXIT
	(join_groups && exec unshare --mount --net --ipc --cgroup --pid --fork --kill-child --mount-proc "$self" "$dir" inside) &
	echo $! >"$dir/pid"
	wait
	;;
inside)
	[ $$ -eq 1 ]
	# The engines write locks, sockets and caches to these places, whatever their configuration says.
	mount -t tmpfs run /run
	mount -t tmpfs shm /dev/shm
	mount --bind "$dir/var-lib" /var/lib
	# crun gives a container's standard input to its user, and that is often /dev/null.
	cp -a /dev/null /run/null
	mount --bind /run/null /dev/null
	show_only_new_groups
	ip link set lo up
	# The engines forward the name of an absent container. Answer "no such name", as a real resolver would.
	ip address add 192.0.2.53/32 dev lo
	echo nameserver 192.0.2.53 >/run/resolv.conf
	mount --bind /run/resolv.conf /etc/resolv.conf
	python3 -c 'import socket
s = socket.socket(type=socket.SOCK_DGRAM); s.bind(("192.0.2.53", 53))
while True: q, peer = s.recvfrom(4096); s.sendto(q[:2] + b"\x81\x83" + q[4:], peer)' &
	trap exit TERM
	"serve_$ENGINE"
	;;
run)
	first=$(first_process)
	join_groups
	exec nsenter -t "$first" --mount --net --ipc --cgroup --pid --wdns="$PWD" "$@"
	;;
build)
	[ "$ENGINE" = podman ] || exec "$self" "$dir" run docker build "$@"
	first=$(first_process)
	join_groups
	exec nsenter -t "$first" --mount --ipc --cgroup --pid --wdns="$PWD" \
	    unshare --mount sh -c 'umount /etc/resolv.conf && exec "$@"' sh \
	    podman build --isolation chroot --network host --format docker --pull-never "$@"
	;;
offer)
	download trixie install -d --no-install-recommends "$@"
	cd "$dir/packages"
	dpkg-scanpackages . >Packages
	;;
stop)
	kill "$(first_process)"
	while [ -e "$dir/pid" ]; do sleep 0.2; done
	;;
esac
