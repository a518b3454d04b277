#!/bin/bash
# Runs "Drop a damaged record" of logbroker-operations(7) as printed, with the numbers that verify reports.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
manual=$(realpath "$(dirname "$0")/../../man/logbroker-operations.7")
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"

systemctl() {
	touch "$top/$1"
}

# print_recipe NUMBERS: prints the manual's commands with these numbers in place of the example's.
print_recipe() {
	sed -n '/^\.Ss Drop a damaged record/,/^\.Ed/p' "$manual" | sed -e '1,/^\.Bd/d; $d; s/^# //; s/\\e$/\\/' \
	    -e "s|/var/lib/logbroker|$PWD/data|; s|/var/tmp|$PWD|; s/logbroker:/$(id -u)/; s/^file=.*/$1/"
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
	print_recipe "$(read_numbers)" >recipe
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

for offset in 0 10 13 19 30 32 34; do
	check other_records_keep_their_offsets $offset 50
done
check other_records_keep_their_offsets 13 1 # the record's length field
check other_records_keep_their_offsets 32 1
check other_records_keep_their_offsets 32 50 mapped
finish
