#!/bin/bash
# The settings of shippers in etc/examples, with the real programs.
#
#   LOGBROKER_BUILD=DIR tests/gateway/shippers/run.sh
set -u
# shellcheck source=tests/gateway/clients/common.sh
. "$(dirname "$0")/../clients/common.sh"
exporter=$tools/otlp/exporter
more_topics='otlp = 1'

# The source is checked here and not by tests/lint.sh, because its modules take minutes to compile.
build_exporter() (
	mkdir -p "$tools/otlp" && cd "$tools/otlp" && cp "$here"/go.{mod,sum} . && cp "$here/exporter.go.in" exporter.go &&
	    ! gofmt -d . | grep . && go build -buildvcs=false -o exporter . && go vet .
)

install_rsyslog() {
	"$here/rsyslog.sh"
}

print_rsyslog_block() {
	print_settings rsyslog.conf | sed "s/\"9094\"/\"${gateway##*:}\"/; s/localhost/$host/"
}

begin() {
	choose_own_address
	start_gateway
}

# write_events COUNT: events of 1,000 bytes, and one with a Latin-1 byte.
write_events() {
	{ printf 'M\xfcller\n'; seq -f %01000g "$1"; } >expected
}

# export_events [SED_SCRIPT]: the script changes the example's settings.
export_events() {
	"$exporter" "$(print_settings otel-collector.yaml | sed "1,2d; s/localhost/$host/; ${1:-}")" <expected 2>exporter.err
}

expect_events() {
	"$exporter" decode | sort | cmp - <(sort expected)
}

a_batch_of_20_megabytes_reaches_the_log_service() {
	local port service status=0
	begin
	write_events 20000
	export_events
	touch busy
	"$top/tests/manual/examples/log_service.py" 0 >received 2>service.err &
	service=$!
	await grep -qs ^port service.err
	port=$(sed -n 's/^port //p' service.err)
	print_example 'framing none' |
	    sed "s/^\\$ /exec /; s/\\\\(aq/'/g; s|[$]HOME|$PWD|; s/localhost:4318/127.0.0.1:$port/" >forward
	sh forward 2>forward.err || status=$?
	[ $status -eq 10 ]
	rm busy
	sh forward 2>forward.err &
	await slowly has_received "$(logbroker consume --framing none otlp | wc -c)"
	kill $! "$service"
	expect_events <received
	stop_broker
}

has_received() {
	[ "$(wc -c <received)" -ge "$1" ]
}

# the_exporter_drops_all STATUS EVENTS SED_SCRIPT: shows that the example needs a setting.
the_exporter_drops_all() {
	begin
	write_events "$2"
	export_events "$3"
	grep -q "Dropping data.*Status Code $1" exporter.err
	[ "$(logbroker consume otlp | wc -c)" -eq 0 ]
	stop_broker
}

# start_rsyslog [SED_SCRIPT]: a private instance that reads only app.log.
start_rsyslog() {
	local libraries=("$tools"/rsyslog/usr/lib/*-linux-*)
	cat >rsyslog.conf <<-END
	global(workDirectory="$PWD")
	module(load="imfile")
	input(type="imfile" file="$PWD/app.log" tag="app")
	if \$inputname != "imfile" then stop
	$(print_rsyslog_block | sed "${1:-}")
	END
	env -u NOTIFY_SOCKET LD_LIBRARY_PATH="${libraries[0]}" "$tools/rsyslog/usr/sbin/rsyslogd" -n -M "${libraries[0]}/rsyslog" \
	    -f "$PWD/rsyslog.conf" -i "$PWD/pid" 2>rsyslog.err &
	shipper=$!
}

# write_lines FIRST LAST: each number makes three lines, of which the second has a Latin-1 byte.
write_lines() {
	seq "$1" "$2" | sed 's/.*/a&\nM\xfcller&\nc&/' >>app.log
}

has_stored() {
	logbroker consume events >stored && grep -aqF "\"$1\"" stored
}

end_rsyslog() {
	kill "$shipper"
	wait "$shipper"
	stop_broker
}

rsyslog_keeps_latin_1_and_waits_for_the_broker() {
	begin
	write_lines 1 1000
	start_rsyslog
	await slowly has_stored c1000
	stop_broker
	write_lines 1001 1100
	await slowly grep -q suspending rsyslog.err
	start_gateway
	await slowly has_stored c1100
	LC_ALL=C sed 's/.*/{"m":"&"}/' app.log | cmp - stored
	end_rsyslog
}

rsyslog_loses_latin_1_without_the_framing() {
	begin
	write_lines 1 100
	start_rsyslog 's/?framing=lines//'
	await slowly grep -q 'message lost' rsyslog.err
	grep -q 'status code: 400' rsyslog.err
	has_stored a1
	[[ $(<stored) != *ller* ]]
	end_rsyslog
}

install_once rsyslog "$here/rsyslog.sh"
build_exporter || exit
check a_batch_of_20_megabytes_reaches_the_log_service
check the_exporter_drops_all 404 1000 s/logs_endpoint/endpoint/
check the_exporter_drops_all 413 10000 '/sending_queue/d; /batch/d'
check the_exporter_drops_all 415 1000 s/gzip/zstd/
check rsyslog_keeps_latin_1_and_waits_for_the_broker
check rsyslog_loses_latin_1_without_the_framing
finish
