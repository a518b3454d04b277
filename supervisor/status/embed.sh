#!/bin/sh
# Prints C source with a string for each text file: main.js becomes live_main_js. Uses only POSIX tools.
#
#   embed.sh DIRECTORY FILE...    the files are relative to the directory
set -eu
directory=$1
shift
echo '#include "supervisor/status/live.h"'
for file in "$@"; do
	bytes=$(od -An -v -to1 "$directory/$file")
	echo "const char live_$(basename "$file" | tr . _)[] = {"
	printf '%s\n' "$bytes" | sed "s/[0-7][0-7]*/'\\\\&',/g"
	echo '0 };'
done
