/* Accepting a loss, and keeping the backup safe from verify and repair. */
#include "tests/blackbox/backup_script.h"

static const struct script scripts[] = {
	{ "an accepted loss does not remove the only copy", SMALL_SEGMENTS
	    "put 1 15; lb backup b; broker stop; rm data/t-0/$first; lb repair --apply data; broker start\n"
	    "try lb backup b; try lb backup new; switch b; holds 1 15",
	    "t/0: start 0, end 15, 0 bytes copied\nexit 8\nt/0: start 10, end 15, 500 bytes copied\nexit 0\nok\n",
	    "keep any backup of this log. A single backup needs a new directory. A continuous backup begins a new folder" },
	{ "verify and repair leave a backup alone", SMALL_SEGMENTS
	    "put 1 25; lb backup b; logbroker verify b b/t-0 | grep -c note; rm b/t-0/*10.log; cp -a b saved\n"
	    "for p in b b/t-0; do try lb verify $p; grep -c 'this is a backup' out; try lb repair --apply $p; done; "
	    "diff -r b saved",
	    "0\nexit 6\n1\nexit 2\nexit 6\n1\nexit 2\n", "b/t-0 is part of a backup" },
	{ "verify advises repair, and repair does not advise itself", SMALL_SEGMENTS
	    "put 1 15; broker stop; truncate -s 150 data/t-0/$first; rm data/t-0/*10.log\n"
	    "for verb in verify 'repair --apply'; do try lb $verb data; grep -c 'repair --apply' out; done\n"
	    "grep -o 'at least 5 records' out; broker start",
	    "exit 6\n2\nexit 6\n0\nat least 5 records\n", "the loss was accepted" },
	{ "the clean-stop marker keeps the offsets of a segment without an index", SMALL_SEGMENTS
	    "put 1 15; seq 20 | logbroker produce -p 0 t2; broker stop; rm data/t-0/*10.*\n"
	    "(cd data/t-0; logbroker repair --apply . >&2); broker start; put 16 16; try lb backup b",
	    "t/0: start 0, end 16, 1100 bytes copied\nexit 0\n", "offsets 10 to 14 are lost" },
};

int
main(void)
{
	return script_main("backup_repair", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
