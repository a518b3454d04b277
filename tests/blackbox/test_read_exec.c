/*
 * --exec and --exec-batch: records count as read only after their command has exited with 0.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "every reader gives its records to the command",
	    "seq 2 | logbroker produce t\n"
	    "for verb in consume replay tail 'follow --from 0 -n 2'; do logbroker $verb --exec-batch 'paste -s -d+' t; done",
	    "1+2\n1+2\n1+2\n1+2\n", NULL },
	{ "the environment describes the records given",
	    "seq 9 | logbroker produce -p 1 t2\n"
	    "logbroker consume --from 2 -n 3 --checkpoint cp t2/1 --exec-batch 'echo $LOGBROKER_TOPIC $LOGBROKER_PARTITION \\\n"
	    "  $LOGBROKER_OFFSET $LOGBROKER_NEXT_OFFSET $LOGBROKER_RECORDS'; positions",
	    "t2 1 2 5 3\n5\n", NULL },
	{ "each batch is a JSON array",
	    "seq 2 | logbroker produce t\n"
	    "logbroker consume -o json --max-bytes 9 --exec-batch cat t | sed 's/{[^}]*}/R/'",
	    "[R]\n[R]\n", NULL },
	{ "the next run repeats the batch of a failed command",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --max-bytes 9 --exec-batch 'grep -v 2' t; echo exit $?\n"
	    "logbroker consume --checkpoint cp --exec-batch 'kill -9 $$' t; echo exit $?\n"
	    "logbroker consume --checkpoint cp --exec-batch cat t",
	    "1\nexit 10\nexit 10\n2\n3\n", "exited with status 1; offset 1 does not" },
	{ "in a backlog, the position is saved before the next command starts",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --max-bytes 9 --exec-batch 'grep ^partition cp' t",
	    "partition 0 0\npartition 0 1\npartition 0 2\n", NULL },
	{ "a command need not read its input",
	    "seq -f %0999g 300 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --exec-batch true t; echo exit $?; positions",
	    "exit 0\n300\n", NULL },
	{ "a partly read batch fails in each framing, and also if the command seeks back",
	    "seq 7 | logbroker produce t\n"
	    "run() { logbroker consume t \"$@\" >out; echo exit $?; }\n"
	    "run --exec-batch 'bash -c read'; run -o jsonl --exec-batch 'read r'\n"
	    "run --framing len32 --exec-batch 'dd bs=5 count=1'",
	    "exit 10\nexit 10\nexit 10\n", "read only a part of its input" },
	{ "a command that reads all, reads nothing, reopens its input or fails gets no such message",
	    "seq 7 | logbroker produce t\n"
	    "for command in cat 'while read n; do :; done' true 'cat /dev/stdin' 'read n; false'; do\n"
	    "  for form in '-o text' '-o json' '--framing len32'; do logbroker consume $form --exec-batch \"$command\" t; done\n"
	    "done 2>&1 >out | grep -c 'read only'",
	    "0\n", NULL },
	{ "the examples of the help run a job for each record, and stop at a failure",
	    "printf '%s\\n' ' a\\n  *' '' -n bad last | logbroker produce t\n"
	    "echo 'r=$(cat); printf \"[%s]\" \"$r\"; [ \"$r\" != bad ]' >job; chmod +x job\n"
	    "logbroker consume -h | sed -n 's,/srv/job/pos --exec ./job events,cp --exec ./job t,p' >example\n"
	    "sh example; echo exit $?; positions",
	    "[ a\\n  *][][-n][bad]exit 10\n3\n", NULL },
	{ "a command that handles one record gets each",
	    "seq 20 | logbroker produce t\n"
	    "for verb in consume 'tail -n 20' 'follow --from 0 -n 20'; do logbroker $verb --exec 'head -n 1' t | wc -l; done",
	    "20\n20\n20\n", NULL },
	{ "a record has the input and the variables of a batch of one",
	    "printf 'a\\nb\\0c\\0d\\0' | logbroker produce --framing nul t2/1\n"
	    "show='env | grep ^LOGBROKER_ | sort; od -c'\n"
	    "for form in '--framing lines' '--framing len32' '-o json' '-o jsonl --times'; do\n"
	    "  logbroker consume -n 2 $form --exec \"$show\" t2/1 >each\n"
	    "  logbroker consume -n 2 $form --max-bytes 9 --exec-batch \"$show\" t2/1 | diff each -; grep -c RECORDS=1 each\n"
	    "done",
	    "2\n2\n2\n2\n", NULL },
	{ "a failing record repeats no other, and the advised seek skips only it",
	    "seq 5 | logbroker produce t\n"
	    "run() { logbroker consume --checkpoint cp --exec 'grep -v 3' t 2>err; echo exit $?; }\n"
	    "run; run; cat err >&2; eval \"$(sed -n 's/.*to skip it, run //p' err) --apply\" >moved; run",
	    "1\n2\nexit 10\nexit 10\n4\n5\nexit 0\n", "t/0: the command of --exec exited with status 1; offset 2 does not count" },
	{ "a command that cannot start gets no advice to skip the record",
	    "echo 1 | logbroker produce t; touch locked\n"
	    "for command in missing ./locked; do\n"
	    "  logbroker consume --checkpoint cp --exec $command t 2>err; echo exit $?; grep -c ' seek ' err\n"
	    "done; cat err >&2; positions",
	    "exit 10\n0\nexit 10\n0\n0\n", "check its path, mode and #! line" },
	{ "a signal waits for one record, and none repeats",
	    "seq 5 | logbroker produce t\n"
	    "logbroker follow --since @0 --checkpoint cp --exec 'read n; [ $n != 2 ] || kill $PPID; echo $n' t; echo exit $?\n"
	    "logbroker consume --checkpoint cp --exec cat t",
	    "1\n2\nexit 0\n3\n4\n5\n", NULL },
	{ "earlier records are saved while a slow command runs",
	    "seq 5 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp --exec 'grep -v 4 || until [ -e go ]; do sleep 0.05; done' t >out &\n"
	    "await grep -q '^partition 0 3' cp; touch go; wait $!; positions",
	    "5\n", NULL },
	{ "a command for each record causes about one save a second",
	    "seq 100 | logbroker produce t; began=$(date +%s)\n"
	    "logbroker consume --checkpoint cp --max-bytes 9 --exec 'grep ^partition cp' t >seen\n"
	    "wc -l <seen; [ $(uniq seen | wc -l) -le $(($(date +%s) - began + 2)) ] && positions",
	    "100\n100\n", NULL },
	{ "an option for batches names the other option",
	    "echo 1 | logbroker produce t\n"
	    "says() { logbroker consume t \"$@\" cat 2>&1 | grep -c 'for whole batches, use --exec-batch'; }\n"
	    "says --linger 5s --exec; says --max-bytes 1K --exec; says --exec; says --linger 5s --exec-batch",
	    "1\n0\n0\n0\n", NULL },
	{ "a command without a shell does what the shell would do",
	    "echo 1 | logbroker produce t; echo 'echo $# $A \"$@\"' >job; chmod +x job; touch locked\n"
	    "for command in ' ./job  a=b c ' 'A=1 ./job' './job j*' 'exit 3' : ./missing ./locked; do\n"
	    "  logbroker consume --exec \"$command\" t 2>err; grep -o 'status [0-9]*' err\n"
	    "done",
	    "2 a=b c\n0 1\n1 job\nstatus 3\nstatus 127\nstatus 126\n", NULL },
	{ "a plain command is the tool's own child",
	    "echo 1 | logbroker produce t; printf '#!/bin/sh\\necho $PPID\\n' >job; chmod +x job\n"
	    "logbroker consume --exec ./job t >parent & wait $!; [ $(cat parent) = $! ]; echo $?",
	    "0\n", NULL },
	{ "a record of several lines stops a batch of lines, after the records before it",
	    "printf 'a\\0b\\n\\0{\\n}\\0c\\0' | logbroker produce --framing nul t\n"
	    "for run in 1 2; do logbroker consume --checkpoint cp --exec-batch cat t; echo exit $?; positions; done",
	    "a\nb\n\nexit 2\n2\nexit 2\n2\n", "t/0: the record at offset 2 has several lines" },
	{ "a record of several lines passes where its end is clear, or on request",
	    "printf '{\\n}\\0c\\0' | logbroker produce --framing nul t\n"
	    "for how in --exec '--framing lines --exec-batch' '--framing nul --exec-batch' '-o jsonl --exec-batch'; do\n"
	    "  logbroker consume t $how 'wc -l'\n"
	    "done; logbroker consume t",
	    "2\n1\n3\n1\n2\n{\n}\nc\n", NULL },
	{ "a second command is refused, because the first would miss its records",
	    "for second in --exec --exec-batch --exec-all; do logbroker consume --exec cat $second wc t; echo exit $?; done",
	    "exit 2\nexit 2\nexit 2\n", "only one command can get the records" },
	{ "a signal lets the command finish and starts no other",
	    "seq 3 | logbroker produce t\n"
	    "logbroker follow --from 0 --checkpoint cp --max-bytes 9 --exec-batch 'kill $PPID; cat' t; echo exit $?; positions",
	    "1\nexit 0\n1\n", NULL },
	{ "a signal that also ends the command leaves the position",
	    "seq 3 | logbroker produce t\n"
	    "logbroker follow --from 0 --checkpoint cp --exec-batch 'kill $PPID $$' t; echo exit $?; positions",
	    "exit 7\n0\n", "killed by signal 15" },
	{ "a later signal reaches the command",
	    "seq 3 | logbroker produce t\n"
	    "logbroker consume --checkpoint cp t \\\n"
	    "  --exec-batch 'trap \"touch ended; exit\" TERM; while kill $PPID; do sleep 0.1; done'\n"
	    "echo exit $?; await test -e ended; positions",
	    "exit 143\n0\n", NULL },
	{ "the command inherits no descriptor, limit or ignored signal",
	    "seq 3 | logbroker produce t; ulimit -S -n 200\n"
	    "show='ls /proc/self/fd; ulimit -n; sh -c \"kill -PIPE \\$\\$\" || echo $?'\n"
	    "env --default-signal=PIPE sh -c \"$show\" >expected\n"
	    "env --ignore-signal=CHLD logbroker consume --checkpoint cp --exec-batch \"$show\" t >out\n"
	    "echo exit $?; diff expected out",
	    "exit 0\n", NULL },
	{ "an empty command is refused",
	    "logbroker consume --exec-batch ' ' t; echo exit $?",
	    "exit 2\n", "must be a shell command" },
};

int
main(void)
{
	return script_main("read_exec", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
