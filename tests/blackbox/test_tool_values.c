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
	    "  logbroker consume --max-bytes \"$size\" --exec-batch 'wc -l; false' t\n"
	    "done",
	    "100\n100\n102\n102\n153\n", NULL },
	{ "times have fractions, words and several units",
	    "for time in 30 30.5 30m '2 days' 1h30min 1w 99999999999999999999d; do\n"
	    "  echo x | logbroker produce --linger 0.5s --timeout \"$time\" t; printf %s $?\n"
	    "done",
	    "0000022", "up to 6 days" },
	{ "a repeated option is reported",
	    "seq 3 | logbroker produce t; logbroker --timeout 5 consume -n 1 --timeout 6 -n2 -o text -o text t 2>&1\n"
	    "logbroker consume -p 0 -p 1 t2; echo exit $?",
	    "logbroker: --timeout is given twice; using '6' and ignoring '5'\n"
	    "logbroker: -n is given twice; using '2' and ignoring '1'\n1\n2\nexit 2\n", "-p is given twice" },
	{ "a partition is named by -p or after a slash",
	    "echo a | logbroker produce t2/0; echo b | logbroker produce --partition=1 t2\n"
	    "for verb in consume tail 'follow --from beginning -n 1'; do logbroker $verb -p 1 t2; done\n"
	    "for verb in consume produce 'bench fetch'; do logbroker $verb -p 1 t2/0 </dev/null; echo exit $?; done",
	    "b\nb\nb\nexit 2\nexit 2\nexit 2\n", "different partitions" },
	{ "help is a word too",
	    "for words in help 'help produce' '--help tail' 'help nothing' version; do logbroker $words | head -n 1; done | "
	    "cut -c -21 |\n"
	    "  sed 's/ [0-9].*//'",
	    "usage: logbroker [opt\nusage: logbroker prod\nusage: logbroker tail\nlogbroker\n", "no verb 'nothing'" },
	{ "a local time needs a known zone",
	    "for when in 14:05 '14:05 UTC' 5m; do TZ=Europe/Nowhere logbroker consume --since \"$when\" t; echo exit $?; done",
	    "exit 2\nexit 0\nexit 0\n", "TZ in the environment" },
};

int
main(void)
{
	return script_main("tool_values", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
