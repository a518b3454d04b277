#!/bin/bash
# Two writers reach the directory of one partition: through a link, a mount, or a disk that ignores case.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../../kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "$(dirname "$0")/../../kit/skip.sh"

# Preloads the library only into our programs, because others cannot load a library that was built with a sanitizer.
preload() {
	local bin program
	bin=$(mktemp -d -p "$scratch")
	for program in logsupervisor logbroker; do
		printf '#!/bin/bash\nLD_PRELOAD=%q exec %q "$@"\n' "$build/tests/faults/$1.so" "$build/$program" >"$bin/$program"
		chmod +x "$bin/$program"
	done
	export PATH=$bin:$PATH ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0
}

# exits_with STATUS COMMAND...
exits_with() {
	has_status "$@" >command.err 2>&1
}

# put TOPIC RECORD
put() {
	logbroker produce -a forced "$1" <<<"$2"
}

# only_one_is_open WINNER LOSER
only_one_is_open() {
	exits_with 3 logbroker status --check
	grep -q "partition $2-0: stays closed" broker.err
	exits_with 3 put "$2" lost
	put "$1" "$1"
}

# the_spelling_of_the_directory_wins WINNER LOSER
the_spelling_of_the_directory_wins() {
	mkdir nocase && cd nocase
	preload nocase
	topics="$1 = 1" start_broker
	put "$1" old
	stop_broker
	topics=$'Orders = 1\norders = 1' start_broker
	only_one_is_open "$@"
	grep -q "$2-0: has the same directory as partition $1-0; the disk ignores case" broker.err
	exits_with 7 logbroker backup backup
	has_status 7 logbroker restore backup restored >/dev/null 2>&1
	[ "$(logbroker dump --framing lines "restored/$1-0")" = $'old\n'"$1" ]
	stop_broker
	topics="$2 = 1" start_broker
	[ "$(logbroker consume "$2")" = $'old\n'"$1" ]
	stop_broker
}

new_twins_get_one_directory() {
	mkdir nocase && cd nocase
	preload nocase
	topics=$'Orders = 1\norders = 1' start_broker
	only_one_is_open Orders orders
	stop_broker
}

twins_do_not_overwrite_each_other_in_a_backup() {
	preload nocase
	topics=$'Orders = 1\norders = 1' start_broker
	put Orders upper
	put orders lower
	for _ in 1 2; do
		exits_with 7 logbroker backup nocase
		grep -q 'orders-0: this disk ignores case' command.err
	done
	exits_with 7 logbroker restore nocase restored
	[ "$(logbroker dump --framing lines restored/Orders-0)" = upper ]
	exits_with 0 logbroker backup backup
	exits_with 2 logbroker restore backup nocase.restored
	stop_broker
}

# a_directory_wins_over_its_link [PRELOAD]
a_directory_wins_over_its_link() {
	[ $# -eq 0 ] || preload "$1"
	mkdir data
	ln -s b-0 data/a-0
	topics=$'a = 1\nb = 1' start_broker
	only_one_is_open b a
	stop_broker
}

the_first_of_two_links_wins() {
	mkdir data disk
	ln -s ../disk data/b-0
	ln -s ../disk data/a-0
	topics=$'a = 1\nb = 1' start_broker
	only_one_is_open a b
	stop_broker
}

a_directory_that_appears_later_gets_one_writer() {
	mkdir data
	ln -s ../disk data/a-0
	ln -s ../disk data/b-0
	topics=$'a = 1\nb = 1' start_broker
	mkdir disk
	: >broker.err
	logbroker restart-worker --all >/dev/null
	only_one_is_open a b
	exits_with 1 flock -n disk true
	stop_broker
}

a_new_worker_opens_a_directory_that_is_free_again() {
	mkdir -p data/t-0
	exec 3<data/t-0
	flock 3
	topics='t = 1' start_broker
	exits_with 3 put t lost
	exec 3<&-
	logbroker restart-worker --all >/dev/null
	put t stored
	exits_with 1 flock -n data/t-0 true
	stop_broker
}

a_directory_wins_over_its_mount() {
	mkdir -p data/a-0 data/b-0
	printf '#!/bin/sh\nexec unshare -m sh -c "mount --bind data/b-0 data/a-0 && exec logsupervisor $*"\n' >mounting
	chmod +x mounting
	topics=$'a = 1\nb = 1' supervisor=./mounting start_broker
	only_one_is_open b a
	stop_broker
}

second_broker_stays_out() (
	trap 'jobs -p | xargs -r kill -KILL' EXIT
	cd copy
	address='' start_broker
	grep -q 'partition t-0: another broker' broker.err
	logbroker restart-worker --all >/dev/null
	exits_with 3 put t/0 lost
	put t/1 own
	stop_broker
)

# the_running_broker_keeps_its_partition COMMAND...: the command makes copy/data/t-0 a link to the directory of data/t-0.
the_running_broker_keeps_its_partition() {
	local topics='t = 2'
	mkdir -p data copy/data
	"$@"
	start_broker
	put t/0 1
	logbroker restart-worker --all >/dev/null
	put t/0 2
	second_broker_stays_out
	# No worker runs while the supervisor is stopped.
	kill -STOP "$broker"
	pgrep -P "$broker" | xargs kill -KILL
	second_broker_stays_out
	kill -CONT "$broker"
	put t/0 3
	[ "$(logbroker consume t/0)" = "$(seq 3)" ]
	exits_with 9 logbroker repair copy/data/t-0
	exits_with 9 logbroker repair --apply copy/data/t-0
	kill_broker
	exits_with 0 logbroker repair --apply copy/data/t-0
}

link_both() {
	mkdir disk
	ln -s "$PWD/disk" data/t-0
	cp -a data copy
}

link_to_the_original() {
	ln -s "$PWD/data/t-0" copy/data
}

a_backup_spares_a_partition_in_its_destination() {
	local topics='t = 1'
	start_broker
	put t 1
	exits_with 0 logbroker backup backup
	stop_broker
	rm -r backup/t-0
	mv data/t-0 backup
	ln -s ../backup/t-0 data
	start_broker
	put t 2
	exits_with 7 logbroker backup backup
	grep -q 'a broker uses this directory' command.err
	exits_with 2 logbroker restore backup data/t-0
	stop_broker
	[ "$(logbroker dump --framing lines data/t-0)" = "$(seq 2)" ]
}

too_few_descriptors_for_the_locks_do_not_stop_the_start() {
	ulimit -n 128
	topics='t = 80' LOGBROKER_TEST_WORKERS=8 start_broker
	locked=$(find "/proc/$broker/fd" -lname '*/data/t-*' | wc -l)
	grep -qw "$((80 - locked)) partitions are not locked against a second broker" broker.err
	put t/79 last
	exits_with 0 logbroker status --check
	stop_broker
}

check the_spelling_of_the_directory_wins Orders orders
check the_spelling_of_the_directory_wins orders Orders
check new_twins_get_one_directory
check twins_do_not_overwrite_each_other_in_a_backup
check a_directory_wins_over_its_link
check a_directory_wins_over_its_link nfs_preload # cannot lock a directory
check the_first_of_two_links_wins
check a_directory_that_appears_later_gets_one_writer
check a_new_worker_opens_a_directory_that_is_free_again
if unshare -m true 2>/dev/null; then
	check a_directory_wins_over_its_mount
else
	skip "cannot mount" a_directory_wins_over_its_mount
fi
check the_running_broker_keeps_its_partition link_both
check the_running_broker_keeps_its_partition link_to_the_original
check a_backup_spares_a_partition_in_its_destination
check too_few_descriptors_for_the_locks_do_not_stop_the_start
finish
