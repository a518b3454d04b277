/*
 * Option values as people write them.
 */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "tail -n 0 writes only new records",
	    "seq 3 | logbroker produce t; logbroker tail -n 0 t || exit\n"
	    "logbroker tail -n 0 -f --checkpoint cp t >out &\n"
	    "await grep -q partition cp; echo new | logbroker produce t; await test -s out; kill $!; wait; cat out",
	    "new\n", NULL },
	{ "sizes have decimal and binary units",
	    "seq -f %02g 0 99 >in; logbroker produce t in in\n"
	    "for size in 1000 1kB 1K 1KiB '1.5 KiB'; do\n"
	    "  logbroker consume --max-bytes \"$size\" --exec 'wc -l; false' t\n"
	    "done",
	    "100\n100\n102\n102\n153\n", NULL },
	{ "times have fractions, words and several units",
	    "for time in 30 30.5 30m '2 days' 1h30min 1w 99999999999999999999d; do\n"
	    "  echo x | logbroker produce --linger 0.5s --timeout \"$time\" t; printf %s $?\n"
	    "done",
	    "0000022", "up to 6 days" },
};

int
main(void)
{
	return script_main("tool_values", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
