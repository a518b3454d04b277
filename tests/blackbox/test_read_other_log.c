/*
 * Readers notice that their position was taken from a different log.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "a new log is refused until --from accepts it",
	    "seq -f a%g 100 | logbroker produce t; logbroker consume --checkpoint cp t >out\n"
	    "broker stop; rm -r data/t-0 data/known; broker start; seq -f b%g 150 | logbroker produce t\n"
	    "for verb in consume \"follow -n 1\"; do logbroker $verb --checkpoint cp t; echo exit $?; done; positions\n"
	    "logbroker consume --from 100 --to 100 --checkpoint cp t; logbroker consume --allow-pipe --checkpoint cp t | wc -l",
	    "exit 8\nexit 8\n100\n50\n", "this is not the log" },
	{ "a log with as many records of another size is refused",
	    "seq -f a%g 100 | logbroker produce t; logbroker consume --checkpoint cp t >out\n"
	    "broker stop; rm -r data/t-0 data/known; broker start; seq -f longer%g 100 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp t; echo exit $?",
	    "exit 8\n", "this is not the log" },
	{ "an edited position is not compared",
	    "seq -f a%g 100 | logbroker produce t; logbroker consume --checkpoint cp t >out\n"
	    "broker stop; rm -r data/t-0 data/known; broker start; seq -f b%g 100 | logbroker produce t\n"
	    "sed -i 's/ 100$/ 99/' cp; logbroker consume --checkpoint cp t; echo exit $?",
	    "b100\nexit 0\n", NULL },
	{ "a crash between the two files leaves the comparison",
	    "seq -f a%g 100 | logbroker produce t; logbroker consume --checkpoint cp t >out\n"
	    "cp cp before; echo more | logbroker produce t; logbroker consume --checkpoint cp t >out; mv before cp\n"
	    "broker stop; rm -r data/t-0 data/known; broker start; seq -f b%g 150 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp t; echo exit $?",
	    "exit 8\n", "this is not the log" },
	{ "damaged fingerprints are named and can be removed",
	    "seq -f a%g 100 | logbroker produce t; logbroker consume --checkpoint cp t >out\n"
	    "echo x >cp.fingerprints; logbroker consume --checkpoint cp t; echo exit $?\n"
	    "rm cp.fingerprints; logbroker consume --checkpoint cp t; echo exit $?",
	    "exit 2\nexit 0\n", "cp.fingerprints: the file is damaged; remove it" },
	{ "a follower passes a restart but not a different log",
	    "seq -f b%g 9 | logbroker produce t; broker stop; mv data other; broker start\n"
	    "logbroker follow --from 0 -n 3 t >out &\n"
	    "echo a1 | logbroker produce t; await grep -q a1 out; broker stop; broker start\n"
	    "echo a2 | logbroker produce t; await grep -q a2 out; broker stop; rm -r data; mv other data; broker start\n"
	    "wait $!; echo exit $?; cat out",
	    "exit 8\na1\na2\n", "this is not the log" },
};

int
main(void)
{
	return script_main("read_other_log", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
