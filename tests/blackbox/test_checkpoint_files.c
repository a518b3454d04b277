/*
 * Checkpoint files after an editor, after chmod, and on NFS.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "line ends, a byte order mark and blank lines change nothing",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "cp cp plain\n"
	    "for filter in 'sed s/$/\\r/' 'tr \\n \\r' 'sed 1s/^/\\xef\\xbb\\xbf/' 'sed 2,$G'; do\n"
	    "  $filter <plain >cp; logbroker consume --checkpoint cp t\n"
	    "done",
	    "3\n3\n3\n3\n", NULL },
	{ "a wide encoding is named",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "for encoding in UTF-16 UTF-16LE UTF-16BE UTF-32; do\n"
	    "  iconv -t $encoding cp >wide; logbroker topics --checkpoint wide 2>&1 | grep -c 'in UTF-16 or UTF-32'\n"
	    "done",
	    "1\n1\n1\n1\n", NULL },
	{ "blanks and the last newline change nothing",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "for edit in 's/$/ /' 's/ /\\t /' 's/ /\\xc2\\xa0/' 's/^/\\n  /'; do\n"
	    "  printf %s \"$(sed \"$edit\" cp)\" >edited; sed \"$edit\" cp.fingerprints >edited.fingerprints\n"
	    "  logbroker consume --checkpoint edited t\n"
	    "done",
	    "3\n3\n3\n3\n", NULL },
	{ "an endless file is refused",
	    "logbroker topics --checkpoint /dev/zero; echo exit $?\n"
	    "(printf 'logbroker checkpoint 1\\ntopic t\\n'; yes '') | logbroker topics --checkpoint /dev/stdin; echo exit $?",
	    "exit 2\nexit 2\n", "more than a million lines" },
	{ "a directory need not be readable",
	    "seq 3 | logbroker produce t; mkdir -m 300 dir\n"
	    "[ $(id -u) != 0 ] || plain='setpriv --bounding-set -dac_override,-dac_read_search'\n"
	    "for run in 1 2; do $plain logbroker consume -n 1 --checkpoint dir/cp t; echo exit $?; done; chmod 700 dir",
	    "1\nexit 0\n2\nexit 0\n", NULL },
	{ "a failure names its remedy",
	    "for command in 'consume --checkpoint no/cp t' 'consume --checkpoint . t' 'produce t no' 'verify no'; do\n"
	    "  logbroker $command 2>&1 >out | sed 's/.*; //'\n"
	    "done",
	    "create its directory\nname a file\ncheck the path\n"
	    "to send text, run: echo TEXT | logbroker produce t\ncheck the path\n", NULL },
	{ "topics shows every checkpoint and names positions outside the log",
	    "broker stop; rm -r data/t-0/*; : >data/t-0/00000000000000000200.log; rm -f data/*.stopped; broker start\n"
	    "save() { printf 'logbroker checkpoint 1\\ntopic %s\\npartition %s\\nend\\n' $2 \"$3\" >$1; }\n"
	    "save a t '0 5'; save b t2 '1 7'; save c t '0 200'\n"
	    "logbroker topics --checkpoint a --checkpoint b --checkpoint c 2>err | awk '{ print $1, $7, $8, $9 }'\n"
	    "grep -o 'offsets 5 to 199 are gone\\|position 7 is beyond' err\n"
	    "logbroker topics -o jsonl --checkpoint a --checkpoint c | grep -o '\"checkpoint\":\".\"\\|\"gone.*'",
	    "TOPIC POSITION LAG CHECKPOINT\nt 5 195 a\nt 200 0 c\nt2 0 0 b\nt2 7 -7 b\n"
	    "offsets 5 to 199 are gone\nposition 7 is beyond\n"
	    "\"checkpoint\":\"a\"\n\"gone\":195}\n\"checkpoint\":\"c\"\n", NULL },
	{ "metrics have each position once, and file names stay text",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "odd=$(printf 'a\"\\n\\\\\\377\\303\\251'); cp cp \"$odd\"\n"
	    "logbroker topics -o prometheus --checkpoint cp --checkpoint \"$odd\" --checkpoint cp >out\n"
	    "grep -v '^#\\|seconds' out | grep '\"cp\"\\|lag'; grep -c '^[a-z_]*timestamp' out",
	    "logbroker_checkpoint_offset{checkpoint=\"cp\",topic=\"t\",partition=\"0\"} 2\n"
	    "logbroker_checkpoint_log_start_offset{checkpoint=\"cp\",topic=\"t\",partition=\"0\"} 0\n"
	    "logbroker_checkpoint_lag_records{checkpoint=\"cp\",topic=\"t\",partition=\"0\"} 1\n"
	    "logbroker_checkpoint_lag_records{checkpoint=\"a\\\"\\\\x0a\\\\x5c\\\\xff\303\251\",topic=\"t\",partition=\"0\"} 1\n"
	    "2\n", NULL },
	{ "an unreadable checkpoint gives no metrics, and one that does not fit the log hides no other",
	    "save() { printf 'logbroker checkpoint 1\\ntopic %s\\npartition %s\\nend\\n' $2 \"$3\" >$1; }\n"
	    "save good t '0 0'; save topic unknown '0 0'; save partition t '9 0'; save beyond t '0 1'; head -n 3 good >cut\n"
	    "for bad in missing cut topic partition beyond; do\n"
	    "  logbroker topics -o prometheus --checkpoint good --checkpoint $bad >out 2>err\n"
	    "  echo $? $(grep -c $bad err) $(grep -c 'lag_records.*good' out) $(grep -c \"^log.*incomplete.*$bad\" out)\n"
	    "done",
	    "2 1 0 0\n2 1 0 0\n3 1 1 1\n3 1 1 1\n3 1 1 1\n", NULL },
	{ "the mode stays",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "for mode in 600 664; do chmod $mode cp; logbroker consume --checkpoint cp t >out; stat -c %a cp* | uniq; done",
	    "600\n664\n", NULL },
	{ "a first checkpoint belongs to the owner of its directory",
	    "mkdir d; [ $(id -u) != 0 ] || chown 4711:4712 d; seq 3 | logbroker produce t\n"
	    "logbroker consume -p 0 --checkpoint d/cp t >out; stat -c %u:%g d d/* | uniq -c | awk '{ print $1 }'",
	    "4\n", NULL },
	{ "a second run works on NFS",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 LD_PRELOAD=$build/tests/faults/nfs_preload.so \\\n"
	    "  logbroker consume --checkpoint cp t 2>&1",
	    "3\n", NULL },
	{ "output that cannot be flushed does not count as read",
	    "seq 3 | logbroker produce t\n"
	    "NFS_FULL=1 ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 LD_PRELOAD=$build/tests/faults/nfs_preload.so \\\n"
	    "  logbroker consume --checkpoint cp t >out; echo exit $?; positions",
	    "exit 1\n0\n", "cannot flush standard output" },
	/* The command inherits the library, which only our programs can load if it was built with a sanitizer. */
	{ "a command's output that cannot be flushed does not count as read",
	    "seq 3 | logbroker produce t\n"
	    "run() { NFS_FULL=1 ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 \\\n"
	    "  LD_PRELOAD=$build/tests/faults/nfs_preload.so logbroker consume --checkpoint cp $1 'logbroker --version' t; }\n"
	    "for option in --exec --exec-batch --exec-all; do\n"
	    "  run $option >out; apart=$?; run $option >>out 2>&1; echo exit $apart $?\n"
	    "done; positions",
	    "exit 1 1\nexit 1 1\nexit 1 1\n0\n", "cannot flush standard output" },
	/* --linger causes a save after the batch. The kernel reports its error once, so a second flush would succeed. */
	{ "a failed flush is not repeated at the exit",
	    "seq 3 | logbroker produce t\n"
	    "NFS_FULL=1 ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 LD_PRELOAD=$build/tests/faults/nfs_preload.so \\\n"
	    "  logbroker consume --checkpoint cp --linger 0 --exec-batch 'logbroker --version' t >out; echo exit $?; positions",
	    "exit 1\n0\n", "cannot flush standard output" },
};

int
main(void)
{
	return script_main("checkpoint_files", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
