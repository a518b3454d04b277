#!/bin/bash
# check_host on the gateway and on the HTTP listener. Nothing connects to the names here; they are only values of Host.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
etc=$(cd "$(dirname "$0")/../../etc" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

# To the gateway, a Unix socket is like a container's address: it is not loopback.
topics=$'t = 1\n[gateway]\nlisten = 127.0.0.1:0 unix:gateway.sock\nallow_host = proxy.test'
supervisor=supervisor_with_pages

supervisor_with_pages() {
	sed -i -e 's/^http = off/http = 127.0.0.1:0/' -e "s|unix:gateway|unix:$PWD/gateway|" broker.ini
	exec logsupervisor "$@"
}

# ask HOST CURL_ARGUMENT...: prints the status, and appends the answer to answers.err. An empty HOST omits the header.
ask() {
	curl -sSm 120 --noproxy '*' -o answer -w '%{http_code}' -H "Host:$1" "${@:2}" && cat answer >>answers.err
}

# answers HOST STATUSES: those of the gateway on loopback, the gateway on another address, and the HTTP listener.
answers() {
	local gateway http found
	await grep -q '^gateway:' broker.err
	gateway=$(grep -oP '^gateway: address=\K[0-9.:]+' broker.err)
	http=$(grep -oP ' http=\K\S+' broker.err)
	: >answers.err
	found="$(ask "$1" "$gateway/topics") $(ask "$1" --unix-socket gateway.sock localhost/topics) $(ask "$1" "$http/status")"
	[ "$found" = "$2" ]
}

# only_public_names_that_are_not_listed_are_refused CHECK_HOST STATUSES
only_public_names_that_are_not_listed_are_refused() {
	local host
	[ "$1" = loopback ] || topics+=$'\n'"check_host = $1"
	start_broker
	for host in other.test:9094 other.test. proxy.test.other.test 192.0.2.1.other.test a.local.other.test other.notlocal \
	    a.local.. '[other.test]' '[::1' "$(printf %0300d 0)"; do
		answers "$host" "$2"
		[ "$(grep -c 'is refused; .* allow_host in broker.ini' answers.err)" -eq "$(grep -o 403 <<<"$2" | wc -l)" ]
	done
	for host in localhost:9094 localhost. 127.0.0.1 192.0.2.1:80 '[::1]' '[2001:db8::1]:9094' broker:9094 a.localhost \
	    pi.LOCAL. host.docker.internal:9094 PROXY.test:9094 ''; do
		answers "$host" '200 200 200'
	done
	[ "$(ask other.test --unix-socket "$LOGBROKER_CONTROL" localhost/status)" = 200 ]
	logsupervisor -T -f broker.ini | grep -q "^check_host = $1"
	stop_broker
}

# The image's broker.ini is the result of the Containerfile's sed command.
the_image_and_compose_check_always_and_kubernetes_does_not() {
	local edit
	cp "$etc/broker.ini" image.ini
	edit=$(sed -n '/^ *sed -i/,/[^\]$/ { s|/image/etc/logbroker/broker.ini|image.ini|; p }' "$etc/Containerfile")
	sh -ec "$edit"
	sed -n '/broker.ini: |/,/^---/s/^    //p' "$etc/kubernetes/logbroker.yaml" >kubernetes.ini
	logsupervisor -T -f image.ini | grep -q '^check_host = always'
	logsupervisor -T -f "$etc/compose/conf/broker.ini" | grep -q '^check_host = always'
	logsupervisor -T -f kubernetes.ini | grep -q '^check_host = loopback'
}

the_http_listener_logs_few_of_its_refusals() {
	topics+=$'\ncheck_host = always'
	start_broker
	for _ in {1..20}; do
		answers other.test '403 403 403'
	done
	stop_broker
	grep -q "supervisor: .* got 403: Host 'other.test' is refused.* allow_host" broker.err
	[ "$(grep -c 'supervisor: .* is refused' broker.err)" -lt 20 ]
}

# a_listed_name_with_a_leading_dot_gets_a_warning LIST WARNINGS
a_listed_name_with_a_leading_dot_gets_a_warning() {
	topics=${topics/= proxy.test/= $1}
	start_broker
	stop_broker
	[ "$(grep -c "broker.ini:[0-9]*: allow_host: .* not a host name" broker.err || :)" -eq "$2" ]
}

a_reload_applies_both_keys() {
	start_broker
	sed -i '/^allow_host/a check_host = always' broker.ini
	logbroker reload >reload.err
	grep -qF '[gateway] check_host: loopback -> always (applied)' reload.err
	await answers other.test '403 403 403'
	sed -i 's/^allow_host.*/allow_host = other.test/' broker.ini
	logbroker reload >reload.err
	await answers proxy.test '403 403 403'
	answers other.test '200 200 200'
	sed -i /^check_host/d broker.ini
	logbroker reload >reload.err
	await answers proxy.test '403 200 403'
	stop_broker
}

echo "Running suite(s): hosts"
check only_public_names_that_are_not_listed_are_refused loopback '403 200 403'
check only_public_names_that_are_not_listed_are_refused always '403 403 403'
check the_image_and_compose_check_always_and_kubernetes_does_not
check the_http_listener_logs_few_of_its_refusals
check a_listed_name_with_a_leading_dot_gets_a_warning .example.test 1
check a_listed_name_with_a_leading_dot_gets_a_warning broker,.example.test 1
check a_listed_name_with_a_leading_dot_gets_a_warning 'a.example.test b.example.test.' 0
check a_reload_applies_both_keys
finish
