#!/bin/bash
# Runs the programs of the first release with those of this build, in both directions. Needs the git history, from which it
# builds the release in ../release.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"

release_commit=8d33f30
release=$build/../release
top=$(cd "$(dirname "$0")/../.." && pwd)

build_release() (
	mkdir -p "$release" && cd "$release" && git -C "$top" archive $release_commit | tar -x && autoreconf -i &&
	    ./configure -q CFLAGS=-O0 && make -s -j2 logsupervisor logworker logbroker liblogbroker-event.la && touch built
)

# tool_works_with_broker TOOL_DIRECTORY BROKER_DIRECTORY
tool_works_with_broker() {
	local PATH=$1:$PATH
	supervisor=$2/logsupervisor start_broker
	for ack in none written forced; do
		seq -f "$ack%g" 3000 | tee sent | logbroker produce -a $ack t
		logbroker consume --checkpoint cp t | sort | cmp - <(sort sent)
		logbroker restart-worker 0
	done
	[ "$(logbroker topics -o jsonl | wc -l)" -eq 4 ]
	[ "$(logbroker tail -n 1 t/3)" = forced3000 ]
	logbroker ping
	logbroker status --check
	logbroker reload
	stop_broker
	logbroker verify data
}

data_and_checkpoints_survive_upgrade_and_downgrade() {
	local programs round=0
	for programs in "$release" "$build" "$release" "$build"; do
		supervisor=$programs/logsupervisor start_broker
		seq -f "$((round += 1))-%g" 100 >sent
		"$programs/logbroker" produce t sent
		"$programs/logbroker" consume --checkpoint cp t | sort | cmp - <(sort sent)
		[ "$("$programs/logbroker" consume t | wc -l)" -eq $((round * 100)) ]
		stop_broker
	done
}

has_at_most_segments() {
	[ "$(find data -name '*.log' | wc -l)" -le "$1" ]
}

# append_and_retain PROGRAMS RECORDS SEGMENTS: starts a broker, appends, and waits until retention has left so many segments.
# A segment holds four records. Every record is its offset.
append_and_retain() {
	local topics
	printf -v topics 't = 1\n[log]\nwrite_mode = %s\nsegment_bytes = 4KiB\nretention_check_interval = 20ms\nretention_bytes = %s' \
	    "$mode" $(($3 * 4032))
	supervisor=$1/logsupervisor start_broker
	for _ in $(seq $(($2 / 4))); do
		seq -f %01000g "$end" $((end + 3)) | logbroker produce -a forced t
		end=$((end + 4))
	done
	await has_at_most_segments "$3"
	start=$((end - 4 * $3 > start ? end - 4 * $3 : start))
	logbroker consume t/0 | cmp - <(seq -f %01000g "$start" $((end - 1)))
	logbroker consume --from "$start" -n 1 t/0 | cmp - <(seq -f %01000g "$start" "$start")
	logbroker status --check
	awk '$2 == "error" { print; exit 1 }' broker.err
}

# upgrade_keeps_what_the_release_did MODE RECORDS SEGMENTS STOP: the release runs between starts of this build, twice.
upgrade_keeps_what_the_release_did() {
	local mode=$1 start=0 end=0
	for _ in 1 2; do
		append_and_retain "$build" 32 6
		"$4"
		append_and_retain "$release" "$2" "$3"
		"$4"
		logbroker verify data
		append_and_retain "$build" 4 100
		stop_broker
		logbroker verify data
	done
}

released_examples_run_with_the_new_shared_library() {
	for example in produce follow relay; do
		cc -I"$release/client/lib" "$release/client/examples/$example.c" -o $example -L"$release/.libs" -llogbroker-event \
		    -llogbroker -levent_core
	done
	export LD_LIBRARY_PATH=$build/.libs
	ldd ./relay | grep -F "$build/.libs/liblogbroker.so.0"
	topics=$'t = 4\ncopy = 4' start_broker
	seq 1000 | ./produce "$address" t >/dev/null
	./relay "$address" t copy
	mkdir positions
	./follow "$address" copy positions end | awk '{ print $NF }' | sort -n | cmp - <(seq 1000)
	stop_broker
}

if ! git -C "$top" cat-file -e $release_commit; then
	skip "no git history" compat
	finish
	exit
fi
[ -e "$release/built" ] || build_release || exit 1
check tool_works_with_broker "$release" "$build"
check tool_works_with_broker "$build" "$release"
check data_and_checkpoints_survive_upgrade_and_downgrade
check upgrade_keeps_what_the_release_did file 12 100 stop_broker # rolls
check upgrade_keeps_what_the_release_did file 0 3 stop_broker # retention
check upgrade_keeps_what_the_release_did mapped 8 5 kill_broker # both
check upgrade_keeps_what_the_release_did file 32 3 kill_broker # no segment of the manifest is left
check upgrade_keeps_what_the_release_did mapped 32 3 stop_broker
check released_examples_run_with_the_new_shared_library
finish
