#!/bin/bash
# The usual loop over lines in several languages, at the end of a consumer's pipe. Each prints its lines, and fails at $BAD.
# shellcheck disable=SC2317,SC2016 # check calls the functions; "$" in single quotes is for the readers
set -u
# shellcheck source=tests/kit/shell.sh
. "${srcdir:-.}/tests/kit/shell.sh"
# shellcheck source=tests/kit/skip.sh
. "${srcdir:-.}/tests/kit/skip.sh"
topics='t = 1'

read_with() {
	case $1 in
	sh) sh -c 'while read -r n; do [ "$n" != "$BAD" ] || exit 1; echo "$n"; done' ;;
	perl) perl -ne 'exit 1 if $_ == $ENV{BAD}; print' ;;
	jq) jq -n 'inputs | if tostring == env.BAD then error("bad") else . end' ;;
	python3) python3 -c 'import os, sys
for line in sys.stdin:
    if line.strip() == os.environ["BAD"]:
        sys.exit(1)
    print(line, end="")' ;;
	node) node -e 'require("readline").createInterface({ input: process.stdin }).on("line", line => {
		if (line === process.env.BAD) process.exit(1);
		console.log(line);
	})' ;;
	esac
}

# a_reader_that_fails_skips_no_record PROGRAM
a_reader_that_fails_skips_no_record() {
	local verb
	start_broker
	seq 1000 | logbroker produce t
	for verb in consume follow; do
		logbroker $verb --since @0 --checkpoint $verb.pos t 2>first.err | BAD=5 read_with "$1" >out 2>reader.err || :
		seq 4 | cmp - out
		logbroker consume --checkpoint $verb.pos t | BAD=0 read_with "$1" >out
		tail -n 996 out | cmp - <(seq 5 1000)
		grep -qx 'partition 0 1000' $verb.pos
		grep -q 'the next run repeats' first.err
	done
	stop_broker
}

# Node.js gives its child a Unix socket as standard output.
spawn_consumer() {
	node -e 'const child = require("child_process").spawn("logbroker", ["consume", "--checkpoint", "pos", "t"],
		{ stdio: ["ignore", "pipe", 2] });
	require("readline").createInterface({ input: child.stdout }).on("line", line => {
		if (line !== process.env.BAD) return console.log(line);
		for (const end = Date.now() + 200; Date.now() < end;);
		process.exit(1);
	})' 2>reader.err
}

# a_parent_that_fails_skips_no_record COUNT
a_parent_that_fails_skips_no_record() {
	start_broker
	seq "$1" | logbroker produce t
	BAD=5 spawn_consumer >out || :
	seq 4 | cmp - out
	await grep -q 'the next run repeats' reader.err
	await logbroker seek --checkpoint pos --at-most "0:$1" --apply t >moved	# the consumer has freed its file
	BAD=0 spawn_consumer >out
	tail -n $(($1 - 4)) out | cmp - <(seq 5 "$1")
	grep -qx "partition 0 $1" pos
	stop_broker
}

for program in sh perl jq python3 node; do
	if command -v $program >/dev/null; then
		check a_reader_that_fails_skips_no_record $program
	else
		skip "$program is not installed" a_reader_that_fails_skips_no_record
	fi
done
if command -v node >/dev/null; then
	check a_parent_that_fails_skips_no_record 1000
	check a_parent_that_fails_skips_no_record 100000
else
	skip 'node is not installed' a_parent_that_fails_skips_no_record
fi
finish
