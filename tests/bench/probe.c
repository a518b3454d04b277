/* The command line of the probe. */
#include "tests/bench/probe.h"

#include <stdio.h>
#include <string.h>
#include <sysexits.h>

enum { ARGUMENTS_MAX = 6 };

static const struct command {
	const char *name;
	void (*run)(const long *arguments);
	int count;
	const char *usage;
} commands[] = {
	{ "bare-write", bare_write, 4, "MS RECORD_BYTES BATCH_RECORDS BATCHES_PER_FLUSH" },
	{ "bare-full", bare_full, 1, "MS" },
	{ "bare-sendfile", bare_sendfile, 1, "MS" },
	{ "bare-subscribe", bare_subscribe, 1, "MS" },
	{ "bare-commit", commit_serve, 1, "MODE" },
	{ "bare-followers", followers_serve, 1, "FOLLOWERS" },
	{ "bare-relay", relay_serve, 0, "" },
	{ "bare-steady", steady_write, 1, "MS" },
	{ "neighbour", day_commit, 1, "MS" },
	{ "stamp", day_stamp, 5, "PORT RECORDS PARTITIONS RATE BATCH_RECORDS" },
	{ "waits", day_measure_waits, 1, "RECORDS" },
	{ "events-fill", events_fill, 3, "PORT PARTITIONS RECORDS_IN_EACH" },
	{ "events-trickle", events_trickle, 3, "PORT PARTITIONS RATE" },
	{ "events-feed", events_feed_backup, 3, "PORT BACKUP_PID ROUNDS" },
	{ "produce", raw_produce, 2, "MS PORT" },
	{ "forced", raw_forced, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "independent", raw_independent, 5, "MS PORT CONNECTIONS PARTITIONS RATE" },
	{ "roaming", raw_roaming, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "singles", raw_singles, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "fetch", raw_fetch, 2, "MS PORT" },
	{ "fetches", raw_fetches, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "sequence", raw_sequence, 3, "MS PORT RECORDS" },
	{ "random", raw_random, 3, "MS PORT RECORDS" },
	{ "connect", raw_connect, 2, "MS PORT" },
	{ "followers", followers_run, 3, "MS PORT FOLLOWERS" },
	{ "crowd", followers_crowd, 2, "PORT FOLLOWERS" },
	{ "delivery", raw_delivery, 3, "MS PORT RATE" },
	{ "hold", raw_hold, 2, "PORT CONNECTIONS" },
	{ "replay", raw_replay, 1, "PORT" },
	{ "http-batches", http_post_batches, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "http-singles", http_post_singles, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "http-random", http_post_random, 5, "MS PORT CONNECTIONS PARTITIONS FORCED" },
	{ "http-events", http_post_events, 5, "MS PORT CONNECTIONS PARTITIONS RATE" },
	{ "http-topics", http_post_to_topics, 6, "MS PORT CONNECTIONS PARTITIONS RATE TOPICS" },
	{ "http-lines", http_post_lines, 3, "MS PORT CONNECTIONS" },
	{ "http-keyed-lines", http_post_keyed_lines, 3, "MS PORT CONNECTIONS" },
	{ "http-shares", http_post_shares, 4, "MS PORT PARTITIONS FORCED" },
	{ "http-pairs", http_post_pairs, 3, "MS PORT FORCED" },
	{ "http-read-singles", http_read_singles, 2, "MS PORT" },
	{ "http-read", http_read, 3, "MS PORT PARTITIONS" },
	{ "http-read-topic", http_read_topic, 2, "MS PORT" },
	{ "http-catch-up", http_catch_up, 3, "MS PORT READERS" },
	{ "http-poll", http_poll, 4, "MS PORT FOLLOWERS PARTITIONS" },
	{ "http-hold", http_hold, 2, "PORT CONNECTIONS" },
	{ "http-hold-topic", http_hold_topic, 2, "PORT CONNECTIONS" },
	{ "kafka-forced", kafka_forced, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "kafka-unforced", kafka_unforced, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "kafka-produce", kafka_produce, 4, "MS PORT CONNECTIONS PARTITIONS" },
	{ "redis-forced", redis_forced, 4, "MS PORT CONNECTIONS STREAMS" },
	{ "redis-singles", redis_singles, 4, "MS PORT CONNECTIONS STREAMS" },
	{ "redis-events", redis_events, 5, "MS PORT CONNECTIONS STREAMS RATE" },
	{ "redis-produce", redis_produce, 4, "MS PORT CONNECTIONS STREAMS" },
	{ "redis-poll", redis_poll, 4, "MS PORT FOLLOWERS STREAMS" },
	{ "redis-delivery", redis_delivery, 3, "MS PORT RATE" },
	{ "redis-read", redis_read, 4, "MS PORT CONNECTIONS STREAMS" },
	{ 0 },
};

int
main(int argc, char **argv)
{
	long arguments[ARGUMENTS_MAX];

	setlinebuf(stdout);
	for (const struct command *command = commands; command->name != NULL; command++) {
		if (argc != command->count + 2 || strcmp(argv[1], command->name) != 0)
			continue;
		for (int i = 0; i < command->count; i++)
			arguments[i] = io_parse_number(argv[i + 2]);
		command->run(arguments);
		return 0;
	}
	for (const struct command *command = commands; command->name != NULL; command++)
		fprintf(stderr, "usage: probe %s %s\n", command->name, command->usage);
	return EX_USAGE;
}
