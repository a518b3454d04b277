#!/bin/bash
# The consumers' directories in a continuous backup: --checkpoint and --positions.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

list_attributes() {
	find "$1" -printf '%P %y %m %u:%g\n' | sort
}

# comes_back DIRECTORY...: with its names, bytes, modes and owners.
comes_back() {
	local name
	restore 0 --positions positions
	for name; do
		diff -r "$name" "positions$PWD/$name"
		diff <(list_attributes "$name") <(list_attributes "positions$PWD/$name")
	done
}

a_restored_consumer_continues_at_its_position() {
	mkdir job
	start_broker
	start_writer --checkpoint "$PWD/job"
	put 1 25
	exits 0 consume --checkpoint job/position -n 12 t
	stop_writer
	rm -r job
	restore 0
	[ ! -e job ]
	restore 0 --positions positions
	serve_restored
	logbroker consume --allow-pipe --checkpoint "positions$PWD/job/position" t | cmp - <(seq -f %092g 13 25)
}

directories_keep_their_names_and_modes() {
	mkdir -p job/deep/er job/empty 'job two'
	echo 1 | tee job/deep/er/position job/.hidden $'job two/a b\n\xff' >job/secret
	touch job/lock
	chmod 600 job/secret
	chmod 666 job/lock
	chmod 770 job job/deep
	start_broker
	back_up --checkpoint "$PWD/job/" --checkpoint 'job two'
	umask 077
	comes_back job 'job two'
}

each_kind_of_change_reaches_the_next_point() {
	local first
	mkdir -p job/directory
	echo 10 | tee job/{rewritten,shortened,removed,mode,file} >job/directory/file
	cp -a job original
	start_broker
	start_writer --checkpoint job
	first=$(last_piece)
	touch -r job/rewritten stamp
	echo 11 1<>job/rewritten
	touch -r stamp job/rewritten
	echo 1 >job/shortened
	chmod 600 job/mode
	await_rounds
	stop_writer
	rm -r job/{removed,directory,file}
	mkdir job/file
	touch job/directory job/file/new
	back_up --checkpoint job
	comes_back job
	restore 0 --positions positions --at "${first##*/}"
	diff -r original "positions$PWD/job"
}

# The first read gets 29, as if it had met the change from 19 to 20.
mixed_read=(strace -D -o "$scratch/trace" -e inject=pread64:poke_exit=@arg2=3239:when=1 -P)

a_position_is_read_until_two_reads_agree() {
	mkdir job
	echo 20 >job/position
	launcher=("${mixed_read[@]}" "$PWD/job/position")
	start_broker
	start_writer --every 1h --checkpoint job
	kill_writer
	grep -q INJECTED "$scratch/trace"
	comes_back job
}

can_change_reads() {
	"${mixed_read[@]}" /dev/null grep '^TracerPid:.[1-9]' /proc/self/status
}

only_the_named_link_is_followed() {
	mkdir real outside
	touch real/position outside/secret
	ln -s ../outside real/directory
	ln -s ../outside/secret real/file
	mkfifo real/pipe
	ln -s real job
	start_broker
	back_up --checkpoint "$PWD/job"
	restore 0 --positions positions
	[ "$(find positions ! -type d)" = "positions$PWD/job/position" ]
}

# restore_with_accounts LINE: the restore sees only root and this line in /etc/passwd.
restore_with_accounts() {
	printf 'root:x:0:0:::\n%s\n' "$1" >passwd
	rm -r restored positions
	unshare -m sh -c 'mount --bind passwd /etc/passwd && logbroker restore --positions positions dest restored' \
	    >out 2>command.err
}

owners_are_kept_by_name() {
	mkdir job
	touch job/position
	chown -R daemon:bin job
	start_broker
	back_up --checkpoint job
	comes_back job
	restore_with_accounts daemon:x:4711:1:::
	[ "$(stat -c %u:%G "positions$PWD"/job{,/position} | uniq)" = 4711:bin ]
	restore_with_accounts other:x:1:1:::
	said daemon
	[ "$(stat -c %u "positions$PWD/job/position")" -eq 0 ]
}

# is_late_between BREAK MEND PATTERN: between the two commands, the records still go, and the last good position stays.
is_late_between() {
	mkdir -p job
	echo 1 >job/position
	start_broker
	back_up --checkpoint job
	$1
	launch_writer --checkpoint job
	logs "$3"
	send 1 5
	is_late
	logged_once "$3"
	restore 7 --positions positions
	said "$PWD/job"
	holds 1 5
	[ "$(<"positions$PWD/job/position")" = 1 ]
	$2
	catches_up
	stop_writer
	comes_back job
}

a_missing_directory_makes_the_backup_late() {
	is_late_between 'mv job away' 'mv away job' 'job.*No such file'
}

an_unreadable_position_makes_the_backup_late() {
	obey_modes
	is_late_between 'chmod 0 job/position' 'chmod 600 job/position' 'job.*Permission denied'
}

more_than_8_mib_of_positions_make_the_backup_late() {
	is_late_between 'truncate -s 8M job/large' 'truncate -s 8000K job/large' '8 MiB'
}

more_than_20000_position_files_make_the_backup_late() {
	mkdir job
	seq -f job/%05g 20001 | xargs touch
	start_broker
	launch_writer --every 1h --checkpoint job
	logs 'late: .*20,?000'
	rm job/0000?
	stop_writer
	restore 0 --positions positions
	diff <(ls job) <(ls "positions$PWD/job")
}

is_unsanitized() {
	! grep -q __asan_init "$build/logbroker"
}

can_change_accounts() {
	install -o daemon -g bin /dev/null "$scratch/owned" && unshare -m true
}

check a_restored_consumer_continues_at_its_position
check directories_keep_their_names_and_modes
check each_kind_of_change_reaches_the_next_point
check_if can_change_reads 'strace cannot change a read' a_position_is_read_until_two_reads_agree
check only_the_named_link_is_followed
check_if can_change_accounts 'needs root' owners_are_kept_by_name
check a_missing_directory_makes_the_backup_late
check_if can_obey_modes 'cannot drop the rights of root' an_unreadable_position_makes_the_backup_late
check more_than_8_mib_of_positions_make_the_backup_late
check_if is_unsanitized 'too slow with the sanitizers' more_than_20000_position_files_make_the_backup_late
finish
