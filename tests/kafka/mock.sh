# shellcheck shell=bash
# Sourced, in place of kit/shell.sh, by the tests of logbroker-kafka. Skips the whole script without librdkafka.
# In PATH, logbroker-kafka is the program with mock_admin.c; the real one is $build/logbroker-kafka.

# shellcheck source=tests/kit/shell.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "${BASH_SOURCE[0]}")/../kit/skip.sh"

if [ "${WITH_KAFKA:-yes}" = no ]; then
	skip "$without_kafka" "${0##*/}"
	finish
	exit
fi
PATH=$build/tests/kafka:$PATH

# start_mock [NODES]: sets kafka_servers and writes kafka.conf. The cluster ends with the check.
start_mock() {
	export MOCK_TOPICS=$PWD/mock.topics
	mkdir "$MOCK_TOPICS"
	mkfifo mock.commands mock.answers
	"$build/tests/kafka/mock" "${1:-1}" <>mock.commands 1<>mock.answers 2>mock.err 3>&- &
	read -rt 120 kafka_servers <>mock.answers
	echo "bootstrap.servers=$kafka_servers" >kafka.conf
}

# mock COMMAND...: mock.c lists the commands.
mock() {
	local answer
	{
		flock 1
		echo "$*"
		read -rt 120 answer
	} 1<>"$MOCK_TOPICS/../mock.commands" <>"$MOCK_TOPICS/../mock.answers"
	[ "$answer" = ok ] || { echo "mock $*: $answer" >&2 && return 1; }
}

# mock_topic NAME PARTITIONS [KEY=VALUE...]: mock_admin.c lists the settings.
mock_topic() {
	mock topic "$1" "$2"
	printf '%s\n' "${@:3}" >"$MOCK_TOPICS/$1"
}
