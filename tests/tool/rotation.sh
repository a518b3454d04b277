#!/bin/bash
# Outputs, checkpoints and backups that are renamed or removed while the tool runs.
# shellcheck disable=SC2317,SC2016 # check and await call the functions; "$" in single quotes is for --exec-batch
set -u
# shellcheck source=tests/kit/shell.sh
. "${srcdir:-.}/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "${srcdir:-.}/tests/kit/skip.sh"
manual=$(realpath "${srcdir:-.}/man/logbroker.1")
topics='t = 1'
PATH=$PATH:/usr/sbin

position_is() {
	grep -qsx "partition 0 $1" pos
}

# ends_with STATUS PID
ends_with() {
	local status=0
	timeout 30 tail -s 0.01 --pid="$2" -f /dev/null
	wait "$2" || status=$?
	[ $status -eq "$1" ]
}

# follow_one_record OPTION...
follow_one_record() {
	start_broker
	echo 1 | logbroker produce t
	logbroker follow --from earliest "$@" t >>out 2>job.err &
	job=$!
	await test -s out
	[ "${1:-}" != --checkpoint ] || await position_is 1
}

replace() {
	: >other
	mv other "$1"
}

# a_removed_output_ends_a_follower REMOVER OPTION...
a_removed_output_ends_a_follower() {
	follow_one_record "${@:2}"
	"$1" out
	echo 2 | logbroker produce t
	ends_with 1 "$job"
	grep -q 'standard output was removed' job.err
	[ ! -e pos ] || position_is 1
	stop_broker
}

# gzip may have read the file before the last records arrived.
unsaved_records_of_a_removed_output_repeat() {
	follow_one_record --checkpoint pos
	echo 2 | logbroker produce t
	await grep -q 2 out
	kill -STOP "$job"
	await grep -q '^State:.T' "/proc/$job/status"
	cp pos pos.before
	rm out
	kill -CONT "$job"
	if [ ! -e pos.new ] && position_is 1; then	# a busy machine may have saved already
		ends_with 1 "$job"
		cmp pos pos.before
	fi
	stop_broker
}

a_renamed_output_gets_the_records() {
	follow_one_record --checkpoint pos -n 2
	mv out out.1
	echo 2 | logbroker produce t
	ends_with 0 "$job"
	seq 2 | cmp - out.1
	position_is 2
	stop_broker
}

a_command_that_prints_nothing_needs_no_output() {
	start_broker
	seq 2 | logbroker produce t
	# shellcheck disable=SC2094
	logbroker consume --checkpoint pos --exec-batch 'rm out; cat >>kept' t >out
	position_is 2
	stop_broker
}

a_command_outlives_its_file_of_messages() {
	start_broker
	seq 2 | logbroker produce t
	logbroker consume --checkpoint pos --exec-batch 'rm out; cat >>kept; echo done' t >out 2>&1
	position_is 2
	stop_broker
}

an_output_without_a_name_works() {
	start_broker
	seq 2 | logbroker produce t
	exec 4>out
	rm out
	logbroker consume --checkpoint pos t >&4
	seq 2 | cmp - /dev/fd/4
	position_is 2
	stop_broker
}

a_removed_checkpoint_returns_but_not_its_directory() {
	mkdir state
	ln -s state/pos pos
	follow_one_record --checkpoint state/pos
	rm state/pos
	echo 2 | logbroker produce t
	await position_is 2
	rm -r state
	echo 3 | logbroker produce t
	ends_with 1 "$job"
	grep -q 'state/pos: ' job.err
	stop_broker
}

# start_paused CALL COMMAND...: stops the command at its first such system call.
start_paused() {
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -f -o trace -e "trace=$1" -e "inject=$1:signal=STOP:when=1" "${@:2}" \
	    >out 2>job.err &
	job=$!
	await grep -qs 'stopped by SIGSTOP' trace
}

# resume_and_fail MESSAGE
resume_and_fail() {
	kill -CONT "$(pgrep -P "$job")"
	ends_with 1 "$job"
	grep -q "$1" job.err
	stop_broker
}

a_removed_output_fails_a_dump() {
	start_broker
	echo 1 | logbroker produce t
	start_paused write logbroker dump --framing lines data/t-0
	rm out
	resume_and_fail 'standard output was removed'
}

# a_moved_destination_fails VERB...
a_moved_destination_fails() {
	start_broker
	echo 1 | logbroker produce t
	logbroker backup first >/dev/null
	start_paused syncfs logbroker "$@" dest
	mv dest moved
	mkdir dest
	resume_and_fail 'dest was moved'
}

# print_display TEXT: prints the manual's example that contains the text.
print_display() {
	awk -v text="$1" \
	    '/^\.Ed/ && index(lines, text) { printf "%s", lines } { lines = lines $0 "\n" } /^\.(Bd|Ed)/ { lines = "" }' "$manual" |
	    sed "s|/var/log/|$PWD/|; s|/srv/job/||; s/\\\\e/\\\\/; s/\\\\(aq/'/g; s/^\\$ /exec /"
}

the_recipe_of_the_manual_loses_no_record() {
	topics='events = 1' start_broker
	print_display conv=fsync | sed 's/--linger 5s/--linger 10ms/' >recipe
	print_display delaycompress >rotate.conf
	chmod 600 rotate.conf
	sh recipe 2>job.err &
	job=$!
	await position_is 0
	for ((n = 1; ; n++)); do echo $n; [ ! -e enough ] || break; sleep 0.001; done | tee sent | logbroker produce events &
	for _ in 1 2 3 4 5; do
		await test -s events.log
		logrotate -f -s state rotate.conf
		await test -s events.log
	done
	touch enough
	wait $!
	await position_is "$(wc -l <sent)"
	kill "$job"
	ends_with 0 "$job"
	[ -s events.log.5.gz ]
	zcat -f events.log* | sort -n | cmp - sent
	stop_broker
}

# Some versions of dd truncate their standard output, or open it again without O_APPEND. Both lose the lines of another writer.
the_recipe_of_the_manual_keeps_the_lines_of_two_writers() {
	print_display conv=fsync | cut -zd "'" -f 2 | tr -d '\0' >append.sh
	echo 0 >events.log
	for writer in 1 2; do
		for n in $(seq $writer 2 40); do echo "$n" | PATH=$1:$PATH sh append.sh; done &
	done
	wait
	sort -n events.log | cmp - <(seq 0 40)
}

check a_removed_output_ends_a_follower rm --checkpoint pos
check a_removed_output_ends_a_follower replace --checkpoint pos
check a_removed_output_ends_a_follower rm --checkpoint pos --exec-batch cat
check a_removed_output_ends_a_follower rm
check unsaved_records_of_a_removed_output_repeat
check a_renamed_output_gets_the_records
check a_command_that_prints_nothing_needs_no_output
check a_command_outlives_its_file_of_messages
check an_output_without_a_name_works
check a_removed_checkpoint_returns_but_not_its_directory
if strace -o /dev/null true 2>/dev/null; then
	check a_removed_output_fails_a_dump
	check a_moved_destination_fails backup
	check a_moved_destination_fails restore first
else
	skip 'strace cannot run' a_removed_output_fails_a_dump a_moved_destination_fails
fi
if command -v logrotate >/dev/null; then
	check the_recipe_of_the_manual_loses_no_record
else
	skip 'logrotate is not installed' the_recipe_of_the_manual_loses_no_record
fi
check the_recipe_of_the_manual_keeps_the_lines_of_two_writers /bin
if [ -x /usr/lib/cargo/bin/coreutils/dd ]; then
	check the_recipe_of_the_manual_keeps_the_lines_of_two_writers /usr/lib/cargo/bin/coreutils
else
	skip 'rust-coreutils is not installed' the_recipe_of_the_manual_keeps_the_lines_of_two_writers
fi
finish
