#!/bin/bash
# archive.sh ARCHIVE: tests the archive of make dist-binary on this machine. Start it at the top of the tree.
# shellcheck disable=SC2317 # check calls the functions
set -u
# shellcheck source=tests/kit/shell.sh
. tests/kit/shell.sh
# shellcheck source=tests/kit/round_trip.sh
. tests/kit/round_trip.sh
archive=$(realpath "$1")
sources=$PWD
top="$scratch/with a space"
mkdir "$top" && tar -C "$top" --strip-components=1 -xf "$archive" || exit

the_archive_has_the_programs_and_texts() {
	local file
	[ "$(cd "$top/bin" && echo *)" = 'logbroker logbroker-journal loggateway logsupervisor logworker' ]
	for file in README.md NEWS UPGRADING COPYING examples/Worker.java licenses/{libevent,inih,zlib,zstd}; do
		[ -s "$top/$file" ]
	done
	diff -r "$sources/man/markdown" "$top/man/markdown"
	[ -s "$top/licenses/http-parser" ] || [ -s "$top/licenses/llhttp" ]
	[ "$(tar -tvf "$archive" | cut -d ' ' -f 2 | sort -u)" = 0/0 ]
}

the_archive_has_the_libraries() {
	local language
	for language in python go node; do
		diff -r -x __pycache__ "$sources/client/$language" "$top/share/logbroker/$language"
	done
}

the_programs_are_stripped_and_need_only_glibc() {
	readelf -dSW "$top"/bin/* >elf
	grep -q 'NEEDED.*libc\.so' elf
	sed -nE '/\[(lib(c|dl|m|pthread|rt)\.so|ld)/d; /NEEDED|RPATH|RUNPATH|\.symtab/p' elf | diff /dev/null -
}

each_program_has_a_build_id() {
	[ "$(readelf -n "$top"/bin/* | grep -c 'Build ID')" -eq 5 ]
}

a_program_with_an_rpath_is_refused() {
	local tags status
	mkdir bin
	echo 'int main(void) { return 0; }' >main.c
	for tags in enable disable; do
		status=0
		tree=. srcdir=$sources READELF=readelf LINK="${CC:-cc} -Wl,-rpath,/opt/lib,--$tags-new-dtags" \
		    sh "$sources/etc/dist-binary.sh" link program main.c 2>err || status=$?
		[ $status -eq 1 ]
		grep 'program has the RPATH /opt/lib' err
	done
}

start_names_the_newest_glibc_symbol() {
	grep -F "glibc $(nm -D "$top"/bin/* | grep -oP '@GLIBC_\K[0-9.]+' | sort -V | tail -n 1) or later" "$top/START"
}

# The arc4random functions are the only symbols that would make a build on Debian 12 too new for Ubuntu 22.04.
the_programs_bring_their_own_arc4random() {
	nm -Du "$top"/bin/* | sed -n /arc4random/p | diff /dev/null -
}

man_finds_the_pages_through_path() {
	[ "$(env -u MANPATH PATH="$top/bin:$PATH" man -w logbroker-tutorial)" -ef "$top/share/man/man7/logbroker-tutorial.7" ]
}

# PATH also has the programs of the normal build.
a_linked_supervisor_runs_its_own_worker_and_gateway() {
	local child
	ln -s "$top/bin/logsupervisor" .
	TMPDIR=$PWD PATH=$PWD:$PATH logsupervisor --dev >dev.out 2>dev.err &
	broker=$!
	await grep -qs '^Ctrl-C' dev.out
	sh -ec "$(grep '^  ' dev.out)" >pasted
	grep -q 'hello over HTTP' pasted
	for child in $(pgrep -P $broker); do
		readlink "/proc/$child/exe"
	done | sort -u | diff - <(printf '%s\n' "$top"/bin/log{gateway,worker})
	stop_broker
}

check the_archive_has_the_programs_and_texts
check the_archive_has_the_libraries
check the_programs_are_stripped_and_need_only_glibc
check each_program_has_a_build_id
check a_program_with_an_rpath_is_refused
check start_names_the_newest_glibc_symbol
check the_programs_bring_their_own_arc4random
check man_finds_the_pages_through_path
check a_linked_supervisor_runs_its_own_worker_and_gateway
PATH=$top/bin:$PATH check a_continuous_backup_is_written_and_restored
finish
