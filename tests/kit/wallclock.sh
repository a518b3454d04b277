# shellcheck shell=bash
# Fakes the wall clock of the brokers that shell.sh starts. They also preload $other_preload.

supervisor_with_fake_clock() {
	WALLCLOCK_FILE=$PWD/clock CLOCKHOLD_FILE=$PWD/clockhold \
	    LD_PRELOAD="${build:?}/tests/faults/wallclock.so ${other_preload:-}" \
	    ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 exec logsupervisor "$@"
}

# is_asleep PID: whether neither the process nor a descendant runs or waits for the disk.
is_asleep() {
	local stat='' children=() child
	{ read -r stat <"/proc/$1/stat"; read -ra children <"/proc/$1/task/$1/children"; } 2>/dev/null || :
	[[ ${stat##*) } != [RD]* ]] || return 1
	for child in "${children[@]}"; do
		is_asleep "$child" || return 1
	done
}

# Waits until the broker has taken its input, for about two seconds at most.
await_sleeping_broker() {
	local tries
	for ((tries = 0; tries < 200; tries++)); do
		if [ -z "${broker:-}" ] || is_asleep "$broker"; then
			break
		fi
		sleep 0.01
	done
}

# shift_clock SECONDS: sets the clock's distance from the real time. The first call must precede start_broker.
shift_clock() {
	local bits bytes=''
	for bits in {0..56..8}; do
		printf -v bytes '%s\\x%02x' "$bytes" $(($1 >> bits & 255))
	done
	await_sleeping_broker
	printf %b "$bytes" 1<>clock
	# shellcheck disable=SC2034 # start_broker reads it
	supervisor=supervisor_with_fake_clock
}

# pass_time SECONDS: moves the wall clock and the monotonic clock forward. The first call must precede start_broker.
pass_time() {
	local bits bytes=''
	passed_s=$((${passed_s:-0} + $1))
	shift_clock $passed_s
	for bits in {0..56..8}; do
		printf -v bytes '%s\\x%02x' "$bytes" $((passed_s * 1000000000 >> bits & 255))
	done
	# This is offset_ns in tests/kit/clockhold.h.
	printf %b "$bytes" | dd of=clockhold bs=8 seek=2 iflag=fullblock conv=notrunc status=none
}
