#!/bin/bash
# Checks the gate and the lists of ./runtests, the linters' cache, and the number of jobs that make starts.
# Runs in the build directory.
#
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)

# make_tree EXCEPTION FILE...
make_tree() {
	mkdir -p tests/{run,unit,faults} worker/{storage,recovery,requests}
	echo "$1" >tests/run/exceptions
	touch "${@:2}"
}

# a_new_file_joins LIST NAME
a_new_file_joins() {
	make_tree '' "${2%.c}.c"
	"$top/tests/run/list.sh" "$1" >list
	grep -qx "$2" list
}

an_exception_removes_one_file_from_one_list() {
	make_tree 'valgrind tests/unit/test_a.c is slow' tests/unit/test_{a,ab}.c
	[ "$("$top/tests/run/list.sh" valgrind | grep unit/)" = tests/unit/test_ab ]
	[ "$("$top/tests/run/list.sh" covering | grep -c unit/)" = 2 ]
}

# a_wrong_exception_fails EXCEPTION MESSAGE
a_wrong_exception_fails() {
	make_tree "$1" tests/unit/test_a.c
	if "$top/tests/run/list.sh" valgrind 2>list.err; then return 1; fi
	grep -q "$2" list.err
}

each_costly_test_exists() {
	grep -v '^#' "$top/tests/run/costly" | xargs -n 1 | sort >listed
	grep -howFf listed -r --include '*.c' --include '*.sh' "$top/tests" | sort -u | diff listed -
}

# finish_with_skips PART: prints the end of a part in CI, after a failure and three skips.
finish_with_skips() {
	printf '%s\n' 'SKIPPED a: no root' 'SKIPPED go:b c: no root' 'SKIPPED d: no zsh' '1:F:e' >test.log
	CI=true part=$1 logs=$PWD bash -c ". '$top/tests/run/results.sh'; count test 1 test.log; finish_part"
}

skips_are_counted_by_reason_before_the_failures() {
	[[ $(finish_with_skips everyday | xargs) == '2 skipped: no root 1 skipped: no zsh FAILED '*' 1 failed, 3 skipped'* ]]
	[[ $(finish_with_skips gcc) == *'must skip no test'* ]]
}

the_slowest_programs_are_named_with_their_times() {
	has_status 3 "$top/tests/run/timed.sh" times sleeper sh -c 'sleep 0.2; echo text >&2; exit 3' 2>said
	[ "$(<said)" = text ]
	awk '$1 >= 0.2 && $4 == "sleeper"' times | grep -q .
	printf '%s\n' '1.0 0 0 a' '2.0 0 0 b' '30.5 1.0 2.0 waits' '9.0 4.0 4.5 computes' '3.0 0 0 c' >./times
	finish_with_skips everyday >report || :
	grep -qx '  slowest programs: waits 30 s, computes 9 s, c 3 s, b 2 s' report
	grep -q '^  most processor time: computes 8 s, waits 3 s,' report
}

list_parts() {
	"$top/runtests" --parts | awk '/^  [a-z]/ { print $1 }'
}

# The arguments are checked in order, so --help ends the run after the last part.
each_part_can_be_named() {
	local parts
	mapfile -t parts < <(list_parts)
	"$top/runtests" "${parts[@]}" --help >/dev/null
	sed -n 's/^part_\([a-z0-9_]*\)() {$/\1/p' "$top/tests/run/part.sh" | sort | diff - <(list_parts | sort)
}

the_help_fits_one_screen() {
	"$top/runtests" --help >usage
	[ "$(wc -l <usage)" -lt 24 ]
	[ "$(wc -L <usage)" -le 80 ]
	grep -q -e --parts usage
}

# run_faked ARGUMENT...: runs ./runtests with parts that only note their names in the file ran. The part $failing fails.
run_faked() {
	mkdir -p tests/{run,kit} bin
	echo "${runtimes:-:}" | install /dev/stdin tests/kit/runtimes.sh
	sed 's|/etc/os-release|os-release|' "$top/runtests" >runtests
	echo VERSION_CODENAME=bookworm >os-release
	printf '%s() { :; }\n' need_{linux,plain_path,packages,tools} uses_dpkg >tests/run/packages.sh
	echo 'choose_compiler() { CC=cc compiler_package=; }' >>tests/run/packages.sh
	echo '#!/bin/sh' >bin/autoreconf
	cat >tests/run/part.sh <<-EOF
		#!/bin/bash
		part=\$1 logs=build/log/\$1
		. "$top/tests/run/results.sh"
		mkdir -p \$logs && touch \$logs/skipped && echo \$1 >>ran
		run test as_one_test test \$1 != "${failing:-}"
		finish_part
	EOF
	chmod +x bin/autoreconf tests/run/part.sh
	: >ran
	PATH=$PWD/bin:$PATH CI=true LOGBROKER_TEST_START=7 bash runtests "$@" >out.err
}

each_part_outside_the_gate_says_when_to_run_it() {
	run_faked gate
	list_parts | grep -vxF -f ran -e everyday >outside
	"$top/runtests" --parts | awk '$1 == "after:" { print part } /^  [a-z]/ { part = $1 }' | diff outside -
}

the_gate_stops_at_the_first_failure_and_names_the_command() {
	failing=lint has_status 1 run_faked gate
	[ "$(xargs <ran)" = 'guard lint' ]
	grep -qx 'to repeat that, run: CI=true LOGBROKER_TEST_START=7 ./runtests lint' out.err
	[ "$(tail -n 1 out.err)" = '1 passed, 1 failed, 0 skipped' ]
}

the_gate_names_an_old_runtime_before_any_part() {
	local runtimes='echo needs Go 1.27; exit 1'
	has_status 1 run_faked gate 2>said
	grep -q "'gate' needs Go 1.27" said
	[ ! -s ran ]
	run_faked everyday
}

each_part_of_the_gate_can_fail_it() {
	local part parts
	run_faked gate
	mapfile -t parts <ran
	[ "${parts[*]:0:6}" = 'guard lint tree readme gcc asan_quick' ]
	for part in "${parts[@]}"; do
		failing=$part has_status 1 run_faked gate
		failing=$part has_status 1 run_faked "$part"
	done
}

all_runs_each_part_that_is_no_sample_and_not_long_after_a_failure() {
	failing=gcc has_status 1 run_faked all
	list_parts | sed '/^tables$/,$d' | grep -vxE 'everyday|readme|guard|asan_quick' | sort | diff - <(sort ran)
}

# a_nested_make_gets OPTION [OPTION OF THE FIRST MAKE...]: automake nests make in this way for check, install and dist.
a_nested_make_gets() {
	grep '^AM_MAKEFLAGS' "$build/Makefile" >Makefile
	# shellcheck disable=SC2016 # make expands them
	printf '%s\n' 'outer: ; @$(MAKE) $(AM_MAKEFLAGS) inner' 'inner: ; @echo " $$MAKEFLAGS" >flags' >>Makefile
	MAKEFLAGS='' "${MAKE:-make}" -s "${@:2}"
	grep -qw -e "$1" flags
}

# make_lint_tree LINTER COMMAND: the linter counts its runs, and then runs the command. A stub also replaces perl.
make_lint_tree() {
	export XDG_CACHE_HOME=$PWD/cache PATH=$PWD/bin:$PATH
	mkdir bin tests
	cp "$top/tests/lint.sh" tests
	touch compile_flags.txt .clang-tidy tests/{c.sh,b.h}
	echo '#include "b.h"' >tests/a.c
	printf '# shellcheck %s\n' source=tests/b.sh >tests/a.sh
	printf '%s\n' ". \"\$top/tests/c.sh\"" '. tests/a.sh' >tests/b.sh
	printf '%s\n' '#!/bin/sh' 'echo >>runs' "$2" >"bin/$1"
	echo '#!/bin/sh' >bin/perl
	chmod +x bin/*
}

# lint_repeats_after_a_change_to INPUT FILE LINTER
lint_repeats_after_a_change_to() {
	make_lint_tree "$3" "! grep wrong $1"
	tests/lint.sh "$2" >report
	tests/lint.sh "$2" >report
	[ "$(wc -l <runs)" -eq 1 ]
	echo wrong >>"$1"
	has_status 1 tests/lint.sh "$2" >report
	has_status 1 tests/lint.sh "$2" >report
	[ "$(wc -l <runs)" -eq 3 ]
}

lint_notes_no_pass_after_an_edit_during_its_run() {
	make_lint_tree shellcheck 'echo mended >tests/c.sh'
	for _ in 1 2; do
		echo wrong >tests/c.sh
		tests/lint.sh tests/a.sh >report
	done
	[ "$(wc -l <runs)" -eq 2 ]
}

check a_new_file_joins valgrind tests/unit/test_new
check a_new_file_joins covering tests/unit/test_new
check a_new_file_joins covering tests/faults/test_new
for folder in storage recovery requests; do
	check a_new_file_joins covered worker/$folder/new.c
done
check an_exception_removes_one_file_from_one_list
check a_wrong_exception_fails 'valgrind tests/unit/test_gone.c is slow' 'has no tests/unit/test_gone.c'
check a_wrong_exception_fails 'covered worker/storage/gone.c is empty' 'has no worker/storage/gone.c'
check a_wrong_exception_fails 'typo tests/unit/test_a.c is slow' 'the list typo'
check a_wrong_exception_fails 'valgrind tests/unit/test_a.c' 'add the reason'
check each_costly_test_exists
check skips_are_counted_by_reason_before_the_failures
check the_slowest_programs_are_named_with_their_times
check each_part_can_be_named
check the_help_fits_one_screen
check each_part_outside_the_gate_says_when_to_run_it
check the_gate_stops_at_the_first_failure_and_names_the_command
check the_gate_names_an_old_runtime_before_any_part
check each_part_of_the_gate_can_fail_it
check all_runs_each_part_that_is_no_sample_and_not_long_after_a_failure
for input in tests/{a,b,c}.sh; do
	check lint_repeats_after_a_change_to "$input" tests/a.sh shellcheck
done
for input in tests/a.c tests/b.h .clang-tidy; do
	check lint_repeats_after_a_change_to "$input" tests/a.c clang-tidy-22
done
check lint_notes_no_pass_after_an_edit_during_its_run
check a_nested_make_gets -j1 -j1
check a_nested_make_gets -j3 -k --jobs=3
check a_nested_make_gets -j6
check a_nested_make_gets -j6 'NAME=a -j1'
finish
