/*
 * Reading into a pipe: the checkpoint counts only what the reader has processed, and a signal cuts no record.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "records left in the pipe do not count as read, nor does the last read",
	    "seq 500 | logbroker produce t\n"
	    "for verb in consume 'tail -n 500' 'follow --from 0'; do\n"
	    "  logbroker $verb --checkpoint cp t | dd bs=5 count=1 of=/dev/null; positions; rm cp\n"
	    "done",
	    "0\n0\n0\n", NULL },
	{ "a record counts when the reader comes back, also while a full pipe blocks the write",
	    "seq -f %0998g 900 | logbroker produce t\n"
	    "next() { read -r line; sleep 0.2; }\n"
	    "logbroker follow --from 0 --checkpoint cp t |\n"
	    "  { until grep -q '^partition 0 [1-9]' cp 2>err; do next; done; echo $line >last; }\n"
	    "[ $(positions) -lt $(cat last) ] && [ $(cat last) -lt 60 ]; echo $?",
	    "0\n", NULL },
	{ "the last record is alone in the last read, whatever its size and format",
	    "{ seq 3; seq -f %0300000g 2; echo end; } | logbroker produce t\n"
	    "for form in '-o text' '-o jsonl'; do for n in 3 5 6; do\n"
	    "  logbroker consume -n $n $form t >all\n"
	    "  logbroker consume -n $n $form --checkpoint cp t |\n"
	    "    { dd bs=$(sed '$d' all | wc -c) count=1 iflag=fullblock; cat; } | cmp - all; positions; rm cp\n"
	    "done; done\n"
	    "logbroker consume -n 3 --checkpoint cp t | { dd bs=1K count=1; echo and; dd bs=1K count=1; }; positions",
	    "3\n5\n6\n3\n5\n6\n1\n2\nand\n3\n3\n", NULL },
	{ "a consumer waits for a slow reader without a limit, and says so",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp t 2>err | { await grep -q 'waiting for the reader' err; positions; cat; }\n"
	    "positions",
	    "0\n1\n2\n3\n3\n", NULL },
	{ "a signal ends that wait, and the records do not count",
	    "seq 3 | logbroker produce t; mkfifo pipe\n"
	    "logbroker consume --checkpoint cp t >pipe 2>err &\n"
	    "{ await grep -q 'waiting for the reader' err; kill $!; wait $!; echo exit $?; } <pipe; positions",
	    "exit 7\n0\n", NULL },
	{ "after a signal, a consumer says that it waits for a reader that still reads",
	    "seq 1000 | logbroker produce t; mkfifo pipe\n"
	    "logbroker consume --checkpoint cp t >pipe 2>err &\n"
	    "{ read n; kill $!; until grep -q 'waiting for the reader' err || [ $n = 200 ]; do read n; sleep 0.1; done\n"
	    "  tail -n 1; } <pipe; wait $!; grep -c 'waiting for the reader' err",
	    "1000\n1\n", NULL },
	{ "a follower's last record arrives, and confirms the others",
	    "seq 3 | logbroker produce t\n"
	    "logbroker follow --from 0 --checkpoint cp t | { head -n 3; await grep 'partition 0 2$' cp; }; positions",
	    "1\n2\n3\npartition 0 2\n2\n", NULL },
	{ "after a signal only the last record repeats",
	    "seq 500 | logbroker produce t; mkfifo pipe\n"
	    "logbroker follow --from 0 --checkpoint cp t >pipe &\n"
	    "{ grep -q -x 500; kill $!; wait $!; echo exit $?; } <pipe; positions",
	    "exit 0\n499\n", NULL },
	{ "two runs share the records of two partitions",
	    "seq 500 >in; logbroker produce t2 in\n"
	    "logbroker consume --checkpoint cp t2 | for i in $(seq 300); do read -r line; echo $line; done >out\n"
	    "logbroker consume --checkpoint cp t2 | cat >>out; sort -n -u out | cmp - in; echo $?; positions",
	    "0\n250\n250\n", NULL },
	{ "after a signal a stalled reader gets whole records, which do not count",
	    "seq -f %0998g 900 >in; logbroker produce t in; mkfifo pipe\n"
	    "logbroker follow --from 0 --checkpoint cp t >pipe &\n"
	    "{ dd bs=1 count=1; kill $!; wait $!; code=$?; cat; } <pipe >out; echo exit $code\n"
	    "head -n $(wc -l <out) in | cmp - out; echo $?; positions",
	    "exit 0\n0\n0\n", NULL },
	{ "a JSON array ends with its last record",
	    "seq 2 | logbroker produce t\n"
	    "for run in 1 2; do logbroker consume -o json --checkpoint cp t | sed 's/{[^}]*}/R/'; done; positions",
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
