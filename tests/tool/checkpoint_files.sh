#!/bin/bash
# Checkpoint files after an editor, after chmod, and on NFS.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the commands
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

start_with_three_records() {
	start
	seq 3 | logbroker produce t
}

# The checkpoint "cp" is before the last of three records.
start_with_checkpoint() {
	start_with_three_records
	logbroker consume -n 2 --checkpoint cp t >out
}

# write_checkpoint FILE TOPIC PARTITION OFFSET
write_checkpoint() {
	printf 'logbroker checkpoint 1\ntopic %s\npartition %s %s\nend\n' "${@:2}" >"$1"
}

# consume_on_full_nfs OPTION...
consume_on_full_nfs() {
	NFS_FULL=1 preloading nfs_preload.so logbroker consume --checkpoint cp "$@" t
}

line_ends_a_byte_order_mark_and_blank_lines_change_nothing() {
	local edit
	start_with_checkpoint
	cp cp plain
	for edit in 's/\n/\r\n/g' 's/\n/\r/g' 's/^/\xef\xbb\xbf/' 's/\n/\n\n/2g'; do
		sed -z "$edit" plain >'cp'
		logbroker consume --checkpoint cp t
		printed 3
	done
}

a_wide_encoding_is_named() {
	local encoding
	start_with_checkpoint
	for encoding in UTF-16 UTF-16LE UTF-16BE UTF-32; do
		iconv -t $encoding cp >wide
		has_status 2 logbroker topics --checkpoint wide 2>topics.err
		has_lines 1 'in UTF-16 or UTF-32' topics.err
	done
}

blanks_and_the_last_newline_change_nothing() {
	local edit
	start_with_checkpoint
	for edit in 's/$/ /' 's/ /\t /' 's/ /\xc2\xa0/' 's/^/\n  /'; do
		printf %s "$(sed "$edit" cp)" >edited
		sed "$edit" cp.fingerprints >edited.fingerprints
		logbroker consume --checkpoint edited t
		printed 3
	done
}

an_endless_file_is_refused() {
	start
	has_status 2 logbroker topics --checkpoint /dev/zero
	{ printf 'logbroker checkpoint 1\ntopic t\n'; yes '' || :; } | has_status 2 logbroker topics --checkpoint /dev/stdin
	said 'more than a million lines'
}

a_directory_need_not_be_readable() {
	local unprivileged=()
	[ $EUID -ne 0 ] || unprivileged=(setpriv --bounding-set '-dac_override,-dac_read_search')
	start_with_three_records
	mkdir -m 300 dir
	"${unprivileged[@]}" logbroker consume -n 1 --checkpoint dir/cp t
	printed 1
	"${unprivileged[@]}" logbroker consume -n 1 --checkpoint dir/cp t
	printed 2
	chmod 700 dir
}

# print_remedies ARGUMENT...: prints the end of each message.
print_remedies() {
	{ logbroker "$@" >out || :; } 2>&1 | sed 's/.*; //'
}

a_failure_names_its_remedy() {
	start
	print_remedies consume --checkpoint no/cp t
	printed 'create its directory'
	print_remedies consume --checkpoint . t
	printed 'name a file'
	print_remedies produce t no
	printed 'check the path' 'to send text, run: echo TEXT | logbroker produce t'
	print_remedies verify no
	printed 'check the path'
}

topics_shows_every_checkpoint_and_names_positions_outside_the_log() {
	start
	stop
	rm -rf data/t-0/* data/*.stopped
	: >data/t-0/00000000000000000200.log
	start
	write_checkpoint a t 0 5
	write_checkpoint b t2 1 7
	write_checkpoint c t 0 200
	logbroker topics --checkpoint a --checkpoint b --checkpoint c 2>topics.err | awk '{ print $1, $7, $8, $9 }'
	printed 'TOPIC POSITION LAG CHECKPOINT' 't 5 195 a' 't 200 0 c' 't2 0 0 b' 't2 7 -7 b'
	grep -o -e 'offsets 5 to 199 are gone' -e 'position 7 is beyond' topics.err
	printed 'offsets 5 to 199 are gone' 'position 7 is beyond'
	logbroker topics -o jsonl --checkpoint a --checkpoint c | grep -o -e '"checkpoint":"."' -e '"gone.*'
	printed '"checkpoint":"a"' '"gone":195}' '"checkpoint":"c"'
}

metrics_have_each_position_once_and_file_names_stay_text() {
	local odd=$'a"\n\\\377é'
	start_with_checkpoint
	cp cp "$odd"
	logbroker topics -o prometheus --checkpoint cp --checkpoint "$odd" --checkpoint cp >out
	grep -v -e '^#' -e seconds out | grep -e '"cp"' -e lag
	printed 'logbroker_checkpoint_offset{checkpoint="cp",topic="t",partition="0"} 2' \
	    'logbroker_checkpoint_log_start_offset{checkpoint="cp",topic="t",partition="0"} 0' \
	    'logbroker_checkpoint_lag_records{checkpoint="cp",topic="t",partition="0"} 1' \
	    'logbroker_checkpoint_lag_records{checkpoint="a\"\\x0a\\x5c\\xffé",topic="t",partition="0"} 1'
	has_lines 2 '^[a-z_]*timestamp' out
}

# gives_metrics FILE STATUS COUNT: the count is that of the metrics for the file "good", and of the markers for this file.
gives_metrics() {
	has_status "$2" logbroker topics -o prometheus --checkpoint good --checkpoint "$1" >out 2>topics.err
	has_lines 1 "$1" topics.err
	has_lines "$3" 'lag_records.*good' out
	has_lines "$3" "^log.*incomplete.*$1" out
}

an_unreadable_checkpoint_gives_no_metrics_and_one_that_does_not_fit_the_log_hides_no_other() {
	start
	write_checkpoint good t 0 0
	write_checkpoint topic unknown 0 0
	write_checkpoint partition t 9 0
	write_checkpoint beyond t 0 1
	head -n 3 good >'cut'
	gives_metrics missing 2 0
	gives_metrics cut 2 0
	gives_metrics topic 3 1
	gives_metrics partition 3 1
	gives_metrics beyond 3 1
}

the_mode_stays() {
	local mode
	start_with_checkpoint
	for mode in 600 664; do
		chmod $mode cp
		logbroker consume --checkpoint cp t >out
		stat -c %a cp* | uniq
		printed $mode
	done
}

a_first_checkpoint_belongs_to_the_owner_of_its_directory() {
	local owner
	start_with_three_records
	mkdir d
	[ $EUID -ne 0 ] || chown 4711:4712 d
	logbroker consume -p 0 --checkpoint d/cp t >out
	owner=$(stat -c %u:%g d)
	stat -c %u:%g d/*
	printed "$owner" "$owner" "$owner"
}

a_second_run_works_on_nfs() {
	start_with_checkpoint
	preloading nfs_preload.so logbroker consume --checkpoint cp t 2>&1
	printed 3
}

output_that_cannot_be_flushed_does_not_count_as_read() {
	start_with_three_records
	has_status 1 consume_on_full_nfs >out
	said 'cannot flush standard output'
	positions_are 0
}

# The command inherits the library, which only our programs can load if it was built with a sanitizer.
a_commands_output_that_cannot_be_flushed_does_not_count_as_read() {
	local option
	start_with_three_records
	for option in --exec --exec-batch --exec-all; do
		has_status 1 consume_on_full_nfs $option 'logbroker --version' >out
		has_status 1 consume_on_full_nfs $option 'logbroker --version' >>out 2>&1
	done
	said 'cannot flush standard output'
	positions_are 0
}

# --linger causes a save after the batch. The kernel reports its error once, so a second flush would succeed.
a_failed_flush_is_not_repeated_at_the_exit() {
	start_with_three_records
	has_status 1 consume_on_full_nfs --linger 0 --exec-batch 'logbroker --version' >out
	said 'cannot flush standard output'
	positions_are 0
}

check line_ends_a_byte_order_mark_and_blank_lines_change_nothing
check a_wide_encoding_is_named
check blanks_and_the_last_newline_change_nothing
check an_endless_file_is_refused
check a_directory_need_not_be_readable
check a_failure_names_its_remedy
check topics_shows_every_checkpoint_and_names_positions_outside_the_log
check metrics_have_each_position_once_and_file_names_stay_text
check an_unreadable_checkpoint_gives_no_metrics_and_one_that_does_not_fit_the_log_hides_no_other
check the_mode_stays
check a_first_checkpoint_belongs_to_the_owner_of_its_directory
check a_second_run_works_on_nfs
check output_that_cannot_be_flushed_does_not_count_as_read
check a_commands_output_that_cannot_be_flushed_does_not_count_as_read
check a_failed_flush_is_not_repeated_at_the_exit
finish
