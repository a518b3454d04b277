/*
 * Reading into a pipe: the checkpoint matches what the reader got, and a signal cuts no record.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "records left in the pipe do not count as read",
	    "seq 500 | logbroker produce t\n"
	    "for verb in consume 'tail -n 500' 'follow --from 0'; do\n"
	    "  logbroker $verb --checkpoint cp t | dd bs=5 count=1 of=/dev/null; positions; rm cp\n"
	    "done",
	    "2\n2\n2\n", NULL },
	{ "periodic saves follow the reader",
	    "seq 500 | logbroker produce t\n"
	    "logbroker follow --from 0 --checkpoint cp t |\n"
	    "  { read -r line; await grep 'partition 0 1$' cp; read -r line; await grep 'partition 0 2$' cp; }",
	    "partition 0 1\npartition 0 2\n", NULL },
	{ "two runs share the records of two partitions",
	    "seq 500 >in; logbroker produce t2 in\n"
	    "logbroker consume --checkpoint cp t2 | for i in $(seq 300); do read -r line; echo $line; done >out\n"
	    "logbroker consume --checkpoint cp t2 | cat >>out; sort -n out | cmp - in; echo $?; positions",
	    "0\n250\n250\n", NULL },
	{ "after a signal a stalled reader gets whole records and a matching checkpoint",
	    "seq -f %0998g 900 >in; logbroker produce t in; mkfifo pipe\n"
	    "logbroker follow --from 0 --checkpoint cp t >pipe &\n"
	    "{ dd bs=1 count=1; kill $!; wait $!; code=$?; cat; } <pipe >out; echo exit $code\n"
	    "logbroker consume --checkpoint cp t >>out; cmp in out; echo $?",
	    "exit 0\n0\n", NULL },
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
