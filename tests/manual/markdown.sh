#!/bin/sh
# Runs markdown.py, which checks man/markdown and the links of the READMEs. make check sets srcdir.
set -u
srcdir=${srcdir:-.}
checks=0
# shellcheck source=tests/kit/skip.sh
. "$srcdir/tests/kit/skip.sh"

echo "Running suite(s): markdown"
if lack=$("$srcdir/tests/kit/runtimes.sh" python3) && command -v mandoc >/dev/null && command -v cmark-gfm >/dev/null; then
	exec python3 "$srcdir/tests/manual/markdown.py"
fi
skip "${lack:-no mandoc or no cmark-gfm}" markdown
echo "100%: Checks: $checks, Failures: 0, Errors: 0"
