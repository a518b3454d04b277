#!/bin/bash
# What `produce` reports about input that does not reach the log.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"
topics='t = 1'

# The test shares descriptor 4 with the producer.
print_bytes_read() {
	sed -n 's/^pos:\t//p' /proc/self/fdinfo/4
}

# the_totals_count_each_whole_record_read FORMAT FRAMING [OPTION]: no write succeeds, so the producer never reads all input.
the_totals_count_each_whole_record_read() {
	local status=0 total
	start_broker
	prlimit --pid "$(pgrep -P "$broker" logworker)" --fsize=1:
	seq -f "$1" 40000 >in
	exec 4<in
	logbroker produce --retry --wait-for-space --framing "${@:2}" t <&4 2>produce.err &
	await grep -q 'waiting for space' produce.err
	kill $!
	wait $! || status=$?
	[ $status -eq 7 ]
	total=$(grep 'read and not sent' produce.err | grep -oE '[0-9]+' | paste -sd +)
	[ $((total)) -eq "$(head -c "$(print_bytes_read)" in | grep -c '}$')" ]
	kill_broker
}

the_totals_count_the_records_after_a_bad_one() {
	start_broker
	printf 'k:a\nno key\nk:b\nk:c\nk:unfinished' >in
	has_status 7 logbroker produce --key-delim : t in 2>produce.err
	grep -q ' 1 records acknowledged, .* 3 read and not sent' produce.err
	stop_broker
}

# empty_lines_need_no_key INPUT STORED
empty_lines_need_no_key() {
	start_broker
	printf '%b' "$1" | logbroker produce --key-delim ' ' t 2>produce.err
	[ "$(<produce.err)" = 'logbroker: standard input: skipping empty lines, because they have no key' ]
	logbroker consume t | cmp - <(printf '%b' "$2")
	stop_broker
}

a_skipped_line_keeps_its_number() {
	start_broker
	printf 'k:a\n\nno key\n' | has_status 7 logbroker produce --key-delim : t 2>produce.err
	grep -q 'record 3 at byte 5 has no key' produce.err
	stop_broker
}

a_blank_record_of_another_framing_needs_a_key() {
	start_broker
	printf '{"payload":"k:a"}\n{"payload":" "}\n' | has_status 7 logbroker produce --framing jsonl --key-delim : t 2>produce.err
	grep -q 'record 2 .*has no key' produce.err
	stop_broker
}

# type_into COMMAND...: passes standard input through a terminal.
type_into() {
	python3 -c 'import os, subprocess, sys, termios
keyboard, terminal = os.openpty()
modes = termios.tcgetattr(terminal)
modes[3] &= ~termios.ECHO
termios.tcsetattr(terminal, termios.TCSANOW, modes)
command = subprocess.Popen(sys.argv[1:], stdin=terminal)
os.write(keyboard, sys.stdin.buffer.read() + b"\4")
sys.exit(command.wait())' "$@"
}

# only_a_cut_line_gets_a_warning FEEDER FRAMING TYPED_BYTES STORED_BYTES WARNINGS
only_a_cut_line_gets_a_warning() {
	start_broker
	printf "%0$3d\\n" 0 | "$1" logbroker produce --framing "$2" t 2>produce.err
	[ "$(grep -c 'terminal.*a file or a pipe' produce.err || :)" -eq "$5" ]
	logbroker consume --framing "$2" t | cmp - <(printf "%0$4d\\n" 0)
	stop_broker
}

each_cut_line_gets_a_warning() {
	start_broker
	printf 'a\n%05000d\nb\n' 1 2 | type_into logbroker produce t 2>produce.err
	[ "$(grep -c terminal produce.err)" -eq 2 ]
	stop_broker
}

cut_json_is_blamed_on_the_terminal() {
	start_broker
	printf '{"payload":"%05000d"}\n' 0 | has_status 2 type_into logbroker produce --framing jsonl t 2>produce.err
	grep -q terminal produce.err
	stop_broker
}

check the_totals_count_each_whole_record_read '{%0999g}' lines
check the_totals_count_each_whole_record_read '{"payload":"%0999g"}' jsonl
check the_totals_count_each_whole_record_read $'{"payload":"%0999g"}\n{bad}' jsonl --on-bad-record=skip
check the_totals_count_the_records_after_a_bad_one
check empty_lines_need_no_key '\nk a\n\nk b\n\n' 'a\nb\n'
check empty_lines_need_no_key '{"k":1} a\r\n\r\n\t' 'a\r\n'
check empty_lines_need_no_key 'k \n\n \n' '\n\n'
check a_skipped_line_keeps_its_number
check a_blank_record_of_another_framing_needs_a_key
check only_a_cut_line_gets_a_warning command lines 4095 4095 0
if command -v python3 >/dev/null; then
	check only_a_cut_line_gets_a_warning type_into lines 4094 4094 0
	check only_a_cut_line_gets_a_warning type_into lines 5000 4095 1
	check only_a_cut_line_gets_a_warning type_into none 5000 4095 1
	check each_cut_line_gets_a_warning
	check cut_json_is_blamed_on_the_terminal
else
	skip 'python3 is not installed' only_a_cut_line_gets_a_warning each_cut_line_gets_a_warning \
	    cut_json_is_blamed_on_the_terminal
fi
finish
