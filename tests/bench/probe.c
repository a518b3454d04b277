/* The command line of the probe. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sysexits.h>

enum { ARGUMENTS_MAX = 4 };

static const struct command {
	const char *name;
	void (*run)(const long *arguments);
	int count;
	const char *usage;
} commands[] = {
	{ "bare-write", bare_write, 4, "MS RECORD_BYTES BATCH_RECORDS BATCHES_PER_FLUSH" },
	{ "bare-forced", bare_forced, 1, "MS" },
	{ "bare-sendfile", bare_sendfile, 1, "MS" },
	{ "bare-relay", bare_relay, 1, "MS" },
	{ "produce", raw_produce, 2, "MS PORT" },
	{ "fetch", raw_fetch, 2, "MS PORT" },
	{ "alternate", raw_alternate, 3, "MS PORT PARTITION" },
	{ "hold", raw_hold, 2, "PORT CONNECTIONS" },
	{ "replay", raw_replay, 1, "PORT" },
	{ "recover", raw_recover, 2, "PORT WORKER_PID" },
	{ "kafka", kafka_produce, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ 0 },
};

static long
parse_number(const char *text)
{
	char *end;
	long number = strtol(text, &end, 10);

	if (end == text || *end != '\0' || number < 0 || number > INT32_MAX)
		errx(EX_USAGE, "'%s' is not a number from 0 to %d", text, INT32_MAX);
	return number;
}

int
main(int argc, char **argv)
{
	long arguments[ARGUMENTS_MAX];

	setlinebuf(stdout);
	for (const struct command *command = commands; command->name != NULL; command++) {
		if (argc != command->count + 2 || strcmp(argv[1], command->name) != 0)
			continue;
		for (int i = 0; i < command->count; i++)
			arguments[i] = parse_number(argv[i + 2]);
		command->run(arguments);
		return 0;
	}
	for (const struct command *command = commands; command->name != NULL; command++)
		fprintf(stderr, "usage: probe %s %s\n", command->name, command->usage);
	return EX_USAGE;
}
