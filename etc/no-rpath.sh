#!/bin/sh
# no-rpath.sh PATH: fails if a program or library there has an RPATH. For make deb and make dist-binary.
# A compiler from conda-forge adds its own directory as one, and the programs then load its zlib instead of the system's.
set -eu
export LC_ALL=C

find "$1" -type f | while read -r file; do
	rpath=$(${READELF:-readelf} -d "$file" 2>/dev/null | sed -nE 's/.*\((RPATH|RUNPATH)\).*\[(.*)\]/\2/p')
	[ -n "$rpath" ] || continue
	echo "error: ${file##*/} has the RPATH $rpath, so it would load libraries from there;" \
	    "remove -rpath from LDFLAGS and from the compiler's specs, or configure with CC=clang-22" >&2
	exit 1
done
