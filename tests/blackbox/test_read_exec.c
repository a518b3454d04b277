/*
 * --exec: a batch counts as read only after its command has exited with 0.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "every reader gives its records to the command",
	    "seq 2 | logbroker produce t\n"
	    "for verb in consume replay tail 'follow --from 0 -n 2'; do logbroker $verb --exec 'paste -s -d+' t; done",
	    "1+2\n1+2\n1+2\n1+2\n", NULL },
	{ "the environment describes the records given",
	    "seq 9 | logbroker produce -p 1 t2\n"
	    "logbroker consume --from 2 -n 3 --checkpoint cp t2/1 --exec 'echo $LOGBROKER_TOPIC $LOGBROKER_PARTITION \\\n"
	    "  $LOGBROKER_OFFSET $LOGBROKER_NEXT_OFFSET $LOGBROKER_RECORDS'; positions",
	    "t2 1 2 5 3\n5\n", NULL },
	{ "each batch is a JSON array",
	    "seq 2 | logbroker produce t\n"
	    "logbroker consume -o json --max-bytes 9 --exec cat t | sed 's/{[^}]*}/R/'",
	    "[R]\n[R]\n", NULL },
	{ "the next run repeats the batch of a failed command",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --max-bytes 9 --exec 'grep -v 2' t; echo exit $?\n"
	    "logbroker consume --checkpoint cp --exec 'kill -9 $$' t; echo exit $?\n"
	    "logbroker consume --checkpoint cp --exec cat t",
	    "1\nexit 10\nexit 10\n2\n3\n", "exited with status 1; offsets 1 to 1" },
	{ "the position is saved before the next command starts",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --max-bytes 9 --exec 'grep ^partition cp' t",
	    "partition 0 0\npartition 0 1\npartition 0 2\n", NULL },
	{ "a command need not read its input",
	    "seq -f %0999g 300 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --exec true t; echo exit $?; positions",
	    "exit 0\n300\n", NULL },
	{ "a command that reads only a part causes one warning, and its batches count as read",
	    "seq 7 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --max-bytes 27 --exec 'read n; echo $n' t 2>err; echo exit $?; positions\n"
	    "grep -c warning err; grep -c 'stop this reader and run logbroker seek .* t/0 --to 0$' err; cat err >&2",
	    "1\n4\n7\nexit 0\n7\n1\n1\n", "t/0: the command of --exec read only 2 of 6 bytes, but offsets 0 to 2 count as read" },
	{ "the warning also sees other framings, and a command that seeks back",
	    "seq 7 | logbroker produce t\n"
	    "warns() { logbroker consume t \"$@\" 2>&1 | grep -c 'read only'; }\n"
	    "warns --exec 'bash -c read'; warns -o jsonl --exec 'read r'; warns --framing len32 --exec 'dd bs=5 count=1'",
	    "1\n1\n1\n", NULL },
	{ "a command that reads all, reads nothing, reopens its input or fails causes no such warning",
	    "seq 7 | logbroker produce t\n"
	    "for command in cat 'while read n; do :; done' true 'cat /dev/stdin' 'read n; false'; do\n"
	    "  for form in '-o text' '-o json' '--framing len32'; do logbroker consume $form --exec \"$command\" t; done\n"
	    "done 2>&1 >out | grep -c warning",
	    "0\n", NULL },
	{ "the loop of the help runs a job for each record, and stops at a failure",
	    "printf '%s\\n' ' a\\n  *' '' -n bad last | logbroker produce t\n"
	    "echo 'r=$(cat); printf \"[%s]\" \"$r\"; [ \"$r\" != bad ]' >job; chmod +x job\n"
	    "logbroker consume -h | sed '1,/for each record/d; s,/srv/job/pos events,cp t,' >example\n"
	    "sh example; echo exit $?; positions",
	    "[ a\\n  *][][-n][bad]exit 10\n0\n", NULL },
	{ "a signal lets the command finish and starts no other",
	    "seq 3 | logbroker produce t\n"
	    "logbroker follow --from 0 --checkpoint cp --max-bytes 9 --exec 'kill $PPID; cat' t; echo exit $?; positions",
	    "1\nexit 0\n1\n", NULL },
	{ "a signal that also ends the command leaves the position",
	    "seq 3 | logbroker produce t\n"
	    "logbroker follow --from 0 --checkpoint cp --exec 'kill $PPID $$' t; echo exit $?; positions",
	    "exit 7\n0\n", "killed by signal 15" },
	{ "a later signal reaches the command",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp t \\\n"
	    "  --exec 'trap \"touch ended; exit\" TERM; while kill $PPID; do sleep 0.1; done'\n"
	    "echo exit $?; await test -e ended; positions",
	    "exit 143\n0\n", NULL },
	{ "the command inherits no descriptor, limit or ignored signal",
	    "seq 3 | logbroker produce t; ulimit -S -n 200\n"
	    "show='ls /proc/self/fd; ulimit -n; sh -c \"kill -PIPE \\$\\$\"; echo $?'\n"
	    "env --default-signal=PIPE sh -c \"$show\" >expected\n"
	    "env --ignore-signal=CHLD logbroker consume --checkpoint cp --exec \"$show\" t >out; echo exit $?; diff expected out",
	    "exit 0\n", NULL },
	{ "an empty command is refused",
	    "logbroker consume --exec ' ' t; echo exit $?",
	    "exit 2\n", "must be a shell command" },
};

int
main(void)
{
	return script_main("read_exec", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
