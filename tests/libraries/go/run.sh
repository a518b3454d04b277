#!/bin/sh
# run.sh BUILD [OPTION...]: the tests of the Go library that the table of cases cannot express. Some start the broker of that
# build. The options are for go test, and GO chooses the toolchain.
build=$(realpath "${1:?usage: $0 BUILD [OPTION...]}") || exit 1
export PATH="$build:$PATH"
shift
cd "$(dirname "$0")" || exit 1
go=${GO:-go}
output=$("$go" test -race -count=1 -timeout 5m -v "$@" 2>&1)
status=$?
checks=$(echo "$output" | grep -cE '^--- (PASS|FAIL)')
failures=$(echo "$output" | grep -c '^--- FAIL')
if [ $status -ne 0 ] || [ "$checks" -eq 0 ]; then
	echo "$output" | grep -vE '^ *(=== |--- PASS)'
	echo "tests/libraries/go/run.sh:1:F:go:test:0: see above"
	[ "$failures" -gt 0 ] || checks=$((checks + 1)) failures=1
fi
echo "$((100 - 100 * failures / checks))%: Checks: $checks, Failures: $failures, Errors: 0"
[ "$failures" -eq 0 ]
