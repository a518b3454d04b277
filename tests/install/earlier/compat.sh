#!/bin/bash
# Runs the programs of the last release with this build's broker and library, and goes back to that release.
# Needs the git history, from which it builds them once, in ${XDG_CACHE_HOME:-~/.cache}/logbroker/releases.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"

top=$(cd "$(dirname "$0")/../../.." && pwd)
commit=$("$top/tests/kit/last_release.sh")
release=${XDG_CACHE_HOME:-~/.cache}/logbroker/releases/$commit

# The checks read the release's sources and run its programs, both in $release. All checkouts share it, so no check may write there.
build_release() (
	mkdir -p "${release%/*}" && exec 9>"$release.lock" && flock 9 || exit
	[ ! -e "$release/built" ] || exit 0
	rm -rf "$release" && mkdir "$release" && cd "$release" && git -C "$top" archive "$commit" | tar -x && autoreconf -i &&
	    CONFIG_SHELL=/bin/sh ./configure -q --disable-dependency-tracking CFLAGS=-O0 &&
	    make -s -j2 logsupervisor logworker loggateway logbroker liblogbroker-event.la && touch built
)

the_released_tool_works() {
	local PATH=$release:$PATH
	supervisor=$build/logsupervisor start_broker
	for ack in none written forced; do
		seq -f "$ack%g" 3000 | tee sent | logbroker produce -a "$ack" t
		logbroker consume --checkpoint cp t >out
		sort out | cmp - <(sort sent)
		logbroker restart-worker 0
	done
	[ "$(logbroker topics -o jsonl | wc -l)" -eq 4 ]
	[ "$(for p in 0 1 2 3; do logbroker tail -n 1 "t/$p"; done | sort)" = "$(seq -f forced%g 2997 3000)" ]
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
		"$programs/logbroker" consume --checkpoint cp t >out
		sort out | cmp - <(sort sent)
		[ "$("$programs/logbroker" consume t | wc -l)" -eq $((round * 100)) ]
		stop_broker
	done
}

the_release_accepts_the_list_of_logs() {
	topics=$'t = 4\nu = 1' start_broker
	seq 100 | logbroker produce t/0
	stop_broker
	[ -e data/known/u-0 ]
	"$release/logbroker" verify data >verify.out 2>verify.err
	[ ! -s verify.err ]
	rm -r data/u-0
	topics=$'t = 4\nv = 1' supervisor=$release/logsupervisor start_broker
	"$release/logbroker" backup backup >backup.err
	"$release/logbroker" status --check
	stop_broker
	has_status 1 grep -w known broker.err
	topics=$'t = 4\nv = 1' start_broker
	logbroker consume t/0 | cmp - <(seq 100)
	logbroker status --check
	stop_broker
	logbroker verify data >verify.out
	[ -e data/known/v-0 ]
}

has_at_most_segments() {
	[ "$(find data -name '*.log' | wc -l)" -le "$1" ]
}

# append_and_retain PROGRAMS RECORDS SEGMENTS: starts a broker, appends, and waits until retention has left so many segments.
# A segment holds four records. Each record contains its offset.
append_and_retain() {
	local topics
	printf -v topics \
	    't = 1\n[log]\nwrite_mode = %s\nsegment_bytes = 4KiB\nretention_check_interval = 20ms\nretention_bytes = %sB' \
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

# a_killed_mapped_log_opens_whole FORMAT: blocks that are allocated, but not written, follow small and large appends.
a_killed_mapped_log_opens_whole() {
	local programs size topics=$'t = 1\n[log]\nwrite_mode = mapped\nsegment_bytes = 16MiB\nrecord_format = '$1
	: >sent
	for programs in "$release" "$build" "$release" "$build"; do
		supervisor=$programs/logsupervisor start_broker
		logbroker consume t | cmp - sent
		for size in 10 30000 100; do
			seq -f "%0${size}g" 10 | tee -a sent | logbroker produce -a written t
		done
		kill_broker
	done
	logbroker verify data
}

# start_on_two_processors PROGRAMS
start_on_two_processors() {
	LD_PRELOAD=$build/tests/faults/host.so LOGBROKER_TEST_WORKERS=auto supervisor=$1/logsupervisor start_broker
}

count_workers() {
	sed -n 's/^ready:.* workers=\([0-9]*\).*/\1/p' broker.err
}

# force_records TEXT: appends it to each partition of the topics in $names.
force_records() {
	local name
	for name in $names; do
		seq -f "$1-$name-%g" 4 | logbroker produce -a forced "$name"
	done
}

# A worker creates its two journals after many small flushes.
has_journals() {
	force_records early
	[ "$(find data -name '*.journal' | wc -l)" -eq $((2 * $(count_workers))) ]
}

# serves_all_records PROGRAMS: succeeds if a broker serves the file expected from a copy of the directory cut.
serves_all_records() {
	local name
	rm -r data
	cp -a cut data
	start_on_two_processors "$1"
	for name in $names; do
		logbroker consume "$name"
	done | sort >served
	stop_broker && cmp served expected
}

# cut_power PROGRAMS: leaves a data directory in cut, in which only the journals have the last record of each partition. A worker
# empties a journal after some seconds, which can spoil the attempt. Then these programs lack records too, and it fails.
cut_power() {
	local name
	rm -rf data cut flushed
	mkdir flushed
	start_on_two_processors "$1"
	await has_journals
	cp --parents data/*/*.log flushed
	force_records last
	for name in $names; do
		logbroker consume "$name"
	done | sort >expected
	signal_broker STOP
	kill_broker
	cp -r flushed/data .
	cp -a data cut
	serves_all_records "$1"
}

# the_journals_of_the_release_are_replayed TOPIC...
the_journals_of_the_release_are_replayed() {
	local names=$* topics
	topics=$(printf '%s = 4\n' "$@")$'\n[log]\nsegment_bytes = 128KiB\nflush_interval = off'
	await cut_power "$release"
	[ "$(grep -c ^last expected)" -eq $((4 * $#)) ]
	serves_all_records "$build"
	logbroker verify data
}

the_release_serves_a_log_with_a_dropped_record() {
	local topics='t = 1' supervisor=$release/logsupervisor
	start_broker
	seq -f %092g 0 9 | logbroker produce t
	stop_broker
	printf x | dd of=data/t-0/00000000000000000000.log bs=1 seek=350 conv=notrunc status=none
	has_status 6 logbroker repair --drop-damaged --apply data >repair.err 2>&1
	"$release/logbroker" verify data >verify.err
	start_broker
	logbroker consume --from 4 t/0 | cmp - <(seq -f %092g 4 9)
	stop_broker
}

# write_one_round TOOL_DIRECTORY FIRST LAST: appends these numbers as records, and backs them up.
write_one_round() {
	local writer points
	points=$(find pieces -name '*.point' | wc -l)
	seq "$2" "$3" | logbroker produce t
	"$1/logbroker" backup --continuous --state state pieces 2>>writer.err &
	writer=$!
	await has_more_points "$points"
	kill "$writer"
	wait "$writer"
}

has_more_points() {
	[ "$(find pieces -name '*.point' | wc -l)" -gt "$1" ]
}

# restores_numbers TOOL_DIRECTORY LAST
restores_numbers() {
	rm -rf restored
	"$1/logbroker" restore pieces restored >restore.err 2>&1
	logbroker dump --payload -o jsonl restored/t-0 2>dump.err | grep -oP '"(payload|value)":"\K[0-9]+' | cmp - <(seq "$2")
}

# Neither tool makes a second full copy, which would be a second folder.
the_writers_continue_each_other() {
	local topics='t = 1' first_bytes
	mkdir pieces
	start_broker
	write_one_round "$release" 1 100000
	first_bytes=$(cat pieces/*/*/* | wc -c)
	write_one_round "$build" 100001 100100
	restores_numbers "$release" 100100
	write_one_round "$release" 100101 100200
	restores_numbers "$build" 100200
	[ "$(find pieces -mindepth 1 -maxdepth 1 -type d | wc -l)" -eq 1 ]
	[ "$(cat pieces/*/*/* | wc -c)" -lt $((first_bytes * 11 / 10)) ]
	stop_broker
}

the_released_writer_works() {
	local topics='t = 1' writer
	mkdir pieces
	start_broker
	write_one_round "$release" 1 100
	restores_numbers "$build" 100
	"$release/logbroker" backup --continuous --every 1h --state state pieces 2>second.err &
	writer=$!
	await grep -qs 'is up to date' second.err
	seq 101 200 | logbroker produce t
	kill "$writer"
	wait "$writer"
	stop_broker
	restores_numbers "$build" 200
}

# backups_and_times_work_across TOOL_DIRECTORY: the two tools take turns with one backup. That version restores and serves it.
backups_and_times_work_across() {
	local programs round=0
	start_broker
	for programs in "$release" "$build" "$release" "$build"; do
		round=$((round + 1))
		seq -f "$round-%g" 100 | tee -a sent | logbroker produce -a forced t
		"$programs/logbroker" backup backup >backup.err
	done
	"$1/logbroker" consume --since 1h t | sort | cmp - <(sort sent)
	"$1/logbroker" consume --until 1h t | cmp - /dev/null
	stop_broker
	rm -r data
	"$1/logbroker" restore backup data >restore.err 2>&1
	supervisor=$1/logsupervisor start_broker
	"$1/logbroker" consume t | sort | cmp - <(sort sent)
	stop_broker
}

# a_comment_in_the_ini_does_not_fail_a_backup TOOL_DIRECTORY
a_comment_in_the_ini_does_not_fail_a_backup() {
	start_broker
	echo '; a comment' >>broker.ini
	"$1/logbroker" backup backup >backup.err
	cmp broker.ini backup/broker.ini.1
	stop_broker
}

# start_gateway PROGRAMS: starts a gateway without a supervisor, in front of the running broker.
start_gateway() {
	cat broker.ini - <<<"$(print_gateway_section)" >gateway.ini
	: >gateway.err
	"$1/loggateway" -f gateway.ini -b "$address" 2>>gateway.err &
	gateway=$!
	await grep -q '^ready:' gateway.err
}

stop_gateway() {
	kill "$gateway"
	wait "$gateway"
}

print_gateway_section() {
	printf '[gateway]\nlisten = %s\n' "${gateway_address:-unix:$PWD/gateway.sock}"
}

ask_gateway() {
	curl -sS --noproxy '*' --unix-socket gateway.sock "${@:2}" "http://localhost$1"
}

# Each line is a target and curl's options.
gateway_requests='/topics/t/0 --data-binary one
/topics/t/0?ack=forced --json [2,{"a":3}]
/topics/t?key=k --data-binary four
/topics
/topics/t
/topics/t/0 --head
/topics/t/0?offset=-1
/topics/t/0?offset=1&framing=jsonl
/topics/t/0?offset=now
/topics/t/0?since=1h
/topics/t/0?offset=2&live=long-poll
/topics/t/0?offset=99
/topics/t/0?offset=x
/topics/t/9
/topics/t -X PUT'

# list_gateway_answers GATEWAY_DIRECTORY BROKER_DIRECTORY: the status, each header, and each line or JSON member of the body.
# The wording of an error may change.
list_gateway_answers() {
	local -a words
	rm -rf data
	supervisor=$2/logsupervisor start_broker
	start_gateway "$1"
	while read -ra words; do
		ask_gateway "${words[@]}" --include | tr -d '\r' | tr ',{}' '\n' | awk -v request="${words[*]}" '
		    NR == 1 { failed = $2 >= 400; print request, $2; next }
		    !failed && !/^(Content-Length|Stream-Cursor):/ { sub(/; charset=utf-8/, ""); print request, $1, $2 }'
	done <<<"$gateway_requests"
	stop_gateway
	stop_broker
}

# gateway_answers_as_released GATEWAY_DIRECTORY
gateway_answers_as_released() {
	list_gateway_answers "$release" "$release" >released
	list_gateway_answers "$1" "$build" >current
	keeps_released_lines '/topics/t/0?offset=-1 one'
}

# gateway_stores BODY RECORDS [CURL_OPTION...]: the gateway appends the body, in printf's notation, as that many records.
gateway_stores() {
	printf %b "$1" >sent
	start_broker
	start_gateway "$build"
	ask_gateway /topics/t/0 --fail --data-binary @sent "${@:3}" --dump-header head
	grep -q "^Stream-Next-Offset: 0*$2"$'\r' head
	logbroker consume t/0 | cmp - sent
	stop_gateway
	stop_broker
}

log_lines_with_binary_bytes_are_stored() {
	gateway_stores 'GET / 200\n\x16\x03\x01\x00\xa5\x01 400\n' 2 -H 'Content-Type: text/plain'
}

an_ndjson_line_with_two_arrays_stays_a_record() {
	topics=$'t = 1\n[topic t]\ncontent_type = application/json' \
	    gateway_stores '[1,2]\n[3,4][5,6]\n' 2 -H 'Content-Type: application/x-ndjson'
}

the_socket_for_records_is_no_control_socket() {
	local address=unix:$PWD/records.sock status=0
	start_broker
	LOGBROKER_CONTROL=records.sock logbroker status 2>status.err || status=$?
	[ "$status" -eq 4 ]
	grep -q 'control socket' status.err
	stop_broker
}

# run_released_driver TREE LANGUAGE
run_released_driver() {
	topics=$'t = 4\nsmall = 1\n[topic small]\nsegment_bytes = 64KiB' start_broker
	gateway_address=${address%:*}:0 start_gateway "$build"
	PYTHONDONTWRITEBYTECODE=1 python3 "$top/tests/install/earlier/compat_libraries.py" "$1" "$2" \
	    "$(grep -oP '^ready:.*?=\K\S+' gateway.err)" "$gateway"
	wait "$gateway"
	stop_broker
}

# the_released_library_works LANGUAGE
the_released_library_works() {
	run_released_driver "$release" "$1"
}

# the_released_calls_work_with_this_library LANGUAGE: a driver uses each call of the manual, and finds its library in its tree.
the_released_calls_work_with_this_library() {
	mkdir -p tree/tests
	cp -r "$release/tests/libraries" tree/tests
	ln -s "$top/client" tree
	[ "$1" != go ] || go -C tree/tests/libraries/go mod tidy # A module needs the "go" line of the modules that it requires.
	run_released_driver "$PWD/tree" "$1"
}

# the_released_manuals_services_run TREE LANGUAGE: they use the library of that tree.
the_released_manuals_services_run() {
	topics='events = 1' start_broker
	gateway_address=${address%:*}:0 start_gateway "$build"
	PYTHONDONTWRITEBYTECODE=1 python3 "$top/tests/install/earlier/compat_manual.py" "$release" "$1" "$2" \
	    "$(grep -oP '^ready:.*?=\K\S+' gateway.err)"
	stop_gateway
	stop_broker
}

# check_languages LANGUAGES FUNCTION [ARGUMENT...]: gives the function each language as its last argument.
check_languages() {
	local language runtime
	for language in $1; do
		runtime=$language
		[[ $language != python && $language != asyncio ]] || runtime=python3
		if hash python3 "$runtime"; then
			check "${@:2}" "$language"
		else
			skip "needs python3 and $runtime" "${*:2} $language"
		fi
	done
}

check_programs_of_the_manual() {
	check_languages 'python go node' the_released_manuals_services_run "$release"
	check_languages 'python go node' the_released_manuals_services_run "$top"
	check_languages 'python asyncio go node' the_released_calls_work_with_this_library
}

# released_examples_run HEADERS LIBRARIES: builds them with these directories, and runs them with this build's libraries.
released_examples_run() {
	for example in produce follow relay; do
		cc -Werror -I"$1/client/lib" "$release/client/examples/$example.c" -o "$example" -L"$2/.libs" -llogbroker-event \
		    -llogbroker -levent_core
	done
	export LD_LIBRARY_PATH=$build/.libs
	ldd ./relay | grep -F "$build/.libs/liblogbroker.so.0" >/dev/null
	topics=$'t = 4\ncopy = 4' start_broker
	seq 1000 | ./produce "$address" t >/dev/null
	./relay "$address" t copy
	mkdir positions
	./follow "$address" copy positions end | awk '{ print $NF }' | sort -n | cmp - <(seq 1000)
	stop_broker
}

# Each list_ function takes a directory of programs.
list_symbols() {
	nm -D --defined-only "$1"/.libs/liblogbroker{,-event}.so.0 | awk 'NF == 3 && !/LOGBROKER_PRIVATE/ { print $2, $3 }'
}

# A function that joined a released symbol version would let a new program start with the old library, and fail at the call.
# library.sh checks that the library exports exactly the functions of its header.
new_functions_have_new_symbol_versions() {
	list_symbols "$release" | sort >released
	list_symbols "$build" | sort | comm -13 released - >added
	grep -q '@@LOGBROKER_' released
	awk -F @@ 'NR == FNR { old[$2]; next } NF == 2 && $2 in old' released added | diff - /dev/null
}

print_all_sections() {
	printf 't = 1\n[topic t]\ngroup = 0\n'
	print_gateway_section
}

# Lists each key with its section.
list_ini_keys() {
	printf '[broker]\ndata_dir = %s\n[topics]\n%s\n' "$PWD/data" "$(print_all_sections)" >broker.ini
	"$1/logsupervisor" -T -f broker.ini | awk '/^\[/ { section = $0 } $2 == "=" { print section, $1 }'
}

request() {
	curl -sS --noproxy '*' --unix-socket control.sock "${@:2}" "http://localhost$1"
}

# Lists each metric with its type and the names of its labels.
list_metrics() {
	topics=$(print_all_sections) supervisor=$1/logsupervisor start_broker
	request /metrics --fail | sed -E '/^# HELP/d; /^[^#]/s/="[^"]*"| [^ ]*$//g'
	stop_broker
}

# Asks for each route in the release's tables, and prints those that exist. The names under /live/ may change.
list_routes() {
	local route
	supervisor=$1/logsupervisor start_broker
	grep -rhoP --include='*.c' '^\s*\{ "\K/(?!live/)[^"]*' "$release/supervisor" | tr '#' 0 | while read -r route; do
		request "$route" -o /dev/null -w "$route %{http_code}\n"
	done | awk '$2 != 404 { print $1 }'
	stop_broker
}

# keeps_released_lines EXAMPLE: the file current has each line of the file released. The example shows that the list works.
keeps_released_lines() {
	grep -qF "$1" released
	comm -23 <(sort -u released) <(sort -u current) | diff - /dev/null
}

# still_has LIST EXAMPLE
still_has() {
	"$1" "$release" >released
	"$1" "$build" >current
	keeps_released_lines "$2"
}

check_programs() {
	check the_released_tool_works
	check the_released_writer_works
	check backups_and_times_work_across "$build"
	check a_comment_in_the_ini_does_not_fail_a_backup "$release"
	check released_examples_run "$release" "$release" # binary compatibility
	check released_examples_run "$top" "$build" # source compatibility
	check gateway_answers_as_released "$build"
	check gateway_answers_as_released "$release"
	check_languages 'python asyncio go node' the_released_library_works
	check still_has list_symbols 'T lb_'
	check still_has list_ini_keys '[log] segment_bytes'
	check still_has list_metrics '# TYPE logbroker_'
	check still_has list_routes /metrics
}

check_upgrade_and_way_back() {
	check new_functions_have_new_symbol_versions
	check data_and_checkpoints_survive_upgrade_and_downgrade
	check the_release_accepts_the_list_of_logs
	check upgrade_keeps_what_the_release_did file 12 100 stop_broker # rolls
	check upgrade_keeps_what_the_release_did file 0 3 stop_broker # retention
	check upgrade_keeps_what_the_release_did mapped 8 5 kill_broker # both
	check upgrade_keeps_what_the_release_did file 32 3 kill_broker # no segment of the manifest is left
	check upgrade_keeps_what_the_release_did mapped 32 3 stop_broker
	check a_killed_mapped_log_opens_whole crc32c
	check a_killed_mapped_log_opens_whole plain
	check the_journals_of_the_release_are_replayed t
	check the_journals_of_the_release_are_replayed a b
	check the_release_serves_a_log_with_a_dropped_record
	check backups_and_times_work_across "$release"
	check the_writers_continue_each_other
}

check log_lines_with_binary_bytes_are_stored
check an_ndjson_line_with_two_arrays_stays_a_record
check the_socket_for_records_is_no_control_socket
check a_comment_in_the_ini_does_not_fail_a_backup "$build"
if ! git -C "$top" cat-file -e "$commit"; then
	skip 'no git history' check_programs check_upgrade_and_way_back check_programs_of_the_manual
elif build_release >"$scratch/build.log" 2>&1; then
	check_programs
	check_upgrade_and_way_back
	check_programs_of_the_manual
else
	tail -n 20 "$scratch/build.log"
	exit 1
fi
finish
