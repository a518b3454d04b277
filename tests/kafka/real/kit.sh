# shellcheck shell=bash
# Sourced by the parts of run.sh. The functions work on $topic, in the directory of a check.

set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/kafka.sh
. "$(dirname "$0")/../../kit/kafka.sh"
trap 'kafka_stop; rm -rf "$scratch"' EXIT
hash logbroker-kafka kcat jq && kafka_fetch || exit

# start_cluster NODES [KEY=VALUE...]: a cluster for one check. Short sessions let it notice a killed node soon.
start_cluster() {
	kafka_prefer_fast_start
	kafka_start "$PWD/kafka" "$1" broker.heartbeat.interval.ms=200 broker.session.timeout.ms=2000 "${@:2}"
}

# start_shared_node [KEY=VALUE...]: one node for all checks of a part.
# shellcheck disable=SC2120 # the settings are optional
start_shared_node() {
	kafka_servers=${LOGBROKER_TEST_KAFKA:-}
	[ -n "$kafka_servers" ] || kafka_start "$scratch/kafka" 1 "$@" || exit
}

# start_secure_node DIRECTORY [KEY=VALUE...]: a node with access rules. Clients of $kafka_servers have all rights.
# $secure_servers has SASL over TLS, and the PLAIN login "test" with the password $secret and no rights.
# That listener has its own loopback address, so its port cannot collide with the node's other ports.
start_secure_node() {
	local module=org.apache.kafka.common.security.plain.PlainLoginModule
	secure_servers=127.0.0.2:$(free_ports 1)
	secret=secret-$RANDOM$RANDOM
	certificate=$1/certificate.pem
	openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=127.0.0.2 -addext subjectAltName=IP:127.0.0.2 \
	    -keyout "$1/key.pem" -out "$certificate" 2>/dev/null || return
	cat "$certificate" >>"$1/key.pem"
	kafka_prefer_fast_start
	kafka_listener=SASL_SSL://$secure_servers kafka_start "$1/kafka" 1 sasl.enabled.mechanisms=PLAIN,SCRAM-SHA-512 \
	    listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL \
	    ssl.keystore.type=PEM "ssl.keystore.location=$1/key.pem" \
	    authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer super.users=User:ANONYMOUS \
	    "listener.name.sasl_ssl.scram-sha-512.sasl.jaas.config=${module/plain.Plain/scram.Scram} required;" \
	    "listener.name.sasl_ssl.plain.sasl.jaas.config=$module required user_test=\"$secret\";" "${@:2}"
}

# write_settings PASSWORD [MECHANISM]: the login to the secure node.
write_settings() {
	printf '%s\n' "bootstrap.servers=$secure_servers" security.protocol=SASL_SSL "ssl.ca.location=$certificate" \
	    "sasl.mechanism=${2:-PLAIN}" sasl.username=test "sasl.password=$1" >kafka.conf
}

# allow OPTION...: gives that login rights, with the options of kafka-acls.sh.
allow() {
	kafka_tool AclCommand --bootstrap-server "$kafka_servers" --add --allow-principal User:test "$@" >/dev/null
}

# new_topic PARTITIONS [KEY=VALUE...]: chooses an unused name, and the [log] settings for start_broker.
new_topic() {
	topic=t$BASHPID-$RANDOM
	partitions=$1
	topics=$(printf '%s\n' "$topic = $1" "${2:+[log]}" "${@:2}")
}

start_broker_three_days_ago() {
	perl -e 'print pack("q", -3 * 86400)' >wallclock
	WALLCLOCK_FILE=$PWD/wallclock LD_PRELOAD=$build/tests/faults/wallclock.so start_broker
}

# set_in_kafka KEY=VALUE: changes a setting of the topic.
set_in_kafka() {
	kafka_tool ConfigCommand --bootstrap-server "$kafka_servers" --alter --topic "$topic" --add-config "$1" >/dev/null
}

# Kafka keeps its default of creating topics on first use, so the observer must not ask for that.
run_kcat() {
	timeout 120 kcat -q -b "$kafka_servers" -X allow.auto.create.topics=false "$@"
}

# A full queue would pause kcat's fetching for up to a second.
read_kafka() {
	run_kcat -C -e -t "$topic" -X fetch.wait.max.ms=10 -X queued.min.messages=10000000 \
	    -X queued.max.messages.kbytes=2000000 "$@"
}

# run_verb VERB [OPTION...]
run_verb() {
	timeout 120 logbroker-kafka "$1" -X "bootstrap.servers=$kafka_servers" "${@:2}" "$topic"
}

# shellcheck disable=SC2120 # the options are optional
start_mirror() {
	logbroker-kafka mirror -X "bootstrap.servers=$kafka_servers" "$@" "$topic" 2>>mirror.err &
	mirror=$!
}

# start_serve NAME ARGUMENT...: logs to NAME.err; sets serve and serve_address.
start_serve() {
	: >"$1.err"
	logbroker-kafka serve -X "bootstrap.servers=$kafka_servers" "${@:2}" >>"$1.err" 2>&1 &
	serve=$!
	await_while $serve grep -q '^ready:' "$1.err"
	# shellcheck disable=SC2034 # for the parts
	serve_address=$(sed -n 's/^ready: listen=\([^ ]*\).*/\1/p' "$1.err")
}

# start_serve_unflushed NAME [OPTION...]: serves $topic, although it is not durable and has Kafka's default retention.
start_serve_unflushed() {
	printf '[topics]\n%s = %s\n[log]\nvisibility = written\n' "$topic" "$partitions" >"$1.ini"
	start_serve "$1" -f "$1.ini" --no-old-data --accept-retention --listen 127.0.0.1:0 "${@:2}"
}

# stop_process PID: expects a clean exit.
stop_process() {
	kill "$1"
	wait "$1"
}

kill_process() {
	kill -KILL "$1"
	wait "$1" 2>/dev/null || :
}

# await_while PID COMMAND...: like await, but fails as soon as the process ends.
await_while() {
	local deadline=$((SECONDS + 120))
	until "${@:2}"; do
		if [ ! -d "/proc/$1" ] || [ $SECONDS -ge $deadline ]; then
			echo "${FUNCNAME[1]}: gave up waiting for: ${*:2}" >&2
			return 1
		fi
		sleep "${poll_seconds:-0.05}"
	done
}

# fails COMMAND...: expects an error status, not a hang or a crash. The output goes to failure.err.
fails() {
	local status=0
	"$@" >failure.err 2>&1 || status=$?
	[ $status -gt 0 ] && [ $status -lt 124 ]
}

# kafka_end PARTITION
kafka_end() {
	run_kcat -Q -t "$topic:$1:-1" 2>/dev/null | sed -n 's/.* offset \([0-9]*\)$/\1/p' | grep .
}

# kafka_reaches PARTITION OFFSET
kafka_reaches() {
	local end
	end=$(kafka_end "$1") && [ "$end" -ge "$2" ]
}

# source_offset PARTITION start|watermark
source_offset() {
	logbroker topics -o jsonl "$topic" | jq "select(.partition == $1).$2"
}

source_starts_after() {
	[ "$(source_offset 0 start)" -gt "$1" ]
}

await_mirror() {
	local partition
	for ((partition = 0; partition < partitions; partition++)); do
		await_while "$mirror" kafka_reaches $partition "$(source_offset $partition watermark)"
	done
}

# Compares offsets and bytes through kcat. The records must be text that JSON does not escape.
compare_with_kcat() {
	local partition
	for ((partition = 0; partition < partitions; partition++)); do
		logbroker consume -o jsonl "$topic/$partition" >expected
		[ -s expected ]
		read_kafka -p $partition -o beginning -f '{"topic":"%t","partition":%p,"offset":%o,"payload":"%s"}\n' |
		    cmp - expected
	done
}

# write_numbers FIRST: counts up, at about 30,000 lines a second, until the file "stop" exists.
write_numbers() {
	local next
	for ((next = $1; ; next += 200)); do
		seq $next $((next + 199)) || return
		[ ! -e stop ] || return 0
		sleep 0.005
	done
}

# has_lines FILE N: at least N.
has_lines() {
	[ -e "$1" ] && [ "$(wc -l <"$1")" -ge "$2" ]
}

# peak_mib PID: the peak resident size, rounded up.
peak_mib() {
	awk '$1 == "VmHWM:" { print int(($2 + 1023) / 1024) }' "/proc/$1/status"
}
