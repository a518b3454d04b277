#!/bin/bash
# A restore refuses a backup that a newer one has replaced.
#
# shellcheck disable=SC2317,SC2119 # check and await call the functions; options are optional
set -u
# shellcheck source=tests/backup/continuous/kit.sh
. "$(dirname "$0")/kit.sh"

dest=root/first

# back_up_to NAME [OPTION...]: begins a new destination.
back_up_to() {
	mkdir -p root
	rm -rf state
	dest=root/$1 back_up "${@:2}"
}

# refuses_for NAME
refuses_for() {
	restore 8
	said "restore $1 instead, or add --at now"
	[ -z "$(ls -A restored)" ]
}

a_restore_names_the_newest_backup_that_continued_from_it() {
	start_broker
	put 1 10
	back_up_to first
	restores 1 10
	serve_restored
	put 11 50
	back_up_to second
	put 51 100
	back_up_to third
	refuses_for root/third
	dest=root/second// refuses_for root/third
	restores 1 10 --at now
	dest=root/third restores 1 100
	cd root
	dest=first refuses_for third
	cd first
	exits 8 restore . ../../other
}

the_backups_of_other_brokers_do_not_count() {
	start_broker
	put 1 10
	back_up_to first
	stop_broker
	rm -r data
	start_broker
	put 1 100
	back_up_to other
	restores 1 10
}

links_files_and_unfinished_copies_do_not_count() {
	local piece
	start_broker
	put 1 10
	back_up_to first
	back_up_to unfinished
	for piece in root/unfinished/*/*/*; do mv "$piece" "${piece%.*}.part"; done
	ln -s first root/alias
	ln -s nowhere root/dangling
	touch root/notes
	restores 1 10
}

# The topic u fills the first piece of one backup, and the other backup lacks it.
a_large_topic_hides_no_common_log() {
	local first=() second=()
	topics=$'u = 1\nv = 1'
	broker_keys=''
	if [ "$1" = first ]; then second=(--exclude u); else first=(--exclude u); fi
	start_broker
	put_noise 1100000
	put_noise 1100000
	put 1 10 v
	back_up_to first "${first[@]}"
	back_up_to second "${second[@]}"
	refuses_for root/second
}

check a_restore_names_the_newest_backup_that_continued_from_it
check the_backups_of_other_brokers_do_not_count
check links_files_and_unfinished_copies_do_not_count
check a_large_topic_hides_no_common_log first
check a_large_topic_hides_no_common_log second
finish
