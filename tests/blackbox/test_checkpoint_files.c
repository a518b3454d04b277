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
	{ "invisible mistakes are named",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "for edit in '3s/$/ /' '2s/ /\\t/' '3s/ /\\xc2\\xa0/'; do\n"
	    "  sed \"$edit\" cp >edited; logbroker consume --checkpoint edited t 2>&1 | grep -o 'extra space\\|no-break space'\n"
	    "done",
	    "extra space\nextra space\nno-break space\n", NULL },
	{ "the mode stays",
	    "seq 3 | logbroker produce t; logbroker consume -n 2 --checkpoint cp t >out\n"
	    "for mode in 600 664; do chmod $mode cp; logbroker consume --checkpoint cp t >out; stat -c %a cp* | uniq; done",
	    "600\n664\n", NULL },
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
};

int
main(void)
{
	return script_main("checkpoint_files", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
