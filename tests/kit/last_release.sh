#!/bin/sh
# Prints the commit of the last release. Only its programs must work with today's; see tests/releases.
exec awk '/^[^#]/ { commit = $2 } END { print commit }' "$(dirname "$0")/../releases"
