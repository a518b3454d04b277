#!/bin/bash
# Checks that each path into the tree exists, in the tests and in the documents for developers. The gate runs few of the long parts,
# so a stale path could otherwise hide there.
#
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for grep
set -u
# shellcheck source=tests/kit/shell.sh
. "$(dirname "$0")/../kit/shell.sh"
top=$(cd "$(dirname "$0")/../.." && pwd)

# A path may have stars and lists in braces. A variable or a printf format ends it, and counts as a star.
path='(?:[\w./*-]|\{[\w.-]*(?:,[\w./-]*)+\})+[$%{]?'
# These begin a path from the top of the tree.
from_top='(?:(?<![\w/.-])|build/\w+/|\.\./\.\./|\$build"?/)(?=tests/)'
from_top+='|(?:\$(?:top|TOP|srcdir|\{srcdir:-\.\})"?/|TOP / f?"|\{TOP\}/)(?=(?:client|debian|etc|man|supervisor|tests)/)'
# These begin a path from the file's own folder.
from_file='\$\(dirname "\$(?:0|\{BASH_SOURCE\[0\]\})"\)"?/|\$here"?/'
from_file+='|import\.meta\.dirname\}/|(?:from |new URL\()"(?=\.)|replace logbroker => '

# A file of the build counts if its source exists, or if a makefile names it.
exists() {
	compgen -G "$1" >/dev/null || [ -e "${1%.o}.c" ] || grep -qsE "/${1##*/}( |$)" "${1%/*}/Makefile.inc"
}

# report_paths FILE PATTERN FOLDER: prints each path after PATTERN that FOLDER lacks. A word such as NAME is a placeholder.
report_paths() {
	local written one expanded
	for written in $({ grep -oP "(?:$2)\\K$path" "$1" || true; } | sed -E 's/[$%{]$/*/; s/([^.])\.$/\1/' | sort -u); do
		[[ ! $written =~ NAME|COMMIT|node_modules|\*\* ]] || continue
		eval "expanded=($written)"
		for one in "${expanded[@]}"; do
			exists "$3/$one" || echo "$1 names $one, which is missing"
			[[ ! $one =~ ^\.\.(/\.\.)+/?$ || $3/$one -ef . ]] || echo "$1: $one is not the top of the tree"
		done
	done
}

list_files() {
	find tests -name node_modules -prune -o -name corpus -prune -o -type f ! -name paths.sh ! -name runner.sh \
	    \( -regex '.*[.]\(sh\|py\|[cm]?js\|mod\|c\)' -o -path 'tests/run/*' \) -print
	find client etc supervisor tests worker -name node_modules -prune -o -name README -print
	printf '%s\n' HACKING runtests quickstart tests/lint-exempt
}

each_path_exists() {
	local file
	cd "$top"
	set -f
	for file in $(list_files); do
		report_paths "$file" "$from_top" .
		report_paths "$file" "$from_file" "${file%/*}"
	done | awk '{ print } END { exit NR > 0 }'
}

check each_path_exists
finish
