#!/bin/bash
# An interrupted logbroker restore can be repeated. "single" and "dest" are the two kinds of backup.
#
# shellcheck disable=SC2317,SC2119,SC2016 # check calls the functions; options are optional; the preload expands $PPID
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# prepare single|dest: sets $command, and restores once into "wanted".
prepare() {
	mkdir job
	echo 3 >job/position
	start_broker
	put 1 5
	if [ "$1" = single ]; then
		exits 0 backup single
		command=(restore single new/data)
	else
		back_up --checkpoint job
		command=(restore --positions new/positions dest new/data)
	fi
	stop_broker
	mkdir new
	exits 0 "${command[@]}"
	mv new wanted
	mkdir new
}

# at CALL COMMAND: restores with tests/faults/interrupt_preload.c.
at() {
	"${launcher[@]}" env INTERRUPT_AT="$1" INTERRUPT_WITH="$2" LD_PRELOAD="$build/tests/faults/interrupt.so" \
	    ASAN_OPTIONS="${ASAN_OPTIONS:-}:verify_asan_link_order=0" logbroker "${command[@]}" >out 2>first.err
}

kill_at() {
	has_status 137 at "$1" 'kill -9 $PPID' 2>/dev/null
}

is_restored() {
	diff -r "$@" wanted new
	diff <(cd wanted && find . -printf '%p %m\n' | sort) \
	    <(cd new && find . -name restore.done -prune -o -printf '%p %m\n' | sort)
}

repeats() {
	exits 0 "${command[@]}"
	is_restored
}

# refuses PATTERN [ARGUMENT...]: and changes nothing.
refuses() {
	describe new >before
	[ $# -gt 1 ] || set -- "$1" "${command[@]}"
	exits 2 "${@:2}"
	said "$1"
	describe new | diff before -
}

# Either the stage keeps a broker out and a repeat works, or the restore has not begun, or it is complete.
recovers() {
	if [[ -d new/data/lock || ! -d new/data/t-0 ]]; then
		[[ -d new/data/lock || ! -d new/data || -z $(ls -A new/data) ]]
		repeats
	else
		is_restored -x restore.done
		exits 0 verify new/data
	fi
}

# The second argument prepares each run, so that the killed restore may itself be a repeat. One of these calls follows
# each open that creates a file.
a_restore_is_repeated_after_a_kill_at_any_call() {
	local call when kills=0
	prepare "$1"
	for call in mkdirat write pwrite64 fchmod utimensat renameat renameat2 unlinkat fsync; do
		for ((when = 1; ; when++, kills++)); do
			echo "$call $when" >place.err
			rm -r new
			mkdir new
			eval "$2"
			{ ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 strace -o trace -e "trace=?$call" \
			    -e "inject=?$call:signal=KILL:when=$when" logbroker "${command[@]}" || :; } >first.err 2>&1
			grep -q 'killed by' trace || break
			recovers
		done
	done
	[ $kills -gt 30 ]
	echo "$1: $kills kills"
}

a_restore_is_repeated_after_it_failed_or_died() {
	prepare "$1"
	has_status 1 at 'rename u-0' false
	kill_at 'unlink 0*.log'
	kill_at 'rename restore.done'
	repeats
}

a_broker_starts_beside_a_retired_stage() {
	prepare single
	kill_at 'unlink restore.inventory'
	rm -r data
	mv new/data data
	start_broker
	logbroker consume t | cmp - <(seq -f %092g 5)
	stop_broker
}

a_restore_that_takes_over_kept_records_is_repeated() {
	local call
	prepare dest
	for call in 'unlink backup.list' 'write position' 'rename u-0'; do
		rm -rf new/*
		exits 2 restore --checkpoint typo dest new/data
		kill_at "$call"
		repeats
	done
}

a_failure_among_the_positions_is_repeated() {
	prepare dest
	has_status 1 at 'write position' false
	repeats
}

foreign_files_survive_and_are_named() {
	local name names=(data/mine data/t-0/mine data/u-0)
	prepare "$1"
	[ "$1" = single ] || names+=(positions/mine "positions$PWD/job/mine")
	kill_at 'rename u-0'
	for name in "${names[@]}"; do
		touch "new/$name"
		refuses "new/${name%%/*} is not empty: it has '${name#*/}'"
		rm "new/$name"
	done
	repeats
}

another_directory_for_positions_loses_nothing() {
	prepare dest
	kill_at 'rename u-0'
	cp -a new/positions new/copy
	refuses 'new/copy is not empty' restore --positions new/copy dest new/data
	mv new/positions new/moved
	mv new/copy new/positions
	refuses 'new/positions is not empty'
	rm -r new/positions
	mv new/moved new/positions
	exits 0 restore --positions "$PWD/new/positions/" dest new/data
	is_restored
}

a_users_directory_named_lock_is_kept() {
	prepare single
	mkdir -p new/data/lock/t-0
	refuses "new/data is not empty: it has 'lock'"
	rmdir new/data/lock/t-0
	mkdir new/data/t-0
	refuses "new/data is not empty: it has 't-0'"
}

a_running_restore_is_refused_and_finishes() {
	local call
	prepare "$1"
	for call in 'write 0*.log' 'rename u-0'; do
		rm -rf new/*
		at "$call" "logbroker ${command[*]} 2>command.err; echo \$? >status"
		[ "$(<status)" -eq 9 ]
		said 'another restore into new/data is still running'
		is_restored
	done
}

a_stage_is_refused_without_locks() {
	prepare single
	kill_at 'rename u-0'
	ASAN_OPTIONS=${ASAN_OPTIONS:-}:detect_leaks=0 has_status 2 strace -o trace -P "$PWD/new/data" \
	    -e inject=flock:error=ENOLCK logbroker "${command[@]}" 2>command.err
	said 'unless that is still running'
}

read_only_positions_are_replaced() {
	prepare dest
	kill_at 'rename u-0'
	chmod 500 "new/positions$PWD/job"
	obey_modes
	at 0 :
	is_restored
}

# So a power cut leaves a state that a repeat accepts.
the_inventory_is_flushed_before_its_paths_appear_and_after_they_vanish() {
	local steps='^(fsync (restore.inventory|data|positions)|(write|unlink) position|(rename|unlink) (t-0|restore.done))$'
	prepare dest
	kill_at 'rename u-0'
	rm calls
	at 0 :
	grep -E "$steps" calls | diff - <(printf '%s\n' 'unlink t-0' 'fsync data' 'unlink position' 'fsync positions' \
	    'fsync restore.inventory' 'fsync restore.inventory' 'write position' 'fsync restore.inventory' 'rename t-0' \
	    'fsync data' 'rename restore.done' 'fsync data' 'unlink restore.done' 'fsync data')
}

has_strace() {
	strace -o /dev/null true
}

for kind in single dest; do
	check a_restore_is_repeated_after_it_failed_or_died $kind
	check foreign_files_survive_and_are_named $kind
	check a_running_restore_is_refused_and_finishes $kind
done
check a_broker_starts_beside_a_retired_stage
check a_restore_that_takes_over_kept_records_is_repeated
check a_failure_among_the_positions_is_repeated
check another_directory_for_positions_loses_nothing
check a_users_directory_named_lock_is_kept
check the_inventory_is_flushed_before_its_paths_appear_and_after_they_vanish
check_if can_obey_modes 'modes do not apply' read_only_positions_are_replaced
check_if has_strace 'strace cannot run' a_stage_is_refused_without_locks
if has_strace &>/dev/null; then
	check a_restore_is_repeated_after_a_kill_at_any_call single :
	check a_restore_is_repeated_after_a_kill_at_any_call dest "kill_at 'rename u-0'"
else
	skip 'strace cannot run' a_restore_is_repeated_after_a_kill_at_any_call
fi
finish
