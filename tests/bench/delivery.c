/* Times single records from a producer to a follower. Each is a process of its own, and sleeps while it has no work. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

#include "client/tool/bench/stamp.h"
#include "common/clock.h"

enum { STAMP_TAG = 1, WARM_UP_PART = 10 };	/* the first tenth of the records is not timed */

static struct tally tally;	/* each process has its own */
static int64_t record_count;

static void
count_record(int64_t latency_ns)
{
	if (tally.records++ >= record_count / WARM_UP_PART)
		tally_add_latency(&tally, latency_ns);
}

static void
print_median(const char *name)
{
	printf("%s %ld\n", name, (long)tally_percentile_ns(&tally, 500));
}

/* A stamp is the time of the call, not of the schedule. The timer's delay would move each ratio toward 1. */
static void
produce_records(const struct delivery *delivery, int64_t rate)
{
	char record[RECORD_BYTES + 1] = { 0 };
	int64_t start_us = wire_now_us();

	memset(record, 'x', RECORD_BYTES);
	while (tally.records < record_count) {
		int64_t sent_ns;

		io_sleep_until(start_us + tally.records * 1000000 / rate);
		sent_ns = clock_now_ns();
		stamp_write((uint8_t *)record, STAMP_TAG, sent_ns);
		delivery->append_record(record);
		count_record(clock_now_ns() - sent_ns);
	}
	print_median("ack_ns");
}

void
delivery_note_record(const void *record)
{
	int64_t age_ns = stamp_read_age_ns(record, STAMP_TAG, clock_now_ns());

	if (age_ns < 0)
		errx(1, "received a record of another producer; start with an empty log");
	count_record(age_ns);
}

void
delivery_run(const struct delivery *delivery, const long *arguments)
{
	pid_t producer;
	int status;

	record_count = (int64_t)arguments[0] * arguments[2] / 1000;
	if (record_count < 1)
		errx(1, "no record is due in %ld ms; raise the time or the rate", arguments[0]);
	producer = io_fork();
	if (producer == 0) {
		delivery->open_producer(arguments[1]);
		produce_records(delivery, arguments[2]);
		exit(0);
	}
	delivery->open_follower(arguments[1]);
	while (tally.records < record_count)
		delivery->receive_records();
	if (waitpid(producer, &status, 0) != producer || status != 0)
		errx(1, "the producer failed");
	print_median("delivery_ns");
}
