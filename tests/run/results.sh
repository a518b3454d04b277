# shellcheck shell=bash
# Runs the commands of one part of ./runtests and counts their results. The caller sets $part and $logs.
#
# Each test program reports in the format of Check. $logs/doing holds the text for the progress line, and $logs/sums the
# numbers of passed, failed and skipped tests.
: "${part:?}" "${logs:?}"
passed=0
failed=0

announce() {
	echo "$*" >"$logs/doing"
}

# count NAME STATUS LOG: a program that failed without naming a test counts as one failed test.
count() {
	local ok=0 bad=0 skips checks failures errors
	while read -r checks failures errors; do
		ok=$((ok + checks - failures - errors))
		bad=$((bad + failures + errors))
	done < <(sed -nE 's/^[0-9]+%: Checks: ([0-9]+), Failures: ([0-9]+), Errors: ([0-9]+)$/\1 \2 \3/p' "$3")
	[ "$2" -eq 0 ] || [ $bad -gt 0 ] || bad=1
	# Check counts a skipped test as passed.
	skips=$(grep -a '^SKIPPED ' "$3" | sed "s|^SKIPPED|skipped: $part $1:|" | tee -a "$logs/skipped" | wc -l)
	passed=$((passed + (ok > skips ? ok - skips : 0)))
	failed=$((failed + bad))
	[ $bad -eq 0 ] || note_failure "$1" "$3"
}

# note_failure NAME LOG: the lines that report a failure, or else the end of the log. finish_part prints them after the skips.
note_failure() {
	local signs=':[FE]:|ERROR: [^0]|SUMMARY: |WARNING: ThreadSanitizer|error:|\*\*\* |^FAIL |^run again with '
	signs+='|undefined reference|multiple definition'
	{
		echo "FAILED $part $1; from ${2#"$PWD"/}:"
		grep -aE -m 20 "$signs" "$2" || tail -n 20 "$2"
		# A sanitizer's first stack frames in this tree, and a fuzzer's input.
		grep -aE -m 4 '^ +#[0-9]+ 0x[0-9a-f]+ in .*\b(client|common|supervisor|tests|worker)/[^ ]*\.[ch]:' "$2"
		grep -a '^Base64: ' "$2"
	} >>"$logs/failures"
}

# run NAME COMMAND...: a test program, or a build, which counts only if it fails. Returns the command's status.
run() {
	local name=$1 status
	shift
	announce "$name"
	"$@" >"$logs/$name.log" 2>&1 </dev/null
	status=$?
	count "$name" $status "$logs/$name.log"
	return $status
}

# as_one_test COMMAND...: for a command that prints no sums.
as_one_test() {
	"$@" && echo '100%: Checks: 1, Failures: 0, Errors: 0'
}

# run_each FUNCTION PROGRAM...: calls the exported function for each program, one on each processor.
run_each() {
	local function=$1 program
	shift
	announce "$# programs"
	# shellcheck disable=SC2016 # the inner shell expands them
	printf '%s\n' "$@" | xargs -n 1 -P "$(nproc)" bash -c \
	    '"$1" "$2" >"$0/${2##*/}.log" 2>&1 </dev/null; echo $? >"$0/${2##*/}.status"' "$logs" "$function"
	for program in "${@##*/}"; do
		count "$program" "$(<"$logs/$program.status")" "$logs/$program.log"
	done
}

# Reads the output of make check, and counts the programs that have ended for the progress line.
follow_check() {
	local line ended=0
	while IFS= read -r line; do
		echo "$line"
		[[ ! $line =~ ^(PASS|FAIL|SKIP|ERROR):\  ]] || announce "$((ended += 1)) of $1 programs"
	done
}

# run_check BUILD AT_A_TIME LIST [VARIABLE=VALUE...]: runs make check on one of the lists of tests/Makefile.inc.
run_check() {
	local directory=build/$1 tests test status before=$failed
	read -ra tests < <(make -s -C "$directory" "list-$3")
	rm -f "$directory"/tests/{*,*/*}/*.{log,trs}
	announce "0 of ${#tests[@]} programs"
	make -C "$directory" -k check AM_MAKEFLAGS="-k -j$2" TESTS="${tests[*]}" "${@:4}" \
	    TESTS_ENVIRONMENT="$PWD/tests/run/timed.sh $logs/times \$(*F)" 2>&1 </dev/null |
	    follow_check ${#tests[@]} >"$logs/check.log"
	status=${PIPESTATUS[0]}
	for test in "${tests[@]%.sh}"; do
		[ -e "$directory/$test.trs" ] || { status=1; continue; }
		grep -qE '^:test-result: (PASS|SKIP)' "$directory/$test.trs"
		count "${test##*/}" $? "$directory/$test.log"
	done
	[ "$status" -eq 0 ] || [ $failed -gt "$before" ] || count check "$status" "$logs/check.log"
}

# Counts the skips by reason. In CI, only those parts may skip whose tests the part gcc runs too, as root and without sanitizers.
report_skips() {
	case $part in
	asan | asan_quick | tsan | valgrind | coverage) return ;;
	esac
	sed -E 's/^([^ ]+ ){3}([^:]|:[^ ])*: //' "$logs/skipped" | sort | uniq -c | sort -rn | sed -E 's/[0-9]+/& skipped:/'
	if [[ -n ${CI:-} && $part != everyday && $part != readme && $1 -gt 0 ]]; then
		echo "FAILED $part: in CI, this part must skip no test" | cat - "$logs/skipped" >>"$logs/failures"
		failed=$((failed + $1))
	fi
}

# Programs run side by side, so only their processor times add up.
report_slowest() {
	[ -s "$logs/times" ] || return 0
	printf '  slowest programs:%s\n' "$(awk '{ print $1, $4 }' "$logs/times" | format_largest)"
	printf '  most processor time:%s\n' "$(awk '{ print $2 + $3, $4 }' "$logs/times" | format_largest)"
}

# Reads lines of seconds and a name.
format_largest() {
	LC_ALL=C sort -rn | awk 'NR <= 4 { printf "%s %s %d s", (NR > 1 ? "," : ""), $2, $1 }'
}

# Prints the line of the part, and leaves its sums. Fails if a test has failed.
finish_part() {
	local skipped note=
	skipped=$(wc -l <"$logs/skipped")
	report_slowest
	report_skips "$skipped"
	[ ! -e "$logs/failures" ] || cat "$logs/failures"
	if [ $((passed + failed + skipped)) -eq 0 ]; then
		echo "FAILED $part: no test ran"
		failed=1
	fi
	[ "$skipped" -eq 0 ] || note="; see build/log/$part/skipped"
	printf '%-9s %5d passed, %d failed, %d skipped in %d s%s\n' "$part" $passed $failed "$skipped" $SECONDS "$note"
	echo "$passed $failed $skipped" >"$logs/sums"
	rm -f "$logs/doing"
	[ $failed -eq 0 ]
}
