#!/bin/bash
# What `produce` does with doubtful input, with the members of jsonl and at a signal, and what it reports.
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

# input_that_is_not_lines_needs_the_option INPUT ADVICE
input_that_is_not_lines_needs_the_option() {
	start_broker
	printf '%b' "$1" >in
	has_status 2 logbroker produce t in 2>produce.err
	grep -q "^logbroker: in: .*$2.*give --framing lines" produce.err
	logbroker produce --framing lines t in 2>produce.err
	logbroker consume t | cmp - in
	stop_broker
}

a_binary_file_is_refused_and_the_advice_keeps_it_whole() {
	start_broker
	printf 'ORC\n\x07\x12\x05\x08\xe8\x07P\0\n\x16' >in
	has_status 2 logbroker produce t in 2>produce.err
	grep -q '^logbroker: in: .* ORC .*--framing none' produce.err
	logbroker produce --framing none t in
	logbroker consume --framing none t | cmp - in
	stop_broker
}

names_that_end_in_nul_are_refused_and_the_advice_splits_them() {
	start_broker
	printf 'first\0second\0' >in
	has_status 2 logbroker produce t in 2>produce.err
	grep -q -e '--framing nul' produce.err
	logbroker produce --framing nul t in
	has_stored 'first second'
	stop_broker
}

# a_log_may_have_nuls FORMAT: printf fills the format with a number.
a_log_may_have_nuls() {
	start_broker
	# shellcheck disable=SC2059
	printf "$1" 0 | tr ' ' '\0' >in
	logbroker produce t in 2>produce.err
	[ ! -s produce.err ]
	logbroker consume t | cmp - in
	stop_broker
}

# list_partitions TOPIC: prints the payloads of each of four partitions, such as "a,b||c|".
list_partitions() {
	local partition
	for partition in 0 1 2 3; do
		logbroker consume "$1/$partition" | paste -sd ,
	done | paste -sd '|'
}

an_export_keeps_its_partitions() {
	topics=$'t = 4\ncopy = 4\nnarrow = 2\none = 1' start_broker
	seq 3000 | awk '{ print $1 % 7 ":" $1 }' | logbroker produce --key-delim : t
	logbroker consume -o jsonl t >exported
	logbroker produce --framing jsonl --batch-records 10 copy exported
	[ "$(list_partitions copy)" = "$(list_partitions t)" ]
	logbroker produce --framing jsonl one exported
	[ "$(logbroker consume one | wc -l)" -eq 3000 ]
	grep '"partition":2' exported >third
	has_status 2 logbroker produce --framing jsonl narrow <third 2>produce.err
	grep -q '"partition" of record 1 is not one from 0 to 1' produce.err
	stop_broker
}

# the_members_choose 'PARTITIONS' 'MEMBERS' [OPTION...]: with four partitions, the keys a to d choose 0 to 3.
the_members_choose() {
	topics='t = 4' start_broker
	printf '{%s,"payload":"b:%s"}\n' "$2" 1 "$2" 2 | logbroker produce --framing jsonl --batch-records 1 "${@:3}" t
	[ "$(list_partitions t)" = "$1" ]
	stop_broker
}

a_number_as_key_is_its_text() {
	topics='t = 64' start_broker
	[ "$(echo '{"key": 42 ,"payload":"x"}' | logbroker produce --framing jsonl --offsets t | cut -f 1)" = \
	    "$(echo x | logbroker produce -k 42 --offsets t | cut -f 1)" ]
	stop_broker
}

a_partition_that_is_no_number_is_a_bad_record() {
	topics='t = 4' start_broker
	printf '{"partition":%s,"payload":"x"}\n' -1 '"1"' 1.5 99999999999999999999 4 3 |
	    has_status 7 logbroker produce --framing jsonl --on-bad-record skip t 2>produce.err
	grep -q '5 bad records skipped' produce.err
	[ "$(list_partitions t)" = '|||x' ]
	echo '{"partition":"1","payload":"x"}' | has_status 2 logbroker produce --framing jsonl t 2>produce.err
	grep -q '"partition" of record 1 must be a number from 0 to 3, without quotes' produce.err
	stop_broker
}

has_stored() {
	[ "$(logbroker consume t | xargs)" = "$1" ]
}

# a_pipe_is_read_to_its_end_after_a_signal LAST_WORDS STATUS STORED [SIGNAL]
a_pipe_is_read_to_its_end_after_a_signal() {
	start_broker
	mkfifo pipe
	env --default-signal=HUP logbroker produce t <pipe 2>produce.err &
	exec 4>pipe
	echo first >&4
	await has_stored first
	kill -"${4:-TERM}" $!
	sleep 0.2	# A producer that stops reading ends meanwhile.
	printf '%b' "$1" >&4
	exec 4>&-
	has_status "$2" wait $!
	has_stored "$3"
	[ "$2" -eq 0 ] || grep -q '2 records acknowledged, .* 1 read and not sent' produce.err
	stop_broker
}

# After a stop, a last line without a newline would not be stored.
a_hangup_does_not_stop_a_producer_under_nohup() {
	start_broker
	mkfifo pipe
	nohup logbroker produce t <pipe >produce.err 2>&1 &
	exec 4>pipe
	echo first >&4
	await has_stored first
	kill -HUP $!
	printf last >&4
	exec 4>&-
	wait $!
	has_stored 'first last'
	stop_broker
}

# The pipe ends because the signal has killed its writer too.
a_signal_stores_no_part_of_a_whole_input() {
	start_broker
	mkfifo pipe
	logbroker produce --framing none t <pipe 2>produce.err &
	exec 4>pipe
	head -c 200000 /dev/zero | tr '\0' x >&4	# exceeds the pipe, so the producer has begun to read
	kill $!
	exec 4>&-
	has_status 7 wait $!
	has_stored ''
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

# a_whole_line_is_stored FEEDER BYTES
a_whole_line_is_stored() {
	start_broker
	printf "%0$2d\\n" 0 | "$1" logbroker produce t
	logbroker consume t | cmp - <(printf "%0$2d\\n" 0)
	stop_broker
}

# a_cut_line_is_a_bad_record STATUS STORED OPTION...
a_cut_line_is_a_bad_record() {
	start_broker
	printf 'a\n%05000d\nb\n' 1 | has_status "$1" type_into logbroker produce "${@:3}" t 2>produce.err
	grep -q 'terminal.*a file or a pipe' produce.err
	[ "$(logbroker consume t | xargs)" = "$2" ]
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
check input_that_is_not_lines_needs_the_option '\x1f\x8b\x08 and\nmore\n' zcat
check input_that_is_not_lines_needs_the_option '\xfe\xff\0a\0\n' iconv
check input_that_is_not_lines_needs_the_option '[\n  [\n    1\n  ]\n]\n' 'JSON array'
check input_that_is_not_lines_needs_the_option '\xef\xbb\xbf[ {\r\n  "a" : 1\r\n} ]\r\n' 'JSON array'
check input_that_is_not_lines_needs_the_option '{\n "order": 7\n}\n' 'JSON object.*jq -c.*--framing none'
check input_that_is_not_lines_needs_the_option "$(printf %0511d 0)"'\0\n' binary
check a_binary_file_is_refused_and_the_advice_keeps_it_whole
check names_that_end_in_nul_are_refused_and_the_advice_splits_them
check a_log_may_have_nuls '%100d\nnext\n'
check a_log_may_have_nuls '%5000d\nnext\n'
check a_log_may_have_nuls '%0512d \n'
check an_export_keeps_its_partitions
check the_members_choose '||b:1,b:2|' '"key":"\u0063"'
check the_members_choose '||b:1,b:2|' '"key":"c","partition":null,"other":{"partition":1}'
check the_members_choose '|||b:1,b:2' '"partition":3,"key":"c"'
check the_members_choose 'b:1,b:2|||' '"partition":9,"key":"c"' -p 0
check the_members_choose 'b:1,b:2|||' '"partition":3,"key":"c"' -k a
check the_members_choose '|1,2||' '"partition":3,"key":"c"' --key-delim :
check a_number_as_key_is_its_text
check a_partition_that_is_no_number_is_a_bad_record
check a_pipe_is_read_to_its_end_after_a_signal 'last\nwords\n' 0 'first last words'
check a_pipe_is_read_to_its_end_after_a_signal 'last\nwor' 7 'first last'
check a_pipe_is_read_to_its_end_after_a_signal 'last\nwords\n' 0 'first last words' HUP
check a_hangup_does_not_stop_a_producer_under_nohup
check a_signal_stores_no_part_of_a_whole_input
check a_whole_line_is_stored command 4095
if command -v python3 >/dev/null; then
	check a_whole_line_is_stored type_into 4094
	check a_cut_line_is_a_bad_record 7 a
	check a_cut_line_is_a_bad_record 7 'a b' --on-bad-record skip
	check a_cut_line_is_a_bad_record 2 '' --framing none
	check cut_json_is_blamed_on_the_terminal
else
	skip 'python3 is not installed' a_cut_line_is_a_bad_record cut_json_is_blamed_on_the_terminal
fi
finish
