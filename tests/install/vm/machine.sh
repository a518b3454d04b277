# shellcheck shell=bash
# Starts, commands and kills the guest. Its files are in the current directory. It has no network, but three serial ports:
# the console (console.log), the agent (agent.in and agent.out), and the acknowledgements of forced writes (acks).

qemu=

# machine_create IMAGE FILE...: copies the image, and adds the files as /vm. They include agent.service.
machine_create() {
	local file
	cp --sparse=always "$1/disk" "$1/kernel" .
	shift
	{
		echo 'mkdir /vm'
		for file in "$@"; do
			echo "write \"$file\" /vm/${file##*/}"
		done
		echo 'symlink /etc/systemd/system/agent.service /vm/agent.service'
	} | debugfs -w -f - disk >debugfs.log 2>&1
	mkfifo agent.in agent.out
}

# Prints the agent's output up to its next status line, and returns that status.
machine_await() {
	local deadline=$((SECONDS + 900)) line='' piece
	while [ $SECONDS -lt $deadline ] && kill -0 "$qemu"; do
		if ! IFS= read -r -t 5 piece <&4; then
			line+=$piece
			continue
		fi
		line+=$piece
		[[ ! $line =~ agent-status\ ([0-9]+) ]] || return "${BASH_REMATCH[1]}"
		printf '%s\n' "$line"
		line=
	done
	echo "error: the guest does not answer; see $PWD/console.log"
	return 1
}

# If the file far-disk exists, the guest has it as /dev/nvme0n2.
machine_start() {
	local far_disk=()
	local options='root=/dev/nvme0n1 rootwait rw console=ttyS0 quiet mitigations=off no_timer_check'
	options+=' systemd.wants=agent.service systemd.mask=getty.target systemd.mask=timers.target'
	[ ! -e far-disk ] || far_disk=(-drive 'file=far-disk,format=raw,if=none,id=far' -device 'nvme-ns,drive=far,nsid=2')
	exec 3<>agent.in 4<>agent.out
	qemu-system-x86_64 -accel tcg -smp 1 -m 1G -nodefaults -nic none -display none -kernel kernel -append "$options" \
	    -drive file=disk,format=raw,if=none,id=disk -device nvme,drive=disk,serial=1 "${far_disk[@]}" \
	    -chardev file,id=console,path=console.log,append=on -serial chardev:console -serial pipe:agent \
	    -chardev file,id=acks,path=acks,append=on -serial chardev:acks </dev/null &
	qemu=$!
	machine_await
}

# The guest loses its page cache. Writes that have reached its disk stay, flushed or not.
machine_kill() {
	[ -n "$qemu" ] || return 0
	{ kill -KILL "$qemu" && wait "$qemu"; } 2>/dev/null || true
	qemu=
}

machine_reboot() {
	echo reboot >&3
	machine_await
}

machine_poweroff() {
	echo poweroff >&3
	timeout 900 tail --pid "$qemu" -f /dev/null && machine_kill
}

# guest COMMAND...: runs a program, or a function of guest-*.sh, in the guest.
guest() {
	echo "${*@Q}" >&3
	machine_await
}
