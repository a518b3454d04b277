/*
 * The tool in long jobs: endless input, a broker that is away, a container's first process, and a power cut.
 */
#include "tests/kit/script.h"

/*
 * Starts a command as process 1 and sets $first to its pid outside. Without namespaces, it starts an ordinary process.
 * The tool works in process 2, and LeakSanitizer looks for that number in the outer /proc. A container may not have it.
 */
#define START_FIRST \
	"start() {\n" \
	"  [ -d /proc/2 ] || export LSAN_OPTIONS=detect_leaks=0\n" \
	"  if unshare -rpf true; then unshare -rpf \"$@\" & await grep -q . /proc/$!/task/$!/children\n" \
	"    read -r first </proc/$!/task/$!/children\n" \
	"  else \"$@\" & first=$!; fi; }\n"

/* Stores 300 records. `spoil BYTE COUNT` overwrites them from byte 8192; `unflush` removes the evidence of their flush. */
#define STOPPED_LOG \
	"seq -f %0100g 300 | logbroker produce t; broker stop; log=data/t-0/00000000000000000000.log\n" \
	"spoil() { head -c $2 /dev/zero | tr '\\0' $1 | dd of=$log bs=8192 seek=1 conv=notrunc status=none; }\n" \
	"unflush() { rm data/*.stopped data/t-0/*.index; }\n"

/* `limit BYTES` makes the worker's writes fail beyond that size of a file, as on a full disk. */
#define LIMIT_FILES \
	"limit() { for pid in $(logbroker --control control.sock status -o json | " \
	"grep -o '\"pid\": *[0-9]*' | tr -dc '0-9\\n'); do\n" \
	"  prlimit --pid $pid --fsize=$1:; done; }\n"

/* `serve PARTITIONS [SETTING]` starts a second broker with the topic g, and `quit` stops it. */
#define OWN_BROKER \
	"export LOGBROKER_ADDR=unix:$PWD/own.sock\n" \
	"serve() { printf '[broker]\\nlisten = %s\\nhttp = off\\ncontrol = off\\ndata_dir = %s\\n" \
	"workers = 1\\n%s\\n[topics]\\ng = %s\\n' \\\n" \
	"    $LOGBROKER_ADDR $PWD/own \"$2\" $1 >own.ini; mkdir -p own; : >own.log\n" \
	"  logsupervisor -f own.ini >>own.log 2>&1 & own=$!; await grep -q ^ready: own.log || cat own.log; }\n" \
	"quit() { kill $own; wait $own; }\n"

static const struct script scripts[] = {
	{ "a line that is too long is skipped and counted",
	    "(echo a; head -c 20000000 /dev/zero; echo; echo b) |\n"
	    "  logbroker produce --framing lines --on-bad-record skip t; echo exit $?\n"
	    "logbroker consume t",
	    "exit 7\na\nb\n", "1 bad record skipped" },
	{ "malformed records are skipped with every framing that shows their end",
	    "skip() { logbroker produce --on-bad-record skip \"$@\" 2>&1 | tail -n 1; }\n"
	    "printf 'k:a\\nno key\\nk:b\\n' | skip --key-delim : t\n"
	    "printf '{\"payload\":\\n\\n{\"payload\":\"c\"}\\r\\n\\0\\0\\n{\"payload\":\"d\"}' | skip --framing jsonl t\n"
	    "truncate -s 9M large; printf e >small; skip --framing none t large /dev/null small\n"
	    "printf '\\0\\0\\0\\0' | skip --framing len32 t; logbroker consume t",
	    "logbroker: t: 1 bad record skipped\nlogbroker: t: 2 bad records skipped\nlogbroker: t: 2 bad records skipped\n"
	    "logbroker: 0 records acknowledged, 0 refused, 0 sent without an answer, 0 read and not sent\na\nb\nc\nd\ne\n", NULL },
	{ "a record that the broker finds too large is skipped",
	    "(echo a; head -c 8388584 /dev/zero; echo; echo b) |\n"
	    "  logbroker produce --framing lines --on-bad-record skip t; echo exit $?\n"
	    "logbroker consume t",
	    "exit 7\na\nb\n", "record 2 with 8388584 bytes is too large" },
	{ "without a timeout both ends wait for the broker",
	    "broker stop; echo a | logbroker produce --timeout off t 2>sender & "
	    "logbroker follow --timeout off --from 0 -n 1 t 2>reader &\n"
	    "await grep -q 'waiting for the broker' sender; await grep -q 'waiting for the broker' reader; broker start; wait",
	    "a\n", NULL },
	{ "a signal ends a producer that has no timeout",
	    "mkfifo in; logbroker produce --retry --timeout off --offsets --on-bad-record skip --key-delim : t in >out 2>err & "
	    "exec 3>in\n"
	    "echo k:a >&3; await test -s out; broker stop; printf 'k:b\\nbad\\n' >&3; await grep -q skipped err\n"
	    "kill $!; wait $!; echo exit $?; grep -o '1 records acknowledged' err; broker start",
	    "exit 7\n1 records acknowledged\n", NULL },
	{ "a producer waits for space, and then stores each line once and in order",
	    LIMIT_FILES
	    "limit 300000; seq 200000 >in; logbroker produce --retry --wait-for-space --batch-records 100000 t2 in 2>err &\n"
	    "await grep -q 'waiting for space' err; kill -STOP $!; limit unlimited; kill -CONT $!\n"
	    "wait $!; echo exit $?; cut -d ' ' -f 3-5 err\n"
	    "grep -c 'resent; they can be duplicates only if a flush failed' err\n"
	    "for p in 0 1; do logbroker consume t2/$p | sort -nc; done; logbroker consume t2 | sort -n | cmp - in && echo same",
	    "exit 0\nwaiting for space:\nthe broker takes\n1\nsame\n", NULL },
	{ "a full disk names --wait-for-space, and a signal ends that wait in plain words",
	    LIMIT_FILES
	    "limit 300000; head -c 400000 /dev/zero | tr '\\0' x >in; echo >>in; logbroker produce t in; echo exit $?\n"
	    "logbroker produce --retry --wait-for-space t in 2>err & await grep -q 'waiting for space' err\n"
	    "kill $!; wait $!; echo exit $?; limit unlimited; sed -n 2,3p err",
	    "exit 3\nexit 7\nlogbroker: t: stopped while waiting for space\n"
	    "logbroker: 0 records acknowledged, 0 refused, 1 sent without an answer, 0 read and not sent\n",
	    "--retry --wait-for-space" },
	{ "waiting for space needs --retry and acknowledgements",
	    "for options in '' '--retry -a none'; do logbroker produce --wait-for-space $options t </dev/null; echo exit $?; done",
	    "exit 2\nexit 2\n", "--wait-for-space needs --retry" },
	{ "the timeout covers a name service that does not answer",
	    "for verb in ping 'produce t' 'follow t'; do\n"
	    "  (ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 "
	    "timeout -s KILL 20 env LD_PRELOAD=$build/tests/faults/resolver.so \\\n"
	    "    logbroker -b broker.invalid:1 --timeout 100ms $verb; echo exit $?) &\n"
	    "done; wait",
	    "exit 5\nexit 5\nexit 5\n", "check the name service" },
	{ "the timeout holds when the broker falls silent",
	    "echo a | logbroker produce t; paced timeout -s KILL 25 logbroker follow --from 0 --timeout 2 t >out 2>err & "
	    "await test -s out\n"
	    "pids=$(logbroker --control control.sock status -o json | grep -o '\"pid\": *[0-9]*' | tr -dc '0-9\\n')\n"
	    "kill -STOP $pids; wait $!; echo exit $?; kill -CONT $pids; grep -c 'waiting up to' err",
	    "exit 5\n0\n", NULL },
	{ "each saved position that --from moves is reported",
	    "run() { logbroker \"$@\" --checkpoint cp t2/1 2>&1 >/dev/null; }\n"
	    "run consume; seq 5 | logbroker produce t2/1; run consume --from 4; run consume; run consume --from earliest",
	    "logbroker: t2/1: --from moves the position in cp from 0 to 4 and skips 4 records; "
	    "to resume, leave out --from after the first run\n"
	    "logbroker: t2/1: --from moves the position in cp from 5 to 0 and repeats 5 records; "
	    "to resume, leave out --from after the first run\n", NULL },
	{ "an offset for several partitions gets a notice",
	    "seq 6 | logbroker produce t2; "
	    "for what in '2 t2' '2 t2/0' '0 t2'; do logbroker consume --from $what 2>&1 >/dev/null; done",
	    "logbroker: --from 2 applies to each partition; for only one, write t2/N\n", NULL },
	{ "a byte order mark is not part of a key",
	    OWN_BROKER
	    "serve 7; send() { logbroker produce --offsets --key-delim : \"$@\" | cut -f 1; }; mark='\\357\\273\\277'\n"
	    "printf \"${mark}k:a\\n\" >marked; printf \"${mark}k:a\\0\" >nul\n"
	    "{ echo k:a | send g; send g marked marked; cat marked marked | send g; "
	    "send --framing nul g nul; send --framing none g marked\n"
	    "} | uniq -c | awk '{ print $1 }'; printf \"\\0\\0\\0\\6${mark}k:a\" | send --framing len32 g >exact\n"
	    "echo a | logbroker produce --offsets -k \"$(printf ${mark}k)\" g | cut -f 1 | cmp - exact; quit",
	    "7\n", NULL },
	{ "producers with keys report new partitions once",
	    OWN_BROKER
	    "serve 2; mkfifo a b c; logbroker produce --offsets --key-delim : g a >a.out 2>a.err & a=$!\n"
	    "logbroker produce --offsets -k k g b >b.out 2>b.err & b=$!; "
	    "logbroker produce --offsets -p 0 g c >c.out 2>c.err & c=$!\n"
	    "exec 3>a 4>b 5>c; put() { for fd in 3 4 5; do echo k:v >&$fd; done; }\n"
	    "put; for job in a b c; do await test -s $job.out; done; quit; serve 7 3>&- 4>&- 5>&-\n"
	    "put; await grep -q 'now has' a.err; put; exec 3>&- 4>&- 5>&-; wait $a && wait $b && wait $c; echo exit $?\n"
	    "grep -c 'g now has 7 partitions, but this run still divides keys among 2' a.err b.err c.err; quit",
	    "exit 0\na.err:1\nb.err:1\nc.err:0\n", NULL },
	{ "a follower reports the partitions that get no connection",
	    OWN_BROKER
	    "serve 12 'max_connections = 10'; logbroker follow --timeout off g 2>err & await test -s err; kill $!; wait $!; quit\n"
	    "sed 's/([0-9]*,[0-9]*)/(N,N)/; s/; last error.*//' err",
	    "logbroker: g: waiting for a connection for 2 partitions (N,N); "
	    "each needs its own, so check the broker's max_connections\n",
	    NULL },
	{ "the first process reaps orphans",
	    START_FIRST
	    "echo a | logbroker produce t\n"
	    "start logbroker follow --from 0 --exec '(read -r id rest </proc/self/stat; echo $id >orphan) & exit' t\n"
	    "await test -s orphan; [ $first = $! ] || await test ! -e /proc/$(cat orphan); kill $first; wait $!; echo exit $?",
	    "exit 0\n", NULL },
	{ "a signal without a handler ends the first process",
	    START_FIRST
	    "echo a | logbroker produce t; start logbroker follow --from 0 t >out\n"
	    "await test -s out; kill -USR1 $first; await test ! -e /proc/$first/exe || kill -KILL $first; wait $!; kill -l $?",
	    "USR1\n", NULL },
	{ "verify says that a start repairs a hole in the unflushed end",
	    STOPPED_LOG
	    "unflush; spoil '\\0' 4096; logbroker verify data/t-0 >out; echo exit $?\n"
	    "grep -o 'start the broker, which repairs\\|[0-9]* records' out; broker start; logbroker consume t | wc -l",
	    "exit 0\nstart the broker, which repairs\n75 records\n75\n", NULL },
	{ "a hole in flushed records and other damage are corruption",
	    STOPPED_LOG
	    "spoil '\\0' 4096; logbroker verify data >out; echo exit $?\n"
	    "unflush; spoil x 4096; logbroker verify data >out; echo exit $?; broker start",
	    "exit 6\nexit 6\n", NULL },
};

int
main(void)
{
	return script_main("tool_unattended", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
