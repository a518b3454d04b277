# shellcheck shell=bash
# Sourced by scripts that need Apache Kafka on loopback. Needs JDK 25, and Maven for the first run.
#
#   kafka_fetch                                check the JDK; download the jars, unless they are in the user's cache
#   kafka_start DIRECTORY N [KEY=VALUE...]     start N nodes with these broker settings; sets kafka_servers, kafka_pids
#   kafka_topic NAME PARTITIONS [KEY=VALUE...] create a topic with a replica on every node
#   kafka_tool CLASS ARGUMENT...               run a class of org.apache.kafka.tools
#   kafka_kill NODE, kafka_restart NODE        kill a node (from 0); start it again on its data
#   kafka_stop                                 kill the nodes; call it on exit, also after a failed start
#
# kafka_listener=NAME://ADDRESS gives a single node one more listener.

kafka_kit=$(dirname "$(realpath "${BASH_SOURCE[0]}")")
kafka_version=4.4.0
kafka_jars=${XDG_CACHE_HOME:-$HOME/.cache}/logbroker/kafka-$kafka_version
# The collector and compiler options are those of Kafka's start scripts.
kafka_java=(java -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35 -XX:MaxInlineLevel=15
    -XX:-UsePerfData -Dorg.slf4j.simpleLogger.defaultLogLevel=warn -cp "$kafka_jars/*")
kafka_pids=()

# Selects JVM options that start fast and run slower.
kafka_prefer_fast_start() {
	kafka_java=("${kafka_java[@]/UseG1GC/UseSerialGC}" -XX:TieredStopAtLevel=1)
}

kafka_pom() {
	echo '<project><modelVersion>4.0.0</modelVersion>'
	echo '<groupId>logbroker</groupId><artifactId>kafka</artifactId><version>1</version><dependencies>'
	printf '<dependency><groupId>%s</groupId><artifactId>%s</artifactId><version>%s</version></dependency>\n' \
	    org.apache.kafka kafka_2.13 $kafka_version org.apache.kafka kafka-tools $kafka_version org.slf4j slf4j-simple 1.7.36
	echo '</dependencies></project>'
}

kafka_fetch() {
	local download=$kafka_jars.$BASHPID
	"$kafka_kit/runtimes.sh" javac >&2 || return
	[ ! -d "$kafka_jars" ] || return 0
	echo "downloading Kafka $kafka_version to $kafka_jars" >&2
	mkdir -p "$download" && kafka_pom >"$download/pom.xml" &&
	    mvn -B -q -f "$download/pom.xml" dependency:copy-dependencies -DoutputDirectory=jars >&2 &&
	    mv -T "$download/jars" "$kafka_jars"
	rm -rf "$download"
	[ -d "$kafka_jars" ]
}

# free_ports N: prints N unused TCP ports below the usual ephemeral range, for servers that cannot listen on port 0.
free_ports() {
	local port left=$1
	for ((port = 20000 + RANDOM % 10000; left > 0; port++)); do
		grep -qs "$(printf ':%04X ' $port)" /proc/net/tcp /proc/net/tcp6 && continue
		echo $port
		left=$((left - 1))
	done
}

# kafka_format_node DIRECTORY KEY=VALUE...: each node is both a broker and a controller.
kafka_format_node() {
	mkdir -p "$1" || return
	printf '%s\n' process.roles=broker,controller controller.listener.names=CONTROLLER "log.dirs=$1/data" \
	    offsets.topic.num.partitions=1 group.initial.rebalance.delay.ms=0 "${@:2}" >"$1/properties"
	"${kafka_java[@]}" -XX:TieredStopAtLevel=1 kafka.tools.StorageTool format --ignore-formatted \
	    -t bG9nYnJva2VyLWthZmthIQ -c "$1/properties" >/dev/null
}

# kafka_launch_node NODE
kafka_launch_node() {
	: >"$kafka_directory/$1/log"
	"${kafka_java[@]}" -Xms1g -Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info kafka.Kafka \
	    "$kafka_directory/$1/properties" >>"$kafka_directory/$1/log" 2>&1 &
	kafka_pids[$1]=$!
}

# kafka_await_node DIRECTORY PID
kafka_await_node() {
	local deadline=$((SECONDS + 300))
	until grep -q 'Kafka Server started' "$1/log"; do
		if [ ! -d "/proc/$2" ] || [ $SECONDS -ge $deadline ]; then
			echo "Kafka did not start in $1; its log ends with:" >&2
			tail -n 20 "$1/log" >&2
			return 1
		fi
		sleep 0.2
	done
}

kafka_start() {
	local directory=$1 nodes=$2 node addresses voters=
	mapfile -t addresses < <(free_ports $((2 * nodes)) | sed 's/^/127.0.0.1:/')
	kafka_directory=$directory
	kafka_servers=
	for ((node = 0; node < nodes; node++)); do
		kafka_servers+=${kafka_servers:+,}${addresses[node]}
		voters+=${voters:+,}$node@${addresses[nodes + node]}
	done
	for ((node = 0; node < nodes; node++)); do
		kafka_format_node "$directory/$node" "node.id=$node" "controller.quorum.voters=$voters" \
		    "listeners=PLAINTEXT://${addresses[node]},\
CONTROLLER://${addresses[nodes + node]}${kafka_listener:+,$kafka_listener}" \
		    "offsets.topic.replication.factor=$nodes" "default.replication.factor=$nodes" "${@:3}" || return
		kafka_launch_node $node
	done
	for ((node = 0; node < nodes; node++)); do
		kafka_await_node "$directory/$node" "${kafka_pids[node]}" || return
	done
}

kafka_kill() {
	kill -KILL "${kafka_pids[$1]}" || return
	wait "${kafka_pids[$1]}" 2>/dev/null || :
	unset "kafka_pids[$1]"
}

kafka_restart() {
	kafka_launch_node "$1"
	kafka_await_node "$kafka_directory/$1" "${kafka_pids[$1]}"
}

kafka_tool() {
	"${kafka_java[@]}" "org.apache.kafka.tools.$1" "${@:2}"
}

# The controller answers before the nodes know the topic. So this waits until one node lists it.
kafka_topic() {
	local configs=("${@:3}") deadline=$((SECONDS + 300))
	local tool=(kafka_tool TopicCommand --bootstrap-server "$kafka_servers" --topic "$1")
	"${tool[@]}" --create --partitions "$2" "${configs[@]/#/--config=}" | sed '/^Created topic/d' >&2
	[ "${PIPESTATUS[0]}" -eq 0 ] || return
	until "${tool[@]}" --describe >/dev/null; do
		[ $SECONDS -lt $deadline ] || return
	done
}

kafka_stop() {
	[ ${#kafka_pids[@]} -gt 0 ] || return 0
	{ kill -KILL "${kafka_pids[@]}" || :; wait "${kafka_pids[@]}" || :; } 2>/dev/null
	kafka_pids=()
}
