#!/bin/bash
# Makes COMMIT.tar.gz: what the libraries of a release since 1.3.0 have saved. tests/install/earlier/old_data.sh opens it.
# Needs the git history, Python, Go and Node.js. A follower stores the gateway's text, so use the build of that release.
# The archives up to 1.13.0 are from the build of 1.13.0, because that text has not changed since 1.1.0.
#
#   LOGBROKER_BUILD=/path/to/a/build tests/vectors/positions/make.sh COMMIT
#
# The folders python/, go/ and node/ hold:
#
#   follower      a follower's position file
#   consumer/     a consumer's directory, since 1.4.0
#   *.next        each partition, and the offset after the last record that this reader has handled
#
# shellcheck disable=SC2317 # check calls the functions
set -u
here=$(cd "$(dirname "$0")" && pwd)
# shellcheck source=tests/kit/shell.sh
. "$here/../../kit/shell.sh"
# shellcheck source=tests/vectors/logs.sh
. "$here/../logs.sh"
archives=$here
commit=${1:?usage: $0 COMMIT}

make_archive() {
	local language
	mkdir release
	git -C "$here/../../.." archive "$commit" client tests/libraries | tar -x -C release
	start_for_positions 10 10 0
	for language in python go node; do
		run_readers write $language release
	done
	stop_broker
	pack "$commit" python go node
}

check make_archive
finish
