#!/bin/bash
# Runs clang-tidy (checks: .clang-tidy) on C files, eslint and tsc on JavaScript, ruff on Python, and shellcheck on shell files.
#
#   tests/lint.sh [FILE...]    default: all files that tests/lint-exempt does not list
set -u
cd "$(dirname "$0")/.." || exit 1

list_files() {
	local file
	find common client supervisor worker tests -name node_modules -prune -o \
	    \( -name '*.[ch]' -o -name '*.sh' -o -name '*.js' -o -name '*.py' \) -print
	# Deeper folders of debian/ hold the output of a package build.
	{ find etc -type f; printf '%s\n' runtests .ci/run debian/* debian/tests/*; } | while read -r file; do
		[ -f "$file" ] || continue
		if [[ $file == *.sh || $file == *.bash ]] || head -n 1 "$file" | grep -qE '^#(!.*[/ ](ba|da)?sh\b| shellcheck )'; then
			echo "$file"
		fi
	done
}

# Both tools start slowly, so each gets all files at once. Tests are not type-checked.
lint_javascript() {
	local tools=tests/page/node_modules/.bin typed
	tests/page/tools.sh && $tools/eslint -c tests/page/eslint.config.js --max-warnings 0 "$@" || return
	mapfile -t typed < <(printf '%s\n' "$@" | grep -vE '(^|/)tests/')
	[ ${#typed[@]} -eq 0 ] || $tools/tsc --allowJs --checkJs --strict --noEmit --skipLibCheck --target es2022 "${typed[@]}"
}

lint_python() {
	local version=0.17.8
	local ruff=build/ruff-$version/bin/ruff
	mkdir -p build
	[ -x $ruff ] || flock build python3 -m pip install -q --disable-pip-version-check --target "${ruff%/bin/*}" ruff==$version || return
	$ruff check --isolated --no-cache --line-length 132 --target-version py311 --select ANN,B,E,F,I,UP,W "$1"
}

lint_c() {
	clang-tidy --quiet "$1" -- -x c -std=c11 -D_GNU_SOURCE -DPACKAGE_VERSION='"0"' -DLIBEXECDIR='"/"' -DSBINDIR='"/"' \
	    -I. -Iclient/lib
}

lint() {
	case $1 in
	JavaScript) lint_javascript "${javascript[@]}" ;;
	*.py) lint_python "$1" ;;
	*.[ch]) lint_c "$1" ;;
	*) shellcheck -x "$1" ;;
	esac
}

report_findings() {
	local report
	report=$(lint "$1" 2>&1) || printf '%s\n%s:1:F:lint:%s:0: see above\n' "$report" "$1" "$1"
}

# One process on each processor takes every n-th file.
lint_files() {
	local first i processes pid pids=()
	processes=$(nproc)
	for ((first = 0; first < processes; first++)); do
		for ((i = first; i < ${#files[@]}; i += processes)); do
			report_findings "${files[i]}"
		done >"$reports/$first" &
		pids+=($!)
	done
	for pid in "${pids[@]}"; do
		wait "$pid" || return
	done
}

files=("$@")
if [ $# -eq 0 ]; then
	mapfile -t files < <(list_files | grep -vxFf tests/lint-exempt | sort)
fi
mapfile -t javascript < <(printf '%s\n' "${files[@]}" | grep '\.js$')
mapfile -t files < <(printf '%s\n' "${files[@]}" | sed 's/.*\.js$/JavaScript/' | sort -u)
reports=$(mktemp -d) || exit 1
trap 'rm -rf "$reports"' EXIT
lint_files || exit 1
cat "$reports"/*
failures=$(cat "$reports"/* | grep -c ':F:lint:.*: see above$')
echo "$((100 - 100 * failures / ${#files[@]}))%: Checks: ${#files[@]}, Failures: $failures, Errors: 0"
[ "$failures" -eq 0 ]
