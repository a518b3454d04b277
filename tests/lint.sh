#!/bin/bash
# Runs clang-tidy (checks: .clang-tidy) on C files and shellcheck on scripts.
#
#   tests/lint.sh [FILE...]    default: all files that tests/lint-exempt does not list
set -u
cd "$(dirname "$0")/.." || exit 1

lint() {
	case $1 in
	*.sh) shellcheck -x "$1" ;;
	*) clang-tidy --quiet "$1" -- -x c -std=c11 -D_GNU_SOURCE -DPACKAGE_VERSION='"0"' -DLIBEXECDIR='"/"' -I. -Iclient/lib ;;
	esac
}

files=("$@")
if [ $# -eq 0 ]; then
	mapfile -t files < <(find common client supervisor worker tests -name '*.[ch]' -o -name '*.sh' |
	    grep -vxFf tests/lint-exempt | sort)
fi
failures=0
for file in "${files[@]}"; do
	report=$(lint "$file" 2>&1) && continue
	printf '%s\n%s:1:F:lint:%s:0: see above\n' "$report" "$file" "$file"
	failures=$((failures + 1))
done
echo "$((100 - 100 * failures / ${#files[@]}))%: Checks: ${#files[@]}, Failures: $failures, Errors: 0"
[ $failures -eq 0 ]
