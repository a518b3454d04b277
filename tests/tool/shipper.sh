#!/bin/bash
# logbroker-journal between a real broker and the real journalctl, on journal files that each check creates.
#
# shellcheck disable=SC2317 # check and await call the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../kit/skip.sh"

PATH=$PATH:/lib/systemd
rule=$'[log]\nallow_read = 127.0.0.0/8'
topics=$'t = 2\n'$rule
mocks=$(realpath "$(dirname "$0")/shipper")

# write_entries FIRST LAST [FIELD]: creates journal/FIRST.journal, as a boot of its own unless $boot names one.
# The message of an entry is a number, which is also its time.
write_entries() {
	local n
	mkdir -p journal
	for ((n = $1; n <= $2; n++)); do
		printf '__REALTIME_TIMESTAMP=17%014d\n__MONOTONIC_TIMESTAMP=%d\n_BOOT_ID=%032d\nMESSAGE=%d\n%s\n\n' \
		    "$n" "$n" "${boot:-$1}" "$n" "${3:-EXTRA=x}"
	done | systemd-journal-remote -o "$PWD/new.journal" - 2>remote.err
	mv new.journal "journal/$1.journal"
}

start_shipper() {
	logbroker-journal "$address" "${1:-t}" --directory=journal "${@:2}" 2>shipper.err &
	shipper=$!
}

# Also succeeds when the shipper has died, so that the caller fails at once.
has_shipped() {
	[[ $(logbroker tail -n 1 t) == *"\"MESSAGE\":\"$1\""* ]] || ! kill -0 "$shipper"
}

# ship_until MESSAGE [TARGET [FILTER...]]
ship_until() {
	start_shipper "${2:-t}" "${@:3}"
	await has_shipped "$1"
	kill "$shipper"
	wait "$shipper" || :
}

fails_with() {
	local status=0
	wait "$shipper" || status=$?
	[ $status -eq "$1" ] && grep -q "$2" shipper.err
}

messages_are() {
	diff <(logbroker consume t/0 | jq -r .MESSAGE) <(printf '%s\n' "$@")
}

it_ships_all_boots_and_resumes_despite_false_cursors_and_foreign_records() {
	start_broker
	write_entries 1 300
	write_entries 301 302 'X__CURSOR={"__CURSOR":"s=0"}'
	ship_until 302
	echo '{"MESSAGE":"foreign","X":"\"__CURSOR\":\"s=0\""}' | logbroker produce -p 0 t
	write_entries 303 320
	write_entries 321 321
	ship_until 321
	messages_are {1..302} foreign {303..321}
	[ ! -s shipper.err ]
	stop_broker
}

a_vacuumed_cursor_gives_a_warning_and_skips_no_remaining_entry() {
	start_broker
	write_entries 1 2
	ship_until 2
	rm journal/1.journal
	write_entries 5 6
	ship_until 6
	messages_are 1 2 5 6
	grep -q 'no longer in the journal' shipper.err
	stop_broker
}

long_and_binary_fields_arrive_and_an_oversized_entry_leaves_a_placeholder() {
	address=$'127.0.0.1:0\nmax_frame_bytes = 8KiB' # adds a line to [broker]
	start_broker
	write_entries 1 9 "EXTRA=$(printf %05000d 0)"
	write_on_machine 1 10 10 "EXTRA=$(printf %09000d 0)"
	ship_until 'entry exceeds the record limit' t/1
	write_entries 11 11 $'EXTRA=\xff\x01'
	ship_until 11 t/1
	logbroker consume t/1 | jq -es 'length == 11 and (.[0].EXTRA | length) == 5000 and
	    (.[9].LOGBROKER_OMITTED_BYTES | tonumber) > 9000 and (.[9]._MACHINE_ID | tonumber) == 1 and
	    .[10].EXTRA == [255, 1]' >/dev/null
	stop_broker
}

a_lowered_max_frame_bytes_splits_the_batch() {
	broker_keys='max_frame_bytes = 1MiB' start_broker
	write_entries 1 2
	start_shipper
	await has_shipped 2
	sed -i s/1MiB/8KiB/ broker.ini
	logbroker reload >/dev/null
	write_entries 3 99 "EXTRA=$(printf %03000d 0)"
	await has_shipped 99
	messages_are {1..99}
	kill "$shipper"
	stop_broker
}

# Entry 3 exceeds the file size limit; the entries after it would fit.
a_refused_write_and_a_crash_leave_no_gap_and_no_duplicate() {
	start_broker
	write_entries 1 2
	ship_until 2
	pgrep -P "$broker" | xargs -n 1 prlimit --fsize=100000 --pid
	write_entries 3 3 "EXTRA=$(printf %0300000d 0)"
	write_entries 4 9
	start_shipper
	fails_with 1 STORAGE_FAILURE
	kill_broker
	start_shipper
	fails_with 1 'CANNOT_CONNECT\|the next start resumes'
	start_broker
	ship_until 9
	messages_are {1..9}
	stop_broker
}

it_follows_new_entries_and_reports_another_producer() {
	start_broker
	write_entries 1 1
	start_shipper
	await has_shipped 1
	echo '{"MESSAGE":"foreign"}' | logbroker produce -p 0 t
	write_entries 2 2
	fails_with 1 'another producer'
	messages_are 1 foreign 2
	stop_broker
}

# Boots 10 and 20 are two machines, or one whose clock has stepped back.
entries_older_than_those_of_another_boot_are_copied_once() {
	start_broker
	write_entries 10 10
	write_entries 20 20
	start_shipper
	await has_shipped 20
	boot=10 write_entries 11 11
	await has_shipped 11
	boot=10 write_entries 12 12
	boot=10 write_entries 21 21
	await has_shipped 21
	kill "$shipper"
	boot=10 write_entries 22 22
	ship_until 22
	write_entries 1 2
	ship_until 2
	boot=1 write_entries 3 3
	ship_until 3
	messages_are 10 20 11 12 21 22 1 2 3
	[ ! -s shipper.err ]
	stop_broker
}

# write_on_machine MACHINE FIRST LAST [FIELD]
write_on_machine() {
	write_entries "$2" "$3" "$(printf '_MACHINE_ID=%032d\n%s' "$1" "${4:-EXTRA=x}")"
}

# Machine 1 is a host; the others are its containers.
late_entries_of_machines_that_share_a_boot_are_copied_once() {
	local boot=1
	start_broker
	write_on_machine 1 20 20
	start_shipper
	await has_shipped 20
	write_on_machine 2 10 10
	await has_shipped 10
	kill "$shipper"
	write_on_machine 2 11 11
	boot=2 write_on_machine 1 40 40
	ship_until 40
	boot=2 write_on_machine 2 30 30
	ship_until 30
	messages_are 20 10 11 40 30
	[ ! -s shipper.err ]
	stop_broker
}

a_machine_filter_admits_no_other_machine_of_the_boot() {
	local boot=1
	start_broker
	write_on_machine 1 20 20
	write_on_machine 2 1 2
	write_on_machine 3 10 11
	ship_until 20 t "_MACHINE_ID=$(printf %032d 1)"
	ship_until 11 t "_MACHINE_ID=$(printf %032d 1)" + MESSAGE=11
	messages_are 20 11
	stop_broker
}

# Earlier releases wrote placeholder records without a machine ID.
it_resumes_after_a_record_that_names_no_machine() {
	local boot=1
	start_broker
	write_on_machine 1 1 2
	journalctl --directory=journal -o json | jq -c 'del(select(.MESSAGE == "2")._MACHINE_ID)' | logbroker produce -p 0 t
	write_on_machine 1 3 3
	ship_until 3
	messages_are 1 2 3
	[ ! -s shipper.err ]
	stop_broker
}

# Stores boot 50, then boot 1, whose entries are older. Each record fills a segment.
store_two_boots_in_small_segments() {
	local topics=$'t = 1\n'$rule$'\nsegment_bytes = 1KiB\nretention_check_interval = 20ms' padding
	padding=EXTRA=$(printf %0400d 0)
	start_broker
	write_entries 50 51 "$padding"
	write_entries 1 3 "$padding"
	{ journalctl --file=journal/50.journal -o json; journalctl --file=journal/1.journal -o json; } | logbroker produce -p 0 t
}

has_lost_boot_50() {
	! logbroker consume t | grep '"MESSAGE":"5[01]"' >/dev/null
}

remove_boot_50_by_retention() {
	echo 'retention_bytes = 2KiB' >>broker.ini
	logbroker reload >/dev/null
	await has_lost_boot_50
}

a_boot_that_retention_has_removed_repeats_with_a_warning() {
	store_two_boots_in_small_segments
	remove_boot_50_by_retention
	ship_until 51
	grep -q '_BOOT_ID=0*50.* may repeat' shipper.err
	stop_broker
}

# strace stops the shipper before its third sendmsg, when it has read only the first record.
it_goes_on_when_retention_overtakes_its_first_read() {
	store_two_boots_in_small_segments
	strace -D -o trace -e trace=sendto,sendmsg -e inject=sendto,sendmsg:error=EINTR:signal=STOP:when=3 \
	    logbroker-journal "$address" t --directory=journal 2>shipper.err &
	shipper=$!
	await grep -qs 'stopped by SIGSTOP' trace
	remove_boot_50_by_retention
	kill -CONT "$shipper"
	await has_shipped 51
	kill "$shipper"
	grep -q '_BOOT_ID=0*50.* may repeat' shipper.err
	stop_broker
}

# append_at_one_time MESSAGE...: journald gives all lines of one read the same time.
append_at_one_time() {
	printf '__REALTIME_TIMESTAMP=1700000000000001\n__MONOTONIC_TIMESTAMP=1\n'\
'_BOOT_ID=00000000000000000000000000000001\nMESSAGE=%s\n\n' \
	    "$@" | systemd-journal-remote -o "$PWD/journal/0.journal" - 2>remote.err
}

equal_entries_with_one_time_are_all_copied() {
	mkdir journal
	start_broker
	append_at_one_time a
	ship_until a
	append_at_one_time a b a end
	ship_until end
	messages_are a a b a end
	stop_broker
}

a_partition_that_starts_at_the_present_gets_no_earlier_boot() {
	start_broker
	write_entries 1 2
	write_entries 5 6
	journalctl --directory=journal -n 1 -o json | logbroker produce -p 0 t
	boot=1 write_entries 7 7
	ship_until 7
	messages_are 6 7
	grep -q 'older than the first stored entry' shipper.err
	stop_broker
}

filters_apply_to_each_boot() {
	start_broker
	write_entries 1 3
	write_entries 4 6
	write_entries 7 7
	ship_until 5 t MESSAGE=2 + MESSAGE=5
	ship_until 6 t --grep '[256]'
	messages_are 2 5 6
	stop_broker
}

sigterm_ends_it_as_the_first_process_of_a_container() {
	start_broker
	write_entries 1 1
	unshare -rpf --kill-child logbroker-journal "$address" t --directory=journal 2>shipper.err &
	shipper=$!
	await has_shipped 1
	terminate_first_process "$shipper"
	stop_broker
}

half_a_line_from_a_dying_journalctl_is_not_stored() {
	start_broker
	printf '{"__CURSOR":"s=1","MESSAGE":"1"}\n{"__CURSOR":"s=2","MESS' >output
	PATH=$mocks:$PATH start_shipper
	fails_with 1 'journalctl has exited'
	[ "$(logbroker consume t)" = "$(head -n 1 output)" ]
	stop_broker
}

a_warning_of_journalctl_is_printed_once() {
	start_broker
	: >output
	printf 'one warning\nanother\none warning\n' >warnings
	PATH=$mocks:$PATH start_shipper
	fails_with 1 'journalctl has exited'
	[ "$(grep -v ^logbroker-journal shipper.err | xargs)" = 'one warning another' ]
	stop_broker
}

a_missing_write_right_stops_it_before_the_first_entry() {
	start_broker
	printf '[topic t]\nallow_write = none\n' >>broker.ini
	logbroker reload >/dev/null
	: >output
	PATH=$mocks:$PATH start_shipper
	fails_with 1 ACCESS_DENIED
	stop_broker
}

# The printed lines get the name of this user.
a_topic_without_rules_gets_no_entry_until_the_printed_lines_are_added() {
	address=unix:$PWD/sock
	topics='t = 1' start_broker
	echo '{"__CURSOR":"s=1","MESSAGE":"1"}' >output
	PATH=$mocks:$PATH start_shipper
	fails_with 1 'has no access rules'
	[ -z "$(logbroker consume t)" ]
	sed -n "s/user:logbroker-journal.*/user:$UID/; s/^    //p" shipper.err >>broker.ini
	logbroker reload >/dev/null
	PATH=$mocks:$PATH start_shipper
	fails_with 1 'journalctl has exited'
	logbroker consume t | cmp - output
	stop_broker
}

unusable_targets_are_refused() {
	local target status text
	start_broker
	echo order | logbroker produce -p 0 t
	while read -r target status text; do
		start_shipper "$target"
		fails_with "$status" "$text"
	done <<-ROWS
		t 1 not journal entries
		missing 1 missing/0 does not exist
		t/2 1 t/2 does not exist
		t/-1 64 usage
		t/ 64 usage
	ROWS
	stop_broker
}

the_help_explains_the_arguments() {
	logbroker-journal --help >help
	grep -q '^  ADDRESS ' help
	logbroker-journal -h | cmp - help
}

check the_help_explains_the_arguments
check a_missing_write_right_stops_it_before_the_first_entry
check a_warning_of_journalctl_is_printed_once
check a_topic_without_rules_gets_no_entry_until_the_printed_lines_are_added
check unusable_targets_are_refused
if hash journalctl systemd-journal-remote jq; then
	check it_ships_all_boots_and_resumes_despite_false_cursors_and_foreign_records
	check a_vacuumed_cursor_gives_a_warning_and_skips_no_remaining_entry
	check long_and_binary_fields_arrive_and_an_oversized_entry_leaves_a_placeholder
	check a_lowered_max_frame_bytes_splits_the_batch
	check a_refused_write_and_a_crash_leave_no_gap_and_no_duplicate
	check it_follows_new_entries_and_reports_another_producer
	check half_a_line_from_a_dying_journalctl_is_not_stored
	check entries_older_than_those_of_another_boot_are_copied_once
	check late_entries_of_machines_that_share_a_boot_are_copied_once
	check a_machine_filter_admits_no_other_machine_of_the_boot
	check it_resumes_after_a_record_that_names_no_machine
	check a_boot_that_retention_has_removed_repeats_with_a_warning
	if strace -o /dev/null true; then
		check it_goes_on_when_retention_overtakes_its_first_read
	else
		skip "no strace" it_goes_on_when_retention_overtakes_its_first_read
	fi
	check equal_entries_with_one_time_are_all_copied
	check a_partition_that_starts_at_the_present_gets_no_earlier_boot
	check filters_apply_to_each_boot
	if unshare -rpf true; then
		check sigterm_ends_it_as_the_first_process_of_a_container
	else
		skip "no PID namespaces" sigterm_ends_it_as_the_first_process_of_a_container
	fi
else
	skip "no journalctl, systemd-journal-remote or jq" shipping
fi
finish
