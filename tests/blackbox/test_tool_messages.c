/* Messages of the tool that depend on the broker's state. */
#include "tests/kit/script.h"

static const struct script scripts[] = {
	{ "an unknown topic is reported with the known ones",
	    "for verb in produce consume follow topics; do\n"
	    "  echo x | logbroker $verb u 2>&1 | grep -c \"unknown topic 'u' .*(known: t, t2).*restart\"\n"
	    "done",
	    "1\n1\n1\n1\n", NULL },
	{ "an unknown partition is reported with the highest one",
	    "logbroker consume t/1; echo exit $?",
	    "exit 3\n", "highest partition is 0" },
};

int
main(void)
{
	return script_main("tool_messages", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
