# shellcheck shell=bash
# The Node.js library beside @nats-io/jetstream, which it downloads. It needs nats-server. goals.sh sources this file.
# shellcheck disable=SC2154,SC2317 # method.sh and broker.sh set the variables, and run_rows calls the functions

node_client=$(realpath "$(dirname "$0")/clients_node.mjs")
node_peer=${XDG_CACHE_HOME:-~/.cache}/logbroker/nats-js-3.5.0

# run_node logbroker|http|nats
run_node() {
	NODE_PATH=$node_peer/node_modules node "$node_client" "$1" "$ms" "$port"
}

# JetStream keeps its stream in files, and acknowledges before a flush, like the level "written".
run_node_on_nats() {
	local nats port
	: >nats.log
	nats-server --addr 127.0.0.1 --port -1 --jetstream --store_dir nats 2>>nats.log &
	nats=$!
	await_line $nats nats.log 'Server is ready'
	port=$(sed -n 's/.*Listening for client connections on .*://p' nats.log)
	run_node nats
	kill_tree $nats
	rm -r nats
}

row_node_append() {
	need node npm nats-server
	[ -d "$node_peer/node_modules" ] || npm install --prefix "$node_peer" --ignore-scripts --no-audit --no-fund --silent \
	    @nats-io/jetstream@3.5.0 @nats-io/transport-node@3.5.0
	alternate 'nats: run_node_on_nats' 'http: with_gateway 1 run_node http' 'broker: with_gateway 1 run_node logbroker'
	title 'Node.js: one append of 100 B at a time'
	figure append_ns us 1e3
	show nats '@nats-io/jetstream'
	show http 'bare node:http' nats
	show broker append nats '<=1.2x'
	figure client_ns us 1e3
	show nats 'client CPU, jetstream'
	show http 'client CPU, node:http' nats
	show broker 'client CPU, append' nats
}
