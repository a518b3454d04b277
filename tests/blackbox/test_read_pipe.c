/*
 * Reading into a pipe: a signal cuts no record, and with --allow-pipe a record counts when it is written.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "after a signal a stalled reader gets whole records, and only those count",
	    "seq -f %0998g 900 >in; logbroker produce t in; mkfifo pipe\n"
	    "logbroker follow --from 0 --allow-pipe --checkpoint cp t >pipe &\n"
	    "{ dd bs=1 count=1; kill $!; wait $!; code=$?; cat; } <pipe >out; echo exit $code\n"
	    "head -n $(wc -l <out) in | cmp - out; echo $?; [ $(positions) = $(wc -l <out) ]; echo $?",
	    "exit 0\n0\n0\n", NULL },
	{ "a JSON array ends with its last record",
	    "seq 2 | logbroker produce t\n"
	    "for run in 1 2; do logbroker consume -o json --allow-pipe --checkpoint cp t | sed 's/{[^}]*}/R/'; done; positions",
	    "[R,\nR]\n[]\n2\n", NULL },
	{ "after a signal the JSON array is closed",
	    "seq -f %0998g 900 | logbroker produce t; mkfifo pipe\n"
	    "logbroker consume -o json t >pipe &\n"
	    "{ dd bs=1 count=1; kill $!; wait $!; echo exit $?; cat | tail -c 3; } <pipe",	/* uutils' tail reopens a FIFO */
	    "[exit 7\n}]\n", NULL },
};

int
main(void)
{
	return script_main("read_pipe", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
