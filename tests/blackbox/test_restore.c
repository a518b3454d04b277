/* What a restore keeps, and what it refuses. */
#include "tests/blackbox/backup_script.h"
#include "tests/kit/unit.h"

static const struct script scripts[] = {
	{ "files keep their bytes and times", SMALL_SEGMENTS
	    "put 1 25; broker stop; broker start; echo steps >data/clock.steps; touch -d 2020-01-01 data/t-0/*.log\n"
	    "lb backup b; try lb restore b r\n"
	    "diff -r -x lock -x known -x clock.seen -x '*.stopped' -x broker.ini -x manifest data r\n"
	    "for d in data r; do stat -c %y $d/t-0/0* | cksum; done | uniq | wc -l\n"
	    "for d in data r; do od -An -j44 -N40 $d/t-0/manifest | cksum; done | uniq | wc -l",
	    "t/0: start 0, end 25, 2500 bytes copied\nexit 0\n1\n1\n", NULL },
	{ "restored records are found by their time", SMALL_SEGMENTS
	    "put 1 25; broker stop; broker start; lb backup b; switch b\n"
	    "logbroker consume --until 1h t | wc -l; logbroker consume --since 1h t | wc -l",
	    "0\n25\n", NULL },
	{ "a flipped bit in any file is found before anything is written", SETUP
	    "put 1 3; broker stop; broker start; lb backup b\n"
	    "for f in b/backup.list b/broker.ini.1 b/t-0/*; do cp $f saved\n"
	    "  flip $f 19\n"
	    "  try lb restore b r 2>err; grep -c \"$f is damaged\" err; ls -d r; mv saved $f\n"
	    "done",
	    "exit 6\n1\nexit 6\n1\nexit 6\n1\nexit 6\n1\nexit 6\n1\n", NULL },
	{ "the next backup replaces missing and short files", SMALL_SEGMENTS
	    "put 1 25; lb backup b; rm b/t-0/$first; truncate -s 7 b/t-0/*10.log; try lb restore b r\n"
	    "try lb backup b; switch b; holds 1 25",
	    "exit 6\nt/0: start 0, end 25, 2000 bytes copied\nexit 0\nok\n", "the file is too short" },
	{ "the segments of a damaged backup open by themselves", SMALL_SEGMENTS
	    "put 1 25; lb backup b; broker stop; rm -r data/*; (cd b && cp -p --parents */*.log ../data)\n"
	    "broker start; holds 1 25",
	    "ok\n", NULL },
	{ "only an empty directory is filled", SETUP
	    "lb backup b; mkdir -p r/lost+found; touch r/.mine; try lb restore b r; rm r/.mine; try lb restore b r",
	    "exit 2\nt/0: start 0, end 0, 0 bytes copied\nexit 0\n", "r is not empty: it has '.mine'; restore" },
	{ "the entry in the way is named without control characters", SETUP
	    "lb backup b; mkdir r; touch \"r/$(printf 'a\\n\\033b')\"; try lb restore b r; try lb restore b b",
	    "exit 2\nexit 2\n", "r is not empty: it has 'a??b'" },
	{ "no broker starts on an unfinished restore", SETUP
	    "put 1 3; lb backup b; rm calls; lb restore b r; cut -d' ' -f1 calls | uniq | xargs; broker stop\n"
	    "for call in \"write $first\" 'rename t2-0' 'rename restore.done'; do\n"
	    "  rm -r data; at \"$call\" \"$die\" restore b data; timeout 60 logsupervisor -f broker.ini; echo exit $?\n"
	    "done; rm -r data; try at \"write $first\" false restore b data; ls data; rm -r data; broker start",
	    "fsync write syncfs fsync rename fsync rename fsync unlink fsync\nexit 1\nexit 1\nexit 1\nexit 1\nlock\n",
	    "logbroker restore has not finished here" },
	{ "every restored file and directory is flushed before it moves into place", SMALL_SEGMENTS
	    "put 1 25; lb backup b; mkdir p; rm calls; lb restore b p/r; sed '/^rename/,$d' calls >flushed\n"
	    "for f in $(find p -printf '%f\\n'); do grep -qx \"fsync $f\" flushed || echo $f; done",
	    "", NULL },
	{ "a record that was copied with damage is restored and named", SMALL_SEGMENTS
	    "put 1 25; flip data/t-0/$first 250; try lb backup --keep-damaged b; try lb restore b r; "
	    "cmp data/t-0/$first r/t-0/$first\n"
	    "put 26 26; try lb backup b; try lb backup --keep-damaged b",
	    "t/0: start 0, end 25, 2500 bytes copied\nexit 6\nt/0: start 0, end 25, 2500 bytes copied\nexit 6\n"
	    "t/0: start 0, end 25, 0 bytes copied\nexit 6\nt/0: start 0, end 26, 100 bytes copied\nexit 6\n",
	    "the backup was made from a damaged log" },
	{ "links in a backup are not followed", SETUP
	    "put 1 3; lb backup b; put 4 5; for f in t-0 t-0/$first; do\n"
	    "  mv b/$f moved; ln -s $PWD/moved b/$f; try lb restore b r; rm b/$f; mv moved b/$f\n"
	    "done; mv b/t-0 moved; ln -s ../moved b/t-0; try lb backup b; wc -c <moved/$first",
	    "exit 6\nexit 6\nexit 1\n300\n", NULL },
};

int
main(void)
{
	unit_work_in_memory();	/* each syncfs would wait for all other writers of the disk */
	return script_main("restore", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
