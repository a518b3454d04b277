# shellcheck shell=bash
# Tests of access rules under the real unit, whose sandbox must not hide the users and groups of clients.

# check_access USER ADDRESS VERB allowed|denied
check_access() {
	local output result=allowed
	output=$(setpriv --reuid "$1" --regid "$1" --init-groups logbroker -b "$2" "$3" private 2>&1 <<<"$1") || result=failed
	[[ $result != failed || $output != *ACCESS_DENIED* ]] || result=denied
	echo "$1 $2 $3: $result: $output"
	[ $result = "$4" ]
}

access_rules_see_users_and_groups() {
	local socket=unix:/run/logbroker/sock
	groupadd readers
	useradd -U writer
	useradd -U -G readers reader
	printf '[topic private]\nallow_write = user:writer\nallow_read = group:readers\n' >>/etc/logbroker/broker.ini
	systemctl reload logbroker
	check_access writer $socket produce allowed
	check_access writer $socket consume denied
	check_access reader $socket produce denied
	check_access root $socket produce denied
	check_access writer 127.0.0.1:9092 produce denied
	expect 'allowed: writer$' check_access reader $socket consume allowed
	await prints 'logbroker_access_denied_total [1-9]' curl -fsS -m 30 http://127.0.0.1:9093/metrics
}
