#!/bin/bash
# Reading into a pipe: a signal cuts no record, and with --allow-pipe a record counts when it is written.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

# interrupt_writer STATUS: reads one byte from the FIFO "pipe", ends the last background job, and reads the rest. All goes to "out".
interrupt_writer() {
	{
		dd bs=1 count=1 status=none
		kill $!
		has_status "$1" wait $!
		cat
	} <pipe >out
}

after_a_signal_a_stalled_reader_gets_whole_records_and_only_those_count() {
	local count
	start
	seq -f %0998g 900 >in
	logbroker produce t in
	mkfifo pipe
	logbroker follow --from 0 --allow-pipe --checkpoint cp t >pipe &
	interrupt_writer 0
	count=$(wc -l <out)
	head -n "$count" in | cmp - out
	positions_are "$count"
}

a_json_array_ends_with_its_last_record() {
	start
	seq 2 | logbroker produce t
	logbroker consume -o json --allow-pipe --checkpoint cp t | sed 's/{[^}]*}/R/'
	printed '[R,' 'R]'
	logbroker consume -o json --allow-pipe --checkpoint cp t | cat
	printed '[]'
	positions_are 2
}

after_a_signal_the_json_array_is_closed() {
	start
	seq -f %0998g 900 | logbroker produce t
	mkfifo pipe
	logbroker consume -o json t >pipe &
	interrupt_writer 7
	head -c 1 out
	tail -c 3 out
	printed '[}]'
}

check after_a_signal_a_stalled_reader_gets_whole_records_and_only_those_count
check a_json_array_ends_with_its_last_record
check after_a_signal_the_json_array_is_closed
finish
