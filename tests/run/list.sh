#!/bin/bash
# Prints a list for ./runtests: the files of its folders, without those in tests/run/exceptions. Start it at the top of the tree.
#
#   tests/run/list.sh valgrind   the programs that run under valgrind
#   tests/run/list.sh covering   the programs that the part coverage runs
#   tests/run/list.sh covered    the sources that it reports
set -u
exceptions=tests/run/exceptions
declare -A sources_of=(
	[valgrind]='tests/unit/test_*.c tests/faults/test_powercut_model.c'
	[covering]='tests/faults/test_*.c tests/unit/test_*.c'
	[covered]='worker/storage/*.c worker/recovery/*.c worker/requests/*.c'
)
# Only these reach some functions of worker/requests.
sources_of[covering]+=$(printf ' %s' tests/blackbox/protocol/test_{access,protocol}.c tests/tool/test_read_dated.c \
    tests/blackbox/storage/{test_journal_life.c,test_retention_broker.c,test_shortage.c,test_trim.c,trim.sh})

fail() {
	echo "error: $*" >&2
	exit 1
}

# leave_out LIST PATTERN: false if the list has no such file.
leave_out() {
	local file rest='' status=1
	for file in ${sources_of[$1]:-}; do
		# shellcheck disable=SC2053 # it is a pattern
		if [[ $file == $2 ]]; then status=0; else rest+=" $file"; fi
	done
	sources_of[$1]=$rest
	return $status
}

[[ $# -eq 1 && -v sources_of[$1] ]] || fail "name one of these lists: ${!sources_of[*]}"
while read -r list pattern reason || [ -n "$list" ]; do
	[[ -n $list && $list != '#'* ]] || continue
	[ -n "$reason" ] || fail "$exceptions: add the reason for $pattern"
	leave_out "$list" "$pattern" || fail "$exceptions: the list $list has no $pattern; correct or remove the line"
done <$exceptions || exit
for file in ${sources_of[$1]}; do
	[ "$1" = covered ] || file=${file%.c}
	echo "$file"
done
