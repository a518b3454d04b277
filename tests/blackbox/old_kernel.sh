#!/bin/bash
# The broker and the tool without the system calls that came after Linux 4.18.
# shellcheck disable=SC2317 # check calls the functions
[ "${1:-}" = filtered ] || exec "${LOGBROKER_BUILD:-$PWD}/tests/blackbox/linux_4_18" bash "$0" filtered
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/round_trip.sh
. "$(dirname "$0")/../kit/round_trip.sh"

# Prints what the given processes have open, from descriptor 3 on.
list_descriptors() {
	local pid
	for pid; do
		find "/proc/$pid/fd" -mindepth 1 ! -name '[012]' -printf '%l\n' 2>/dev/null || :
	done
}

run_supervisor_with_descriptor_3() {
	exec logsupervisor "$@" 3>inherited
}

# The last descriptor is above the limit, where a loop up to the limit would miss it.
the_supervisor_closes_inherited_descriptors() {
	local fd
	for fd in {20..200} 900; do
		eval "exec $fd>inherited"
	done
	ulimit -n 800
	supervisor=run_supervisor_with_descriptor_3 start_broker
	list_descriptors "$broker" >open
	grep -q /data/lock open
	sed -n /inherited/p open | diff /dev/null -
	stop_broker
}

# records_survive_a_worker_restart WRITE_MODE
records_survive_a_worker_restart() {
	topics=$'t = 1\n[topic t]\ngroup = 0\nwrite_mode = '$1 start_broker
	seq 5000 | logbroker produce -a forced t
	logbroker restart-worker 0
	seq 5001 10000 | logbroker produce t
	logbroker consume t | cmp - <(seq 10000)
	stop_broker
}

the_gateway_writes_and_reads() {
	local url
	topics=$'t = 1\n[gateway]\nlisten = 127.0.0.1:0' start_broker
	url=http://$(sed -n 's/^gateway: address=\([^ ]*\).*/\1/p' broker.err)/topics/t
	curl -fsS --noproxy '*' -d hello "$url" >/dev/null
	curl -fsS --noproxy '*' "$url/records?until=now" >out
	grep -q hello out
	stop_broker
}

the_supervisor_serves_health_and_metrics() {
	local url
	printf '[broker]\nlisten = 127.0.0.1:0\nhttp = 127.0.0.1:0\ncontrol = %s\ndata_dir = %s\n[topics]\nt = 1\n' \
	    "$PWD/control.sock" "$PWD/data" >broker.ini
	logsupervisor -f broker.ini 2>broker.err &
	broker=$!
	await grep -qs '^ready:' broker.err
	url=http://$(sed -n 's/^ready: .*http=\([^ ]*\).*/\1/p' broker.err)
	curl -fsS --noproxy '*' "$url/healthz" "$url/metrics" "$url/" >out
	grep -q '^logbroker_' out
	stop_broker
}

echo "Running suite(s): old kernel"
check the_supervisor_closes_inherited_descriptors
check records_survive_a_worker_restart file
check records_survive_a_worker_restart mapped
check the_supervisor_serves_health_and_metrics
[ "${WITH_GATEWAY:-}" = no ] || check the_gateway_writes_and_reads
[ "${WITH_ZSTD:-}" = no ] || check a_continuous_backup_is_written_and_restored
finish
