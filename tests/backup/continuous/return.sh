#!/bin/bash
# The way back after a loss: restore --guard and restore --checkpoint.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

# guard STATUS [ROOT [DATA_DIR]]: it must change nothing.
guard() {
	describe root >before
	exits "$1" restore --guard "${2:-root}" "${3:-new}"
	describe root | diff before -
}

the_guard_passes_a_first_start_and_creates_nothing() {
	mkdir -p root/{lost+found,photos/2026} empty
	touch root/notes
	guard 0
	[ ! -e new ]
	guard 0 root empty
	[[ ! -s out && ! -s command.err ]]
}

the_guard_passes_a_log_without_asking_the_destination() {
	mkdir root
	start_broker
	dest=root/first back_up
	guard 0 root data
	has_status 0 env PATH="$build" logbroker restore --guard rclone:away:path data
	rm data/*/*.log
	guard 8 root data
}

the_guard_names_the_backup_with_the_newest_point() {
	local name
	mkdir root
	start_broker
	put 1 5
	for name in late b c a unfinished; do
		rm -rf state
		dest=root/$name back_up
	done
	for name in root/late/*/*/*; do mv "$name" "${name%.*}.late"; done
	for name in root/unfinished/*/*/*; do mv "$name" "${name%.*}.part"; done
	rm -r state
	dest=root/broken
	back_up
	back_up
	rm root/broken/*/*/000000001-*
	exits 0 backup root/nightly
	guard 8
	[ "$(cut -d ' ' -f 1 out | xargs)" = 'a c b late broken unfinished nightly' ]
	grep -qx "a  $(time_of "$(printf '%s\n' root/a/*/*/* | tail -n 1)")" out
	grep -qx 'unfinished  unfinished' out
	said "restore 'a'"
	guard 8 root/b
	said "restore 'root/b'"
	guard 8 root/unfinished
	said 'no backup there has a usable point'
}

# The writer of "second" can never read its consumer, so all its points are late.
the_guard_and_the_restore_prefer_a_newer_point_that_is_late() {
	mkdir root
	start_broker
	put 1 5
	dest=root/first back_up
	rm -r state
	put 6 10
	dest=root/second launch_writer --checkpoint missing
	logs 'late: '
	stop_writer 7
	guard 8
	said "restore 'second', .* $(time_of "$(printf '%s\n' root/second/*/*/* | tail -n 1)")"
	dest=root/first restore 8
}

the_guard_fails_if_it_cannot_tell() {
	mkdir -p root bin
	guard 2 missing
	said 'missing does not exist'
	touch new
	guard 1
	printf '#!/bin/sh\ncase $* in *lsf*) echo timeout >&2; exit 1 ;; esac\n' >bin/rclone
	chmod +x bin/rclone
	PATH=$PWD/bin:$PATH guard 4 rclone:remote:path absent
	said 'do not start the broker'
}

the_guard_takes_only_a_partition_for_a_log() {
	mkdir -p root new/{t-0.old,u-0}
	touch new/t-0.old/00000000000000000000.log new/t-0
	start_broker
	dest=root/first back_up
	guard 8
}

the_guard_follows_a_link_and_fails_if_its_disk_is_away() {
	mkdir root
	ln -s ../dest root/first
	guard 4
	said 'cannot list root/first'
	start_broker
	back_up
	guard 8
	said "restore 'first'"
}

the_guard_fails_if_it_cannot_list_one_destination() {
	mkdir -p root bin
	cat >bin/rclone <<-'EOF'
		#!/bin/sh
		case $* in
		*--dirs-only*) printf '%s/\n' first second ;;
		*lsf*first) echo timeout >&2; exit 1 ;;
		esac
	EOF
	chmod +x bin/rclone
	PATH=$PWD/bin:$PATH guard 4 rclone:remote:
	said 'cannot list remote:first'
}

# The backup has the position 5. The surviving one is 10.
back_up_a_consumer() {
	mkdir -p var/job/more other
	echo saved >var/job/more/note
	start_broker
	put 1 5
	exits 0 consume --checkpoint var/job/position t
	chmod 750 var/job
	back_up --checkpoint var/job --checkpoint other
	cp -a var/job saved
	put 6 10
	exits 0 consume --checkpoint var/job/position t
}

checkpoint_puts_the_saved_files_back_and_keeps_the_others_aside() {
	back_up_a_consumer
	cp -a var/job survivor
	touch other/untouched
	restores 1 5 --checkpoint var/job/
	diff -r -x '.before-restore.*' saved var/job
	diff -r survivor var/job/.before-restore.1
	[ "$(ls -A other)" = untouched ]
	restores 1 5 --checkpoint "$PWD/var/job"
	diff -r saved var/job/.before-restore.2
	serve_restored
	put 106 107
	logbroker consume --allow-pipe --checkpoint var/job/position t | cmp - <(seq -f %092g 106 107)
	rm -r state
	dest=second
	back_up --checkpoint var/job
	restore 0 --positions positions
	diff -r -x '.before-restore.*' var/job "positions$PWD/var/job"
	has_status 1 compgen -G "positions$PWD/var/job/.before*"
}

# After the backup, each job begins anew: one loses its note, and the other gets one.
checkpoint_restores_each_note_of_since_with_its_position() {
	mkdir job
	start_broker
	put 1 5
	exits 0 consume --checkpoint job/dated --since @0 t
	exits 0 consume --checkpoint job/plain t
	back_up --checkpoint job
	rm job/dated job/plain
	exits 0 consume --checkpoint job/dated t
	exits 0 consume --checkpoint job/plain --since @1 t
	[ "$(echo job/*.since)" = job/plain.since ]
	restores 1 5 --checkpoint job
	[ "$(grep -H . job/*.since)" = job/dated.since:@0.000 ]
}

checkpoint_creates_a_lost_directory() {
	back_up_a_consumer
	rm -r var other
	restores 1 5 --checkpoint var/job --checkpoint other
	diff -r saved var/job
	[[ $(stat -c %a var/job) == 750 && -d other ]]
}

checkpoint_names_the_consumers_that_it_leaves_out() {
	local piece
	back_up_a_consumer
	rm -r var other
	restores 1 5 --checkpoint other
	[ "$(grep -o 'also has [^,]*' command.err)" = "also has $PWD/var/job" ]
	piece=$(grep -oP -- '--at \K[^,]+' command.err)
	exits 0 restore --at "$piece" --checkpoint var/job dest spare
	diff -r saved var/job
	restores 1 5 --checkpoint var/job/more --checkpoint other
	said "also has $PWD/var/job/position,"
	restores 1 5 --checkpoint var/job --checkpoint other
	has_status 1 said 'also has'
	restores 1 5 --checkpoint other --positions positions
	has_status 1 said 'also has'
}

# changes_nothing STATUS PATTERN OPTION...
changes_nothing() {
	describe var >before
	restore "$1" "${@:3}"
	said "$2"
	describe var | diff before -
	[[ ! -e restored || $(ls -A restored) == @(|lock) ]]
}

# The argument is a follower's position, or "" for a checkpoint.
a_linked_position_is_late_until_its_directory_is_named() {
	mkdir -p var/job shared
	ln -s ../../shared/position var/job/position
	start_broker
	put 1 5
	exits 0 consume --checkpoint var/job/position t
	[ -z "$1" ] || echo "$1" >shared/position
	launch_writer --every 1h --checkpoint var/job
	logs "late: .*var/job/position .*add --checkpoint $(realpath shared)\$"
	stop_writer 7
	back_up --checkpoint var/job --checkpoint shared
}

checkpoint_keeps_a_link_unless_a_saved_file_has_its_name() {
	mkdir -p var/job shared
	ln -s ../../shared/position var/job/position
	ln -s "$PWD/broker.ini" var/job/settings
	echo saved >var/job/note
	start_broker
	put 1 5
	exits 0 consume --checkpoint var/job/position t
	back_up --checkpoint var/job --checkpoint shared
	ln -sf nowhere var/job/note
	put 6 10
	exits 0 consume --checkpoint var/job/position t
	restores 1 5 --checkpoint var/job --checkpoint shared
	[ "$(ls -A var/job/.before-restore.1)" = note ]
	grep -qx saved var/job/note
	grep -qx 'partition 0 5' var/job/position
}

# The pieces are emptied, so the records can only come from the first attempt.
a_corrected_checkpoint_fetches_no_record_again() {
	back_up_a_consumer
	ln -s nowhere var/job/link
	back_up --checkpoint var/job
	back_up --checkpoint var/job
	[ "$1" = whole ] || truncate -s -1 "$(last_piece)"
	exits "$2" restore --positions wanted.positions dest wanted
	mv out wanted.out
	restore 2 --checkpoint var/jo
	pieces | xargs truncate -s 0
	exits 2 restore --checkpoint var/jobs dest restored
	rm -r var
	exits "$2" restore --checkpoint var/job --positions positions dest restored
	said 'the writer noted: .*symbolic link'
	diff wanted.out out
	diff -r wanted restored
	diff -r wanted.positions positions
	diff -r "positions$PWD/var/job" var/job
}

# The argument damages the stage.
damaged_records_of_a_refused_restore_are_fetched_again() {
	back_up_a_consumer
	restore 2 --checkpoint var/jo
	(cd restored/lock && eval "$1")
	exits 1 restore dest restored
	said 'run this command again'
	exits 0 restore dest restored
	holds 1 5
}

the_records_of_a_refused_restore_stay_late() {
	start_broker
	put 1 5
	launch_writer --checkpoint missing
	eventually compgen -G 'dest/*/*/*.late' >/dev/null
	kill_writer
	restore 2 --checkpoint missing
	exits 7 restore dest restored
	said 'late: .*missing'
}

the_records_of_a_refused_restore_serve_no_other_point() {
	back_up_a_consumer
	restore 2 --checkpoint var/jo
	back_up
	exits 0 restore dest restored
	holds 1 10
}

checkpoint_refuses_a_running_consumer() {
	back_up_a_consumer
	cp var/job/position before_follow
	logbroker follow --checkpoint var/job/position t >followed &
	put 11 11
	await has_status 1 cmp -s before_follow var/job/position
	changes_nothing 9 'a consumer is running' --checkpoint other --checkpoint var/job
	kill $!
	wait $!
	exec 8>var/job/more/position.lock
	flock 8
	changes_nothing 9 'a consumer is running' --checkpoint var/job
}

checkpoint_refuses_a_directory_that_the_backup_lacks() {
	back_up_a_consumer
	changes_nothing 2 'no copy of that directory' --checkpoint var/job --checkpoint var/jo
	changes_nothing 2 'no copy of that directory' --checkpoint var
	changes_nothing 2 overlaps --checkpoint .
	rm -r dest state
	put_noise 1100000
	put_noise 1100000
	back_up --checkpoint var/job
	rm dest/*/*/*.point
	changes_nothing 2 'no copy of that directory' --checkpoint var/job
}

# The broker's socket stands for that of a reader. A killed reader leaves its socket behind.
checkpoint_refuses_a_reader_in_node_js_only_while_it_runs() {
	back_up_a_consumer
	mkdir var/job/position.locks
	ln control.sock var/job/position.locks/reader
	changes_nothing 9 'a consumer is running' --checkpoint var/job
	stop_broker
	restores 1 5 --checkpoint var/job
}

checkpoint_refuses_a_socket_that_it_cannot_ask() {
	back_up_a_consumer
	mkdir var/job/position.locks
	ln control.sock var/job/position.locks/reader
	chmod 0 control.sock
	obey_modes
	has_status 2 "${launcher[@]}" logbroker restore --checkpoint var/job dest restored 2>command.err
	said 'cannot check the directory'
}

can_give_away_a_link() {
	ln -s . "$scratch/link" && chown -h 12345 "$scratch/link"
}

checkpoint_as_root_refuses_a_link_of_another_user() {
	back_up_a_consumer
	mv var real
	ln -s real var
	chown -h 12345 var
	changes_nothing 2 'no link of another user' --checkpoint var/job
	[ ! -e real/job/.before-restore.1 ]
	chown -h 0 var
	restores 1 5 --checkpoint var/job
}

the_records_of_a_refused_restore_get_the_new_owner_of_the_directory() {
	back_up_a_consumer
	restore 2 --checkpoint var/jo
	chown 12345 restored
	exits 0 restore dest restored
	[ -z "$(find restored ! -uid 12345)" ]
}

checkpoint_leaves_out_a_neighbour_with_a_longer_name() {
	mkdir -p var/job var/job2
	touch var/job/mine var/job2/theirs
	start_broker
	put 1 5
	back_up --checkpoint var
	rm -r var
	restores 1 5 --checkpoint var/job
	[ "$(find var -mindepth 1)" = $'var/job\nvar/job/mine' ]
	said "also has $PWD/var/job2,"
}

checkpoint_refuses_a_saved_file_and_a_place_in_the_data_directory() {
	back_up_a_consumer
	rm var/job/position
	changes_nothing 2 'no copy of that directory' --checkpoint var/job/position
	mkdir -p restored
	exits 2 restore --checkpoint restored/job dest restored
	said overlaps
}

checkpoint_passes_over_an_archive_of_the_earlier_files() {
	mkdir -p var/job
	echo archive >var/job/.before-restore.1.tar
	back_up_a_consumer
	restores 1 5 --checkpoint var/job
	diff -r -x .before-restore.1 saved var/job
}

the_guard_takes_no_option_of_a_restore() {
	local option
	mkdir root
	for option in --list --at=now --positions=p --checkpoint=c; do
		exits 2 restore --guard "$option" root new
	done
	exits 2 restore --guard root
	exits 2 restore --checkpoint c -o prometheus root new
	said prometheus
	exits 2 restore --list --checkpoint c root
}

check the_guard_passes_a_first_start_and_creates_nothing
check the_guard_passes_a_log_without_asking_the_destination
check the_guard_names_the_backup_with_the_newest_point
check the_guard_and_the_restore_prefer_a_newer_point_that_is_late
check the_guard_fails_if_it_cannot_tell
check the_guard_takes_only_a_partition_for_a_log
check the_guard_follows_a_link_and_fails_if_its_disk_is_away
check the_guard_fails_if_it_cannot_list_one_destination
check the_guard_takes_no_option_of_a_restore
check checkpoint_puts_the_saved_files_back_and_keeps_the_others_aside
check checkpoint_restores_each_note_of_since_with_its_position
check checkpoint_creates_a_lost_directory
check checkpoint_keeps_a_link_unless_a_saved_file_has_its_name
for position in '' 0:5 00000000000000000050002AAFZ; do
	check a_linked_position_is_late_until_its_directory_is_named "$position"
done
check checkpoint_names_the_consumers_that_it_leaves_out
check checkpoint_refuses_a_running_consumer
check checkpoint_refuses_a_directory_that_the_backup_lacks
check a_corrected_checkpoint_fetches_no_record_again whole 0
check a_corrected_checkpoint_fetches_no_record_again torn 7
for damage in 'flip t-0/*.log 50' 'truncate -s 100 t-0/*.log' 'rm t-0/manifest' 'flip backup.list 30' 'flip ./*.point 30'; do
	check damaged_records_of_a_refused_restore_are_fetched_again "$damage"
done
check the_records_of_a_refused_restore_stay_late
check the_records_of_a_refused_restore_serve_no_other_point
check checkpoint_refuses_a_reader_in_node_js_only_while_it_runs
check_if can_obey_modes 'file modes do not apply' checkpoint_refuses_a_socket_that_it_cannot_ask
check_if can_give_away_a_link 'needs root' checkpoint_as_root_refuses_a_link_of_another_user \
    the_records_of_a_refused_restore_get_the_new_owner_of_the_directory
check checkpoint_leaves_out_a_neighbour_with_a_longer_name
check checkpoint_refuses_a_saved_file_and_a_place_in_the_data_directory
check checkpoint_passes_over_an_archive_of_the_earlier_files
finish
