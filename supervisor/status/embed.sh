#!/bin/sh
# Prints C source for live_pages: the route, content type and text of each file. Uses only POSIX tools.
#
#   embed.sh DIRECTORY FILE...    the files are relative to the directory
set -eu
directory=$1
shift
echo '#include "supervisor/status/live.h"'
echo 'const struct http_page live_pages[] = {'
for file in "$@"; do
	case $file in
	*.html) type='text/html; charset=utf-8' ;;
	*.css) type='text/css; charset=utf-8' ;;
	*.js) type='text/javascript; charset=utf-8' ;;
	*.svg) type=image/svg+xml ;;
	*) echo "$0: add the content type of $file" >&2 && exit 1 ;;
	esac
	route=/live/${file##*/}
	[ "$route" != /live/index.html ] || route=/
	bytes=$(od -An -v -to1 "$directory/$file")
	echo "{ \"$route\", \"$type\", .file = (const char[]){"
	printf '%s\n' "$bytes" | sed "s/[0-7][0-7]*/'\\\\&',/g"
	echo '0 } },'
done
echo '{ 0 } };'
