#!/bin/bash
# Readers notice that their position was taken from a different log.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/tool.sh
. "$(dirname "$0")/../kit/tool.sh"

# The checkpoint "cp" is at the end of 100 records.
start_with_checkpoint() {
	start
	seq -f a%g 100 | logbroker produce t
	logbroker consume --checkpoint cp t >out
}

# replace_log PREFIX COUNT: t gets a new log with so many numbered records.
replace_log() {
	stop
	rm -r data/t-0 data/known
	start
	seq -f "$1%g" "$2" | logbroker produce t
}

the_checkpoint_is_refused() {
	has_status 8 logbroker consume --checkpoint cp t
	printed
	said 'this is not the log'
}

a_new_log_is_refused_until_the_option_from_accepts_it() {
	start_with_checkpoint
	replace_log b 150
	the_checkpoint_is_refused
	has_status 8 logbroker follow -n 1 --checkpoint cp t
	positions_are 100
	logbroker consume --from 100 --to 100 --checkpoint cp t
	logbroker consume --allow-pipe --checkpoint cp t | wc -l
	printed 50
}

a_log_with_as_many_records_of_another_size_is_refused() {
	start_with_checkpoint
	replace_log longer 100
	the_checkpoint_is_refused
}

an_edited_position_is_not_compared() {
	start_with_checkpoint
	replace_log b 100
	sed -i 's/ 100$/ 99/' cp
	logbroker consume --checkpoint cp t
	printed b100
}

a_crash_between_the_two_files_leaves_the_comparison() {
	start_with_checkpoint
	cp cp before
	echo more | logbroker produce t
	logbroker consume --checkpoint cp t >out
	mv before cp
	replace_log b 150
	the_checkpoint_is_refused
}

damaged_fingerprints_are_named_and_can_be_removed() {
	start_with_checkpoint
	echo x >cp.fingerprints
	has_status 2 logbroker consume --checkpoint cp t
	said 'cp.fingerprints: the file is damaged; remove it'
	rm cp.fingerprints
	logbroker consume --checkpoint cp t
}

a_follower_passes_a_restart_but_not_a_different_log() {
	local follower
	start
	seq -f b%g 9 | logbroker produce t
	stop
	mv data other
	start
	logbroker follow --from 0 -n 3 t >out &
	follower=$!
	echo a1 | logbroker produce t
	await grep -q a1 out
	restart
	echo a2 | logbroker produce t
	await grep -q a2 out
	stop
	rm -r data
	mv other data
	start
	has_status 8 wait $follower
	said 'this is not the log'
	cat out
	printed a1 a2
}

check a_new_log_is_refused_until_the_option_from_accepts_it
check a_log_with_as_many_records_of_another_size_is_refused
check an_edited_position_is_not_compared
check a_crash_between_the_two_files_leaves_the_comparison
check damaged_fingerprints_are_named_and_can_be_removed
check a_follower_passes_a_restart_but_not_a_different_log
finish
