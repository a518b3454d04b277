# shellcheck shell=bash
# Helpers for the tests in the guest. The agent ends a test at its first failing command.

# await COMMAND...: repeats the command until it succeeds. $patience and $pause are in seconds.
await() {
	local deadline=$((SECONDS + ${patience:-90}))
	until "$@"; do
		[ $SECONDS -lt $deadline ] || { echo "error: timeout while waiting for: $*"; return 1; }
		sleep "${pause:-0.5}"
	done
}

# prints PATTERN COMMAND...: the command succeeds, and its output matches the regular expression.
prints() {
	local output
	output=$("${@:2}" 2>&1) && [[ $output =~ $1 ]]
}

# expect PATTERN COMMAND...: like prints, but reports a mismatch.
expect() {
	local output
	output=$("${@:2}" 2>&1) && [[ $output =~ $1 ]] && return
	echo "error: expected success and '$1' from '${*:2}', got: $output"
	return 1
}

# property NAME [UNIT]
property() {
	systemctl show --value -p "$1" "${2:-logbroker}"
}

# runs_package FILE: the service runs the supervisor of this package. Two packages can report the same version of the programs.
runs_package() {
	dpkg-deb --fsys-tarfile "$1" | tar -xO ./usr/sbin/logsupervisor | cmp - "/proc/$(property MainPID)/exe"
}

# configure SECTION LINE: adds a line to a section of broker.ini.
configure() {
	sed -i "/^\[$1\]/a $2" /etc/logbroker/broker.ini
}

# print_display PAGE TEXT: prints the first display that contains TEXT, without prompts.
print_display() {
	sed 's/^\.Dl \(.*\)/.Bd\n\1\n.Ed/' "/vm/$1" | awk -v text="$2" '
		/^\.Ed/ && !found && index(display, text) { printf "%s", display; found = 1 }
		{ display = /^\.Bd/ ? "" : display $0 "\n" }
		END { exit !found }' | sed "s/^# //; s/\\\\(aq/'/g; s/\\\\(ha/^/g; s/\\\\e/\\\\/g"
}

show_journal() {
	journalctl -n 40 -u 'logbroker*'
}
