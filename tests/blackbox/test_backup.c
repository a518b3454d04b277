/* What a backup copies, and what it refuses to replace. */
#include "tests/blackbox/backup_script.h"
#include "tests/kit/unit.h"

/* `sample LAST` prints some call numbers up to LAST. It always has LAST and the first syncfs, whose outcomes are known. */
#define SAMPLE \
	"find_syncfs() { grep -n -m1 ^syncfs calls | cut -d: -f1; }; step=${LOGBROKER_TEST_SAMPLE:-1}\n" \
	"sample() { { seq $((1 + ${LOGBROKER_TEST_START:-0} % step)) $step $1; find_syncfs; echo $1; } | sort -nu; }\n"

static const struct script scripts[] = {
	{ "later runs copy only new records, also after a restore", SMALL_SEGMENTS
	    "put 1 25; try lb backup b; put 26 27; try lb backup b; try lb backup b\n"
	    "switch b; holds 1 27; put 28 30; lb backup -o jsonl b; head -1 out; lb restore -o json b r; tr -cd '[{}]\\n' <out",
	    "t/0: start 0, end 25, 2500 bytes copied\nexit 0\nt/0: start 0, end 27, 200 bytes copied\nexit 0\n"
	    "t/0: start 0, end 27, 0 bytes copied\nexit 0\nok\n"
	    "{\"topic\":\"t\",\"partition\":0,\"log_start\":0,\"log_end\":30,\"copied_bytes\":300}\n[{}{}{}]\n",
	    NULL },
	{ "acknowledged records are flushed and copied, and unused space stays out", SETUP
	    "configure 'visibility = written' 'flush_interval = off' 'write_mode = mapped'; put 1 3\n"
	    "echo later | logbroker produce t; try lb backup b",
	    "t/0: start 0, end 4, 313 bytes copied\nexit 0\n", NULL },
	{ "every file and directory is flushed before the list", SMALL_SEGMENTS
	    "put 1 25; mkdir p; lb backup p/b; tac calls | sed '1,/^rename/d; /^write/,$d' >flushed\n"
	    "for f in $(find p -printf '%f\\n'); do grep -qx \"fsync $f\" flushed || echo $f; done",
	    "backup.list\n", NULL },
	{ "a damaged record is named and not copied", SMALL_SEGMENTS
	    "put 1 5; lb backup b; put 6 25; for place in '00.log 950' '10.log 3' '10.log 104' '20.log 499'; do\n"
	    "  flip data/t-0/*$place; try lb backup b 2>err; grep -o 'damaged at offset [0-9]*' err; flip data/t-0/*$place\n"
	    "done | sort -u; switch b; holds 1 5",
	    "damaged at offset 10\ndamaged at offset 11\ndamaged at offset 24\ndamaged at offset 9\nexit 6\n"
	    "t/0: start 0, end 5, 0 bytes copied\nok\n", NULL },
	{ "records larger than the copy's buffer are verified", SETUP
	    "for n in 262133 600000 5; do head -c $n /dev/zero | tr '\\0' x; echo; done | logbroker produce t; try lb backup b\n"
	    "flip data/t-0/$first 700000; try lb backup c",
	    "t/0: start 0, end 3, 862162 bytes copied\nexit 0\nexit 6\n", "damaged at offset 1 (byte 262141)" },
	{ "damage in a copied part of the source never advises removing the copy", SETUP
	    "put 1 3; lb backup b; flip data/t-0/$first 150; put 4 5; try lb backup b 2>err; grep -c remove err; cat err >&2\n"
	    "try lb backup --keep-damaged b; switch b; holds 1 3",
	    "t/0: start 0, end 3, 0 bytes copied\nexit 6\n0\nt/0: start 0, end 3, 0 bytes copied\nexit 6\nok\n",
	    "run logbroker verify" },
	{ "damage in an earlier copy is replaced from the source", SMALL_SEGMENTS
	    "put 1 25; lb backup b; flip b/t-0/$first 150; flip b/t-0/*20.log 150; flip b/broker.ini.1 5; put 26 26\n"
	    "try lb backup --quick b; try lb backup b; switch b; holds 1 26",
	    "t/0: start 0, end 26, 100 bytes copied\nexit 0\nt/0: start 0, end 26, 1600 bytes copied\nexit 0\nok\n",
	    "00.log is damaged: wrong checksum" },
	{ "a destination may refuse modes and times", SETUP
	    "put 1 3; export INTERRUPT_ATTRIBUTES=1; try lb backup b; try lb backup b; try lb restore b r",
	    "t/0: start 0, end 3, 300 bytes copied\nexit 0\nt/0: start 0, end 3, 0 bytes copied\nexit 0\n"
	    "t/0: start 0, end 3, 300 bytes copied\nexit 0\n", "cannot set modes or times in b" },
	{ "retention that overtakes the copy moves the start", SMALL_SEGMENTS
	    "put 1 45\n"
	    "try at \"write $first\" 'echo retention_bytes = 2000B >>broker.ini; logbroker reload\n"
	    "  while [ -e data/t-0/*20.log ]; do sleep 0.02; done' backup b\n"
	    "ls b/t-0 | grep -c log; switch b; holds 31 45",
	    "t/0: start 30, end 45, 2500 bytes copied\nexit 0\n2\nok\n",
	    "t-0: retention overtook the copy; the backup starts at offset 30 instead of 0" },
	{ "another broker's backup stays unchanged", SETUP
	    "put 1 3; lb backup b; cp -a b saved; broker stop; rm -r data; broker start; put 1 5\n"
	    "try lb backup b; diff -r b saved",
	    "exit 8\n", "b holds another broker's backup" },
	{ "a new log replaces the copy only on request", SETUP
	    "put 1 3; lb backup b; broker stop; rm -r data/t-0 data/known; broker start; put 1 5\n"
	    "try lb backup b; rm -r b/t-0; try lb backup b",
	    "t/0: start 0, end 3, 0 bytes copied\nexit 8\nt/0: start 0, end 5, 500 bytes copied\nexit 0\n",
	    "remove b/t-0 to give up the old copy" },
	{ "a log that was set back does not replace newer records", SMALL_SEGMENTS
	    "put 1 3; lb backup a; put 4 5; lb backup b; put 6 15; lb backup c; switch a; try lb backup b\n"
	    "put 104 105; try lb backup b; put 106 107; try lb backup b\n"
	    "switch b; put 6 15; try lb backup c; holds 1 15",
	    "t/0: start 0, end 5, 0 bytes copied\nexit 8\nt/0: start 0, end 5, 0 bytes copied\nexit 8\n"
	    "t/0: start 0, end 5, 0 bytes copied\nexit 8\nt/0: start 0, end 15, 0 bytes copied\nexit 8\nok\n",
	    "does not continue its backup" },
	{ "a missing segment keeps the previous copy while other logs go on", SMALL_SEGMENTS
	    "put 1 15; lb backup b; rm data/t-0/$first; echo x | logbroker produce -a forced -p 0 t2\n"
	    "try lb backup b; switch b; holds 1 15; logbroker consume t2",
	    "t/0: start 0, end 15, 0 bytes copied\nexit 6\nok\nx\n", "00.log is missing; run logbroker verify" },
	{ "a closed partition is reported by backup and restore", SETUP
	    "put 1 3; lb backup b; broker stop; rm data/t-0/$first; broker start\n"
	    "try lb backup b; try lb backup new; try lb restore new r",
	    "t/0: start 0, end 3, 0 bytes copied\nexit 7\nexit 7\nexit 7\n", "t-0 is not in the backup" },
	{ "a lost broker.ini keeps its copy", SETUP
	    "lb backup b; mv broker.ini saved; lb backup b; echo exit $?; lb restore b r; cmp saved r/broker.ini 2>&1",
	    "exit 7\n", "broker.ini was not copied" },
	{ "a broker.ini that the broker has not loaded is not copied", SETUP
	    "cp broker.ini saved; : >broker.ini; lb backup b; echo exit $?; ls b | grep -c broker.ini\n"
	    "cp saved broker.ini; lb backup b; printf '[topic t]\\nretention_age = 9d\\n' >>broker.ini; lb backup b; echo exit $?\n"
	    "lb restore b r; cmp saved r/broker.ini 2>&1; broker reloads; logbroker reload >out; lb backup b; echo exit $?",
	    "exit 7\n0\nexit 7\nexit 0\n", "is not what the broker has loaded" },
	{ "an edited broker.ini with the same meaning is copied", SETUP
	    "configure 'retention_age = 48h'; sed -i s/48h/2d/ broker.ini; printf '; note\\nwrite_mode = file\\n' >>broker.ini\n"
	    "lb backup b; echo exit $?; lb restore b r; cmp broker.ini r/broker.ini 2>&1\n"
	    "echo wrong >>broker.ini; lb backup b; echo exit $?",
	    "exit 0\nexit 7\n", "is not what the broker has loaded" },
	{ "a backup does not apply an edited broker.ini", SETUP
	    "configure 'retention_age = 2d'; sed -i s/2d/3d/ broker.ini; lb backup b; echo exit $?\n"
	    "broker reloads; logbroker reload | grep -c '2d -> 3d'",
	    "exit 7\n1\n", "is not what the broker has loaded" },
	{ "an edit that waits for a restart is not copied", SETUP
	    "sed -i '/^.topics.$/a new = 1' broker.ini; logsupervisor -t -f broker.ini >out 2>&1 || cat out; "
	    "lb backup b; echo exit $?",
	    "exit 7\n", "is not what the broker has loaded" },
	{ "other files are never touched", SETUP
	    "mkdir d; touch d/mine; try lb backup d; ls d; try lb backup data\n"
	    "lb backup b; touch b/notes.1; lb backup b; ls b/notes.1 b/t-0/manifest*",
	    "exit 2\nmine\nexit 2\nb/notes.1\nb/t-0/manifest.2\n", "d is not empty and is not a backup" },
	{ "a destination inside the data directory is not created", SETUP
	    "ln -s data link; for d in data/b link/t-0/b/ data2; do lb backup $d; echo $?; done; find data -name b",
	    "2\n2\n0\n", "data/b is inside the data directory" },
	{ "a destination without its parent gets a remedy", SETUP
	    "try lb backup a/b",
	    "exit 1\n", "a/b: No such file or directory; check the path" },
	{ "only zeros may follow the records of a sealed segment", SMALL_SEGMENTS
	    "put 1 15; truncate -s 2000 data/t-0/$first; try lb backup b; echo x >>data/t-0/$first; try lb backup c\n"
	    "switch b; holds 1 15",
	    "t/0: start 0, end 15, 1500 bytes copied\nexit 0\nexit 6\nok\n", "00.log is damaged" },
	{ "damage in a restored manifest does not look like a torn append", SMALL_SEGMENTS
	    "put 1 35; lb backup b; lb restore b r; printf x | dd of=r/t-0/manifest bs=1 seek=93 conv=notrunc\n"
	    "logbroker verify r >&2",
	    "", "the manifest is damaged" },
	{ "another directory at the path of the data is refused", SETUP
	    "mv data moved; cp -a moved data; try lb backup b; rm -r data; mv moved data",
	    "exit 1\n", "cannot reach the broker's files" },
	{ "a running backup excludes other runs", SETUP
	    "at 'syncfs *' 'logbroker backup b; echo $? >codes; logbroker restore b r; echo $? >>codes' backup b\n"
	    "echo $?; cat codes",
	    "0\n9\n9\n", "b is in use by another backup or restore" },
	{ "a failure or a kill at any call leaves a valid backup", SMALL_SEGMENTS SAMPLE
	    "put 1 15; lb backup old; configure 'retention_bytes = 2000B'; put 16 25; await test ! -e data/t-0/$first\n"
	    "cp -a old b; rm calls; lb backup b; cut -d' ' -f1 calls | uniq | xargs\n"
	    "for n in $(sample $(wc -l <calls)); do for how in false \"$die\"; do\n"
	    "  rm -rf b r; cp -a old b; at $n \"$how\" backup b && echo unnoticed; try lb restore b r\n"
	    "done; done | sort -u",
	    "write syncfs fsync rename fsync unlink\nexit 0\nt/0: start 0, end 15, 1500 bytes copied\n"
	    "t/0: start 10, end 25, 1500 bytes copied\n",
	    "b still holds the previous one" },
	{ "a run reports the records that it drops or has missed", SMALL_SEGMENTS
	    "put 1 15; lb backup b; configure 'retention_bytes = 2000B'; put 16 25; await test ! -e data/t-0/$first\n"
	    "say() { try lb backup b 2>err; grep -o 'the backup.*)' err; }\n"
	    "say; say; put 26 27; logbroker trim --all --apply t >out 2>&1; say; put 28 28; say; rm -r b/t-0; say",
	    "t/0: start 10, end 25, 1000 bytes copied\nexit 0\nthe backup drops 10 records (offsets 0 to 9)\n"
	    "t/0: start 10, end 25, 0 bytes copied\nexit 0\n"
	    "t/0: start 27, end 27, 0 bytes copied\nexit 0\nthe backup drops 15 records (offsets 10 to 24)\n"
	    "the backup has missed 2 records (offsets 25 to 26)\nt/0: start 27, end 28, 100 bytes copied\nexit 0\n"
	    "t/0: start 27, end 28, 100 bytes copied\nexit 0\n"
	    "the backup gives up its earlier copy of 1 record (offsets 27 to 27)\n",
	    NULL },
	{ "a run that continues an older generation leaves the newer one intact", SETUP
	    "put 1 3; lb backup b; cp -al b older; put 4 9; lb backup b; mv b newer\n"
	    "switch older; put 104 105; cp -al older b; try lb backup b; switch newer; holds 1 9; switch older; holds 1 3",
	    "t/0: start 0, end 5, 200 bytes copied\nexit 0\nok\nok\n", NULL },
	{ "a failure or a kill at any call changes no file that has another link", SETUP SAMPLE
	    "put 1 3; lb backup old; put 4 5; show() { find old -type f -printf '%p %s %T@ %m\\n' -exec cksum {} +; }\n"
	    "show >before; cp -al old b; rm calls; lb backup b; grep -A1 'fsync segment.tmp' calls | cut -d' ' -f1 | xargs\n"
	    "for n in $(sample $(find_syncfs)); do\n"
	    "  for how in false \"$die\"; do rm -rf b r; cp -al old b; at $n \"$how\" backup b && echo unnoticed\n"
	    "    try lb restore b r; done; done | sort -u\n"
	    "touch b/t-0/segment.tmp; lb backup b; find b -name '*.tmp'; show | diff before -",
	    "fsync rename\nexit 0\nt/0: start 0, end 3, 300 bytes copied\n", "b still holds the previous one" },
	{ "a killed first run is no backup and can be repeated", SETUP
	    "put 1 3; at \"write $first\" \"$die\" backup b; try lb restore b r; try lb backup b",
	    "exit 2\nt/0: start 0, end 3, 300 bytes copied\nexit 0\n", "b holds no finished backup" },
};

int
main(void)
{
	unit_work_in_memory();	/* each syncfs would wait for all other writers of the disk */
	return script_main("backup", scripts, sizeof(scripts) / sizeof(scripts[0]));
}
