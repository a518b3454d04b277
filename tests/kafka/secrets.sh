#!/bin/bash
# What logbroker-kafka keeps out of its log: secrets, and floods from librdkafka.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kafka/mock.sh
. "$(dirname "$0")/mock.sh"
secret=s3cr3t.word
serve=(logbroker-kafka serve -F kafka.conf --no-old-data --listen 127.0.0.1:0 t)

shows_no_secret() {
	[ -r "$1" ] && ! grep -a s3cr3t "$1"
}

a_mistake_shows_no_secret() {
	local status=0
	start_mock
	timeout 60 "${serve[@]}" "$@" >run.err 2>&1 || status=$?
	[ $status -eq 2 ]
	[ -s run.err ]
	shows_no_secret run.err
}

# a_bad_file_shows_no_secret OPTION LINE...
a_bad_file_shows_no_secret() {
	printf '%s\n' "${@:2}" >bad.conf
	a_mistake_shows_no_secret "$1" bad.conf
}

debug_output_and_ps_show_no_secret() {
	start_mock
	mock_topic t 1
	# librdkafka prints this setting, and cuts the long line.
	echo "sasl.kerberos.kinit.cmd=$(printf "$secret%.0s" {1..300})" >>kafka.conf
	chmod 644 kafka.conf
	"${serve[@]}" -v -X debug=all -X "sasl.password=$secret" "-Xssl.key.password=2$secret" 2>run.err &
	await grep -qs '^ready:' run.err
	grep -q 'kinit.cmd = ' run.err
	grep -q 'kafka.conf:2: other users may be able to read' run.err
	shows_no_secret run.err
	shows_no_secret /proc/$!/cmdline
}

the_same_failure_of_several_nodes_is_logged_once() {
	local node
	start_mock 3
	mock_topic t 1
	for node in 1 2 3; do
		mock down $node
	done
	"${serve[@]}" -v 2>run.err &
	await grep -qs '3/3 brokers are down' run.err
	[ "$(grep -c ' warning .*librdkafka: .*refused.*CONNECT)$' run.err)" -eq 1 ]
}

check debug_output_and_ps_show_no_secret
check the_same_failure_of_several_nodes_is_logged_once
check a_mistake_shows_no_secret sasl.password=$secret
check a_mistake_shows_no_secret --sasl.password=$secret
check a_mistake_shows_no_secret -xsasl.password=$secret
check a_mistake_shows_no_secret -F sasl.password=$secret
check a_mistake_shows_no_secret -X sasl.pasword=$secret
check a_mistake_shows_no_secret -X sasl.password $secret
check a_mistake_shows_no_secret -X sasl.password= $secret
check a_mistake_shows_no_secret -X security.protocol=$secret
check a_mistake_shows_no_secret -X client.id=a,sasl.password=$secret
check a_bad_file_shows_no_secret -F "sasl.password: $secret=="
check a_bad_file_shows_no_secret -F sasl.password= $secret
check a_bad_file_shows_no_secret -F "sasl.jaas.config=PlainLoginModule required password=\"$secret\";"
check a_bad_file_shows_no_secret -F security.protocol=sasl_plaintext sasl.password=$secret sasl.mechanism=$secret
check a_bad_file_shows_no_secret -F sasl.password= "$secret=x"
check a_bad_file_shows_no_secret -f sasl.password=$secret
finish
