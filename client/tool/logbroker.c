/*
 * `logbroker VERB`: what a person or a script does with a broker. This file holds the verbs' table and starts one.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "client/tool/cli/complete.h"
#include "client/tool/cli/init.h"
#include "client/tool/cli/verb.h"

static const struct verb verbs[] = {
	{ "produce", "TOPIC [FILE...]", "send records, from files or standard input",
	    "  logbroker produce events < events.txt\n"
	    "  tail -n 0 -F app.log |\n"
	    "    logbroker produce --retry --wait-for-space --timeout off --on-bad-record skip -p 0 app-log\n"
	    "      (tail keeps no position: lines that are written while it is not running are never sent)\n"
	    "  logbroker produce --key-delim : orders orders.txt\n"
	    "  logbroker produce --expect 41 accounts/0 event.json\n"
	    "  logbroker produce --framing none -k thumb images cat.jpg dog.jpg\n"
	    "  logbroker consume -o jsonl events/0 | logbroker produce --framing jsonl -p 0 copy\n",
	    VERB_PRODUCE, 1, INT32_MAX, verb_produce },
	{ "consume", "TOPIC[/PARTITION]", "write the existing records to standard output and exit",
	    "  logbroker consume events/0 > copy.txt\n"
	    "  logbroker consume --from -10 events/0\n"
	    "  logbroker consume --from 1000 --to 2000 -o jsonl events/0\n"
	    "  logbroker consume --checkpoint /srv/job/pos --exec ./job events\n"
	    "  logbroker consume --checkpoint /srv/job/pos --exec-all ./report events\n",
	    VERB_CONSUME, 1, 1, verb_consume },
	{ "replay", "TOPIC[/PARTITION]", "the same as consume",
	    "  logbroker replay --framing len32 events/0 > copy.len32\n",
	    VERB_REPLAY, 1, 1, verb_consume },
	{ "follow", "TOPIC[/PARTITION]", "write records to standard output as they arrive",
	    "  logbroker follow events | grep ERROR\n"
	    "  logbroker follow --from earliest -n 1 events\n"
	    "  logbroker follow --checkpoint /srv/job/pos --exec ./job events\n",
	    VERB_FOLLOW, 1, 1, verb_consume },
	{ "tail", "TOPIC[/PARTITION]", "write the last records to standard output",
	    "  logbroker tail events\n"
	    "  logbroker tail -n 100 -f events/0\n",
	    VERB_TAIL, 1, 1, verb_consume },
	{ "topics", "[TOPIC...]", "list partitions and their offsets",
	    "  logbroker topics\n"
	    "  logbroker topics -o json events orders\n"
	    "  logbroker topics --checkpoint /var/lib/job/events\n"
	    "  logbroker topics --checkpoint /var/lib/job/events -o prometheus\n",
	    VERB_TOPICS, 0, INT32_MAX, verb_topics },
	{ "seek", "TOPIC[/PARTITION]", "show how a reader's saved positions would move; --apply moves them",
	    "  logbroker seek --checkpoint /var/lib/mailer orders --since '2026-01-31 14:00'\n"
	    "  logbroker seek --checkpoint /var/lib/mailer orders/0 --to 269 --apply\n"
	    "  logbroker seek --checkpoint /srv/job/pos events --at-most 0:17,1:250 --apply\n",
	    VERB_SEEK, 1, 1, verb_seek },
	{ "ping", "", "check that the broker answers, and print the response time",
	    "  logbroker -b unix:/run/logbroker/broker.sock --timeout 2s ping\n"
	    "  logbroker ping --check\n",
	    VERB_PING, 0, 0, verb_ping },
	{ "dump", "PATH...", "show the records of segment files, partition directories or data directories",
	    "  logbroker dump /var/lib/logbroker/events-0\n"
	    "  logbroker dump --payload --from 1000 -n 10 /var/lib/logbroker/events-0\n"
	    "  logbroker dump --framing len32 saved.cut | logbroker produce --framing len32 events\n",
	    VERB_DUMP, 1, INT32_MAX, verb_dump },
	{ "verify", "PATH...", "check every record of segment files, partition directories or data directories",
	    "  logbroker verify /var/lib/logbroker\n"
	    "  logbroker verify -o json /var/lib/logbroker/events-0\n",
	    VERB_VERIFY, 1, INT32_MAX, verb_verify },
	{ "repair", "PATH...", "show torn ends and lost segments; --apply cuts the ends and accepts the losses",
	    "  logbroker repair /var/lib/logbroker\n"
	    "  logbroker repair --apply /var/lib/logbroker/events-0\n"
	    "  logbroker repair --drop-damaged /var/lib/logbroker/events-0\n",
	    VERB_REPAIR, 1, INT32_MAX, verb_repair },
	{ "status", "", "show the broker's clients, workers, partitions and disk",
	    "  logbroker status\n"
	    "  logbroker --control /run/logbroker/control.sock status --watch\n"
	    "  logbroker status -o json | jq '.workers[] | select(.state != \"serving\")'\n"
	    "  logbroker status --check --timeout 10s\n",
	    VERB_STATUS, 0, 0, verb_status },
	{ "clients", "[TOPIC]", "list connected readers and writers, with position and lag",
	    "  logbroker clients --summary\n"
	    "  logbroker clients events\n"
	    "  logbroker clients -o json | jq '.[] | select(.lag > 1000)'\n",
	    VERB_CLIENTS, 0, 1, verb_clients },
	{ "restart-worker", "N | --all", "replace worker processes without disconnecting clients",
	    "  logbroker restart-worker 0\n"
	    "  logbroker restart-worker --all\n",
	    VERB_RESTART_WORKER, 0, 1, verb_restart_worker },
	{ "reload", "", "reload broker.ini and report the result",
	    "  logsupervisor -t -f /etc/logbroker/broker.ini\n"
	    "      (read its warnings first: a lowered retention limit removes records)\n"
	    "  logbroker reload\n"
	    "  logbroker reload --strict && systemctl restart logbroker\n",
	    VERB_RELOAD, 0, 0, verb_reload },
	{ "trim", "TOPIC[/PARTITION]", "show which old segments can go; --apply removes them",
	    "  logbroker trim events --before 7d\n"
	    "  logbroker trim events/0 --before 1000000 --apply\n"
	    "  logbroker trim scratch --all --apply\n",
	    VERB_TRIM, 1, 1, verb_trim },
	{ "backup", "DEST", "copy a running broker's logs and broker.ini, or update the copy",
	    "  logbroker backup /backup/logbroker\n"
	    "  logbroker backup --continuous --state /var/lib/logbroker-backup rclone:vault:logbroker\n",
	    VERB_BACKUP, 1, 1, verb_backup },
	{ "restore", "DEST DATA_DIR", "verify a backup and copy it into an empty data directory",
	    "  logbroker restore /backup/logbroker /var/lib/logbroker\n"
	    "  logbroker restore --list rclone:vault:logbroker\n"
	    "  logbroker restore --at 14:05 --positions /root/positions rclone:vault:logbroker /var/lib/logbroker\n",
	    VERB_RESTORE, 2, 2, verb_restore },
	{ "bench", "MODE TOPIC", "measure produce, fetch or e2e (end to end); test records stay in TOPIC",
	    "  logbroker bench produce scratch\n"
	    "  logbroker bench produce --connections 64 --batch-records 1 --in-flight 1 scratch\n"
	    "  logbroker bench fetch scratch\n"
	    "  logbroker bench e2e --rate 10000 --duration 1min -o json scratch\n",
	    VERB_BENCH, 2, 2, verb_bench },
	{ .name = NULL },
};

static void
print_verbs(const char *heading, unsigned bits)
{
	printf("\n%s:\n", heading);
	for (const struct verb *verb = verbs; verb->name != NULL; verb++)
		if ((verb->bit & bits) != 0)
			printf("  %-14s %-17s %s\n", verb->name, verb->operands, verb->summary);
}

static void
print_program_help(void)
{
	const unsigned records = VERB_PRODUCE | VERB_READERS | VERB_TOPICS | VERB_SEEK;
	const unsigned files = VERB_BACKUP | VERB_RESTORE | VERB_OFFLINE;

	printf("usage: logbroker [options] VERB ...\n");
	print_verbs("Write and read records", records);
	print_verbs("Watch and operate the broker", ~(records | files));
	print_verbs("Back up and repair", files);
	printf("\nCommon options (backup, clients, status, restart-worker, reload and trim use --control instead of -b;\n"
	    "dump, verify, repair and restore take neither, and no --timeout):\n");
	options_print(NULL);
	printf("\nSee logbroker VERB -h for one verb, and man logbroker for the manual.\n");
}

static void
print_verb_help(const struct verb *verb)
{
	printf("usage: logbroker %s [options]%s%s\n\n%c%s.\n\nOptions:\n", verb->name, verb->operands[0] ? " " : "",
	    verb->operands, verb->summary[0] - 'a' + 'A', verb->summary + 1);
	options_print(verb);
	printf("\nExamples:\n%s", verb->examples);
}

/* Help that cannot be written is told by the exit code; a reader that went away is no error. */
static int
end_of_help(void)
{
	return fflush(stdout) == 0 || errno == EPIPE ? TOOL_DONE : TOOL_INTERNAL;
}

/*
 * A standard descriptor that was closed for us must not become a socket. In its place stands one that fails the way a
 * closed one does.
 */
static void
occupy_standard_descriptors(void)
{
	for (int fd = 0; fd <= STDERR_FILENO; fd++) {
		if (fcntl(fd, F_GETFD) < 0 && open("/dev/null", fd == STDIN_FILENO ? O_WRONLY : O_RDONLY) != fd)
			_exit(TOOL_INTERNAL);
	}
}

int
main(int argc, char **argv)
{
	const struct verb *verb;
	struct options options;

	occupy_standard_descriptors();
	signal(SIGPIPE, SIG_IGN);
	if (argc > 2 && strcmp(argv[1], "--complete") == 0) {
		complete_print(verbs, argv + 2);
		return end_of_help();
	}
	switch (options_read(argc, argv, verbs, &verb, &options)) {
	case OPTIONS_RUN:
		return init_fork_if_first() == 0 ? verb->run(&options) : TOOL_INTERNAL;
	case OPTIONS_HELP:
		if (verb == NULL)
			print_program_help();
		else
			print_verb_help(verb);
		return end_of_help();
	case OPTIONS_VERSION:
		printf("logbroker %s\n", PACKAGE_VERSION);
		return end_of_help();
	case OPTIONS_WRONG:
		break;
	}
	return TOOL_USAGE;
}
