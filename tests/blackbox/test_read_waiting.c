/*
 * Readers that must wait: for their own output, for the broker, or for a closed partition.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "a slow pipe or command causes no timeout",
	    "seq -f %0999g 100 | logbroker produce -p 0 t2; seq -f %0999g 5900 | logbroker produce -p 1 t2\n"
	    "set -- paced logbroker consume --max-bytes 7MiB --timeout 2 t2\n"
	    "$@ --exec-batch '[ -e slept ] || sleep 2.6; touch slept; cat' | wc -l &\n"
	    "$@ | { read -r line; sleep 2.6; { echo; cat; } | wc -l; }; wait",
	    "6000\n6000\n", NULL },
	{ "a connection closed while the output was blocked is made again",
	    "seq -f %0999g 900 >in; logbroker produce t in; mkfifo pipe\n"
	    "logbroker consume --max-bytes 100KiB t >pipe &\n"
	    "{ dd bs=1 count=1 <&3; broker stop; broker start; cat <&3; } 3<pipe >out; wait $! && cmp in out; echo $?",
	    "0\n", NULL },
	{ "an absent broker is reported at once and only once",
	    "echo a | logbroker produce t; broker stop; logbroker consume --timeout 60 t >out 2>err &\n"
	    "await grep -q 'waiting up to 60 s for the broker: unix:.*cannot connect' err\n"
	    "broker start; wait $!; echo exit $?; cat out; wc -l <err",
	    "exit 0\na\n1\n", NULL },
	{ "a replay reads the healthy partition and fails",
	    "echo a | logbroker produce -p 0 t2; echo b | logbroker produce -p 1 t2\n"
	    "broker stop; mv data/t2-0 away; touch data/t2-0; broker start\n"
	    "logbroker tail t2/1; echo exit $?\n"
	    "paced logbroker consume --timeout 2 --checkpoint cp t2; echo exit $?; grep partition cp",
	    "b\nexit 0\nb\nexit 5\npartition 1 1\n", "last error: t2/0 is closed" },
	{ "after an outage, the command of --exec-all does not start",
	    "seq 3 | logbroker produce t\n"
	    "paced logbroker consume --to 5 --timeout 2 --checkpoint cp --exec-all cat t 2>err &\n"
	    "await grep -q 'waiting for more records' err; broker stop; wait $!; echo exit $?; positions\n"
	    "broker start; cat err >&2",
	    "exit 4\n0\n", "the command of --exec-all was not started" },
	{ "a follower that missed a partition does not exit with 0",
	    "echo a | logbroker produce -p 0 t2; echo b | logbroker produce -p 1 t2\n"
	    "broker stop; mv data/t2-1 away; touch data/t2-1; broker start\n"
	    "logbroker follow --from 0 t2 >out &\n"
	    "await grep a out; kill $!; wait $!; echo exit $?",
	    "a\nexit 3\n", "not read to the end: t2/1 is closed" },
	{ "a follower reads a partition that opens later",
	    "echo a | logbroker produce -p 0 t2; echo b | logbroker produce -p 1 t2\n"
	    "broker stop; mv data/t2-1 away; touch data/t2-1; broker start\n"
	    "logbroker follow --from 0 t2 >out &\n"
	    "await grep -q a out; broker stop; rm data/t2-1; mv away data/t2-1; broker start\n"
	    "await grep -q b out; kill $!; wait $!; echo exit $?; cat out",
	    "exit 0\na\nb\n", "retrying: t2/1 is closed" },
};

int
main(void)
{
	return script_main("read_waiting", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
