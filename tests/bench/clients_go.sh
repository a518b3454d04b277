# shellcheck shell=bash
# The row for the Go library, beside nats.go. It needs Go and nats-server, and downloads nats.go. goals.sh sources this file.
#
# shellcheck disable=SC2154,SC2034,SC2317 # variables shared with broker.sh; run_rows and alternate call the functions

go_source=$(realpath "$(dirname "${BASH_SOURCE[0]}")/go")

# go_append logbroker|nats
go_append() {
	./append "$1" "$ms" "$port"
}

# JetStream keeps its stream in files, and acknowledges before a flush, like the level "written".
go_append_to_nats() {
	local nats
	port=$(free_ports 1)
	: >nats.log
	nats-server --addr 127.0.0.1 --port "$port" --jetstream --store_dir nats 2>>nats.log &
	nats=$!
	await_line $nats nats.log 'Server is ready'
	go_append nats
	kill_tree $nats
	rm -r nats
	sync .
}

row_go_append() {
	need go nats-server
	env -C "$go_source" go build -buildvcs=false -o "$PWD/append" .
	alternate 'nats: go_append_to_nats' 'broker: with_gateway 1 go_append logbroker'
	title 'Go: one append of 100 B at a time, written'
	figure append_ns us 1e3
	show nats 'nats.go, JetStream'
	show broker Append nats '<=1.3x'
	figure client_ns us 1e3
	show nats 'client CPU, nats.go'
	show broker 'client CPU, Append' nats
}
