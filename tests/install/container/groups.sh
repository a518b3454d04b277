# shellcheck shell=bash
# Gives an engine or a cluster control groups of its own. $dir/groups lists them. Needs root and cgroup v1.
: "${dir:?}"

# Makes a new group below each of the caller's own, so that the caller's limits still apply.
make_groups() {
	local name path group file
	grep -q :memory: /proc/self/cgroup || { echo 'error: this test needs cgroup v1' >&2; return 1; }
	while IFS=: read -r _ name path; do
		name=${name#name=}
		echo "/sys/fs/cgroup/${name:-unified}${path%/}/logbroker-$$"
	done </proc/self/cgroup >"$dir/groups"
	while read -r group; do
		mkdir "$group"
		for file in cpuset.cpus cpuset.mems; do
			[ ! -e "$group/$file" ] || cat "$group/../$file" >"$group/$file"
		done
	done <"$dir/groups"
}

join_groups() {
	local group
	while read -r group; do echo $BASHPID >"$group/cgroup.procs"; done <"$dir/groups"
}

remove_groups() {
	local group
	while read -r group; do find "$group" -depth -type d -delete; done <"$dir/groups"
	rm -f "$dir/groups"
}

# Call this only in new mount and cgroup namespaces. crun refuses a mixture of v1 and v2, so v2 is left out.
show_only_new_groups() {
	local name
	umount -R /sys/fs/cgroup
	mount -t tmpfs cgroups /sys/fs/cgroup
	cut -d: -f2 /proc/self/cgroup | grep . | while read -r name; do
		mount -m -t cgroup -o "${name/#name=/none,name=}" cgroup "/sys/fs/cgroup/${name#name=}"
	done
}
