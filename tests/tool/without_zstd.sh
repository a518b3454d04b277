#!/bin/bash
# The tool of a build that found no libzstd, with the broker of LOGBROKER_BUILD.
#
#   tests/tool/without_zstd.sh BUILD_WITHOUT_ZSTD
#
# shellcheck disable=SC2317 # check calls the functions
lesser=$(cd "$1" && pwd) || exit
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
# shellcheck source=tests/kit/round_trip.sh
. "$(dirname "$0")/../kit/round_trip.sh"

configure_says_what_is_left_out() {
	grep -q 'continuous backup is left out: it needs libzstd' "$lesser/config.log"
}

# This machine has the header, so the compiler would not notice.
no_source_includes_the_header() {
	grep -rqF --include='*.Po' /stdio.h "$lesser"
	has_status 1 grep -rlF --include='*.Po' --include='*.Plo' include/zstd.h "$lesser"
}

expect_refusal() {
	has_status 2 timeout 60 "$lesser/logbroker" "$@" 2>tool.err
	grep -q libzstd tool.err
}

the_continuous_backup_names_libzstd_and_creates_nothing() {
	a_continuous_backup_is_written_and_restored
	expect_refusal backup --continuous --state new-state new-pieces
	expect_refusal restore pieces new-data
	expect_refusal restore --list pieces
	has_status 1 compgen -G 'new-*'
}

a_plain_backup_is_written_and_restored() {
	start_broker
	seq 1000 | "$lesser/logbroker" produce t
	"$lesser/logbroker" backup copy >out
	stop_broker
	rm -r data
	"$lesser/logbroker" restore copy data >out
	start_broker
	"$lesser/logbroker" consume t | sort -n | cmp - <(seq 1000)
	stop_broker
}

echo "Running suite(s): without libzstd"
check configure_says_what_is_left_out
check no_source_includes_the_header
check the_continuous_backup_names_libzstd_and_creates_nothing
check a_plain_backup_is_written_and_restored
finish
