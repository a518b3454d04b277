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
check released_examples_run_with_the_new_shared_library
finish
