#!/bin/bash
# Runs "Drop a damaged record" and "Undo an accepted loss" of logbroker-operations(7) as printed.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
manual=$(realpath "$(dirname "$0")/../../man/logbroker-operations.7")
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

systemctl() {
	touch "$top/$1"
}

# print_recipe SECTION [NUMBERS]: prints the manual's commands with these numbers in place of the example's.
print_recipe() {
	sed -n "/^\.Ss $1/,/^\.Ed/p" "$manual" | sed -e '1,/^\.Bd/d; $d; s/^# //; s/\\e$/\\/' \
	    -e "s|/var/lib/logbroker|$PWD/data|; s|/var/tmp|$PWD|; s/logbroker:/$(id -u)/; s/^file=.*/${2:-}/"
}

read_numbers() {
	logbroker verify -o jsonl data | grep bad_record | grep -oE '"(file|position|offset|bytes|records)":[^,]*' |
	    tr -d '"' | tr ':\n' '= ' || :
}

# flip_bit OFFSET BYTE: segments hold ten records of 100 bytes.
flip_bit() {
	local file at=$(($1 % 10 * 100 + $2))
	printf -v file data/events-0/%020d.log $(($1 - $1 % 10))
	printf %b "\\0$(printf %o $(($(od -An -tu1 -j$at -N1 "$file") ^ 2)))" | dd of="$file" bs=1 seek=$at conv=notrunc status=none
}

# other_records_keep_their_offsets OFFSET BYTE [WRITE_MODE]: each record contains its offset.
other_records_keep_their_offsets() {
	local top=$PWD topics=$'events = 1\n[log]\nsegment_bytes = 1KiB\nwrite_mode = '${3:-file}
	start_broker
	seq -f %092g 0 34 | logbroker produce -a forced --batch-records 5 --linger 20s events
	stop_broker
	flip_bit "$1" "$2"
	print_recipe 'Drop a damaged record' "$(read_numbers)" >recipe
	grep -q 'records=' recipe || sed -i '/^rest=/d; /^dd /,/rm manifest/d' recipe # verify could not count the records
	(trap - ERR; set +e; eval "$(<recipe)") >recipe.err 2>&1
	[ -e start ]
	[ -d "events-0.$1" ]
	start_broker
	seq -f %092g 35 36 | logbroker produce -a forced events
	logbroker backup backup >backup.err
	stop_broker
	rm -r data
	logbroker restore backup data >restore.err 2>&1
	logbroker verify data >verify.err
	start_broker
	[ "$1" -eq 0 ] || logbroker consume -n "$1" events/0 | cmp - <(seq -f %092g 0 $(($1 - 1)))
	logbroker consume --from $(($1 + 1)) events/0 | cmp - <(seq -f %092g $(($1 + 1)) 36)
	stop_broker
}

name_segment() {
	printf data/events-0/%020d.log "$1"
}

shorten() {
	truncate -s 350 "$1"
}

# accept_loss SPOILER BASE...: of the offsets 0 to 54. The directory good keeps the segments. The log then grows to offset 59.
accept_loss() {
	topics=$'events = 1\n[log]\nsegment_bytes = 1KiB'
	start_broker
	seq -f %092g 0 54 | logbroker produce -a forced --batch-records 5 --linger 20s events
	stop_broker
	mkdir good
	cp -a data good
	for base in "${@:2}"; do
		"$1" "$(name_segment "$base")"
	done
	has_status 6 logbroker repair --apply data >repair.err 2>&1
	start_broker
	seq -f %092g 55 59 | logbroker produce -a forced events
	stop_broker
}

# an_accepted_loss_is_undone STATUS SPOILER BASE [BASE_THAT_STAYS_LOST]: verify gives STATUS; a file before the log is no damage.
an_accepted_loss_is_undone() {
	local top=$PWD verdict=$1
	shift
	accept_loss "$@"
	cp -a "good/$(name_segment "$2")" data/events-0
	has_status "$verdict" logbroker verify data >verify.err
	grep -q "$(name_segment "$2").*Undo an accepted loss" verify.err
	(trap - ERR; set +e; eval "$(print_recipe 'Undo an accepted loss')") >recipe.err 2>&1
	[ -e start ]
	start_broker
	for base in 0 10 20 30 40 50; do
		[ $base = "${3:-}" ] || logbroker consume --from $base -n 10 events/0 | cmp - <(seq -f %092g $base $((base + 9)))
	done
	stop_broker
}

# verify_says_how_to_salvage_a_stray_copy NAME STATUS
verify_says_how_to_salvage_a_stray_copy() {
	accept_loss rm 0
	cp "good/$(name_segment 0)" "$1"
	has_status "$2" logbroker verify data >verify.err
	grep -q "$1.*logbroker dump" verify.err
	mv "$1" .
	logbroker dump --framing lines "${1##*/}" 2>dump.err | cmp - <(seq -f %092g 0 9)
}

check an_accepted_loss_is_undone 0 rm 0
check an_accepted_loss_is_undone 0 rm 0 10
check an_accepted_loss_is_undone 0 rm 0 30
check an_accepted_loss_is_undone 6 shorten 20 40
check an_accepted_loss_is_undone 6 shorten 50
check verify_says_how_to_salvage_a_stray_copy "$(name_segment 0).bak" 0
check verify_says_how_to_salvage_a_stray_copy "$(name_segment 25)" 6
check verify_says_how_to_salvage_a_stray_copy "$(name_segment 99)" 6
for offset in 0 10 13 19 30 32 34; do
	check other_records_keep_their_offsets $offset 50
done
check other_records_keep_their_offsets 13 1 # the record's length field
check other_records_keep_their_offsets 32 1
check other_records_keep_their_offsets 32 50 mapped
finish
