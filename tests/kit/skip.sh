# shellcheck shell=sh
# Sourced by shell tests: the counterpart of unit_skip().

# skip REASON NAME...: counts checks that cannot run here.
skip() {
	reason=$1
	shift
	for name; do
		checks=$((checks + 1))
		echo "SKIPPED $name: $reason"
	done
}
