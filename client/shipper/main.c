/* logbroker-journal: copies the system journal into one partition, after the entries stored there. */
#include <sys/wait.h>

#include <err.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>
#include <time.h>
#include <unistd.h>

#include "client/shipper/boots.h"
#include "client/shipper/entries.h"
#include "client/shipper/privacy.h"
#include "common/container.h"

enum { SWEEP_INTERVAL_S = 2, WAIT_MS = 1000 };

static const char usage[] =
    "usage: logbroker-journal ADDRESS TOPIC[/PARTITION] [JOURNALCTL_ARGUMENT...]\n"
    "\n"
    "Stores each entry of the systemd journal as one record, and resumes after the\n"
    "entries that the partition has. See logbroker-journal(8).\n"
    "\n"
    "  ADDRESS              the broker: host:port or unix:/path\n"
    "  TOPIC[/PARTITION]    holds only journal entries; the default partition is 0\n"
    "  JOURNALCTL_ARGUMENT  selects entries, such as --unit=nginx";

/* Splits TOPIC[/PARTITION] in place. */
static bool
parse_target(struct target *target, char *text)
{
	target->topic = strsep(&text, "/");
	if (text != NULL) {
		char *end;
		long long number = strtoll(text, &end, 10);

		if (end == text || *end != '\0' || number < 0 || number > INT32_MAX)
			return false;
		target->partition = (int32_t)number;
	}
	return lb_topic_name_valid(target->topic);
}

static time_t
read_clock_s(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return now.tv_sec;
}

/* Copies the backlog before the first sweep, so that boots arrive in the journal's order. */
static void
copy_backlog(struct boots *boots)
{
	struct entries entries;
	struct cursor cursor;
	const char *entry;

	entries_open(&entries, &(struct entries_query){ .arguments = boots->arguments, .cursor = boots->last.text });
	while ((entry = entries_read(&entries, &cursor)) != NULL)
		boots_take_entry(boots, entry, &cursor, false);
	target_send_batch(boots->target);
	entries_close(&entries);
}

/* Returns when journalctl has exited. */
static void
follow_journal(struct boots *boots, struct entries *entries)
{
	time_t sweep_s = 0;
	struct cursor cursor;
	const char *entry;

	for (;;) {
		if (read_clock_s() >= sweep_s) {
			boots_sweep(boots);
			sweep_s = read_clock_s() + SWEEP_INTERVAL_S;
			/* The first process of a container inherits orphans. */
			while (waitpid(-1, NULL, WNOHANG) > 0)
				continue;
		}
		if (!entries_wait(entries, 0)) {
			target_send_batch(boots->target);
			if (!entries_wait(entries, WAIT_MS))
				continue;
		}
		if ((entry = entries_read(entries, &cursor)) == NULL)
			return;
		boots_take_entry(boots, entry, &cursor, true);
	}
}

int
main(int argc, char **argv)
{
	static struct target target;
	static struct boots boots = { .target = &target };
	static struct entries follower;

	if (argc == 2 && (strcmp(argv[1], "-h") == 0 || strcmp(argv[1], "--help") == 0))
		return puts(usage) >= 0 && fflush(stdout) == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
	if (argc < 3 || !parse_target(&target, argv[2]))
		errx(EX_USAGE, "%s", usage);
	signal(SIGCHLD, SIG_DFL);	/* an inherited SIG_IGN would discard exit statuses */
	container_allow_termination();
	target_open(&target, argv[1]);
	privacy_require_rule(&target);
	boots.arguments = argv + 3;
	boots_resume(&boots);
	copy_backlog(&boots);
	entries_open(&follower, &(struct entries_query){ .arguments = boots.arguments, .cursor = boots.last.text, .follow = true });
	follow_journal(&boots, &follower);
	target_send_batch(&target);
	errx(EXIT_FAILURE, "journalctl has exited");
}
