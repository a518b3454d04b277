/* How the reading verbs size and print their batches. */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "--memory limits the size of a batch",
	    "seq 100000 120000 >in; logbroker produce -p 0 t2 <in\n"
	    "logbroker replay --memory 64K --exec-batch 'test $(tee -a out | wc -c) -le 32768' t2 && cmp in out; echo exit $?\n"
	    "logbroker replay --memory 63K t2; echo exit $?",
	    "exit 0\nexit 2\n", "at least 64KiB" },
	{ "JSON has every offset, in batches that begin anywhere",
	    "seq 0 1100 | logbroker produce -p 1 t2\n"
	    "seq 0 1100 | sed 's/.*/{\"topic\":\"t2\",\"partition\":1,\"offset\":&,\"payload\":\"&\"}/' >expected\n"
	    "logbroker replay -o jsonl --max-bytes 777 t2 | cmp - expected; echo exit $?",
	    "exit 0\n", "" },
	{ "JSON escapes a character at every position",
	    "for c in '\"' '\\\\' '\\037' '\\177' '\\302\\205' '\\303\\251'; do for n in $(seq 0 36) 4095 4096; do\n"
	    "printf \"%${n}s$c%$((36 - n % 37))s\\n\"; done; done >in; logbroker produce -p 0 t2 <in\n"
	    "LC_ALL=C sed 's/[\"\\\\]/\\\\&/; s/\\x1f/\\\\u001f/; s/\\x7f/\\\\u007f/; s/\\xc2\\x85/\\\\u0085/; "
	    "s/.*/\"&\"}/' in >expected\n"
	    "logbroker replay -o jsonl t2 | cut -d: -f5 | cmp - expected && wc -l <expected",
	    "234\n", "" },
};

int
main(void)
{
	return script_main("read_batches", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
