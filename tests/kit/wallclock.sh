# shellcheck shell=bash
# Fakes the wall clock of the brokers that shell.sh starts. They also preload $other_preload.

supervisor_with_fake_clock() {
	WALLCLOCK_FILE=$PWD/clock LD_PRELOAD="${build:?}/tests/faults/wallclock.so ${other_preload:-}" \
	    ASAN_OPTIONS=${ASAN_OPTIONS:-}:verify_asan_link_order=0 exec logsupervisor "$@"
}

# shift_clock SECONDS: from the real time. The first call must precede start_broker.
shift_clock() {
	local bits bytes=''
	for bits in {0..56..8}; do
		printf -v bytes '%s\\x%02x' "$bytes" $(($1 >> bits & 255))
	done
	printf %b "$bytes" 1<>clock
	# shellcheck disable=SC2034 # start_broker reads it
	supervisor=supervisor_with_fake_clock
}
