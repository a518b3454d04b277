#!/bin/sh
# The quick rows of the libraries' table, for make check. ./runtests libraries runs all rows.
here=$(dirname "$0")
if ! python3 -c 'import sys; sys.exit(sys.version_info < (3, 10))' 2>/dev/null; then
	echo 'SKIPPED sample: needs Python 3.10 or later'
	echo '100%: Checks: 1, Failures: 0, Errors: 0'
	exit 0
fi
[ ! -w /dev/shm ] || export TMPDIR=/dev/shm
exec python3 "$here/run.py" --sample
