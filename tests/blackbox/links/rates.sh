#!/bin/bash
# One side of the row "link" of make bench: moves 100 MB over 1 Gbit/s with a round trip of 150 ms, and prints the rate.
#
#   LOGBROKER_BUILD=DIR tests/blackbox/links/rates.sh copy|produce|consume
set -eu
here=$(dirname "$(realpath "$0")")
# shellcheck source=tests/blackbox/links/link.sh
. "$here/link.sh"
enter_namespaces "$@"
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"

bytes=100000000

# time_far COMMAND...
time_far() {
	local began=${EPOCHREALTIME/./}
	"${far[@]}" "$@" <lines >/dev/null
	echo "bytes_per_s $((bytes * 1000000 / (${EPOCHREALTIME/./} - began)))"
}

cd "$scratch"
yes "$(printf %0999d 0)" | head -c $bytes >lines
start_link 1000 150
address=$near:9092 topics=$'t = 1\n[log]\nvisibility = written'
case ${1:-} in
copy)
	compile_rig copy
	./copy receive $near >copy.out &
	await test -s copy.out
	time_far ./copy send $near ;;
produce)
	start_broker
	time_far logbroker produce t ;;
consume)
	start_broker
	logbroker produce -a forced t lines
	time_far logbroker consume t ;;
*)
	echo "usage: $0 copy|produce|consume" >&2
	exit 64 ;;
esac
