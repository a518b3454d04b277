#!/bin/bash
# usage: timed.sh FILE NAME COMMAND...
# Runs the command, and appends its elapsed, user and system time to FILE, in seconds and followed by NAME.
LC_NUMERIC=C TIMEFORMAT="%1R %1U %1S $2"
{ time "${@:3}" 2>&9 9>&-; } 9>&2 2>>"$1"
