/* The neighbour of an ordinary day, and records that carry the time at which they were sent. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

enum { COMMIT_BYTES = 8192, COMMIT_INTERVAL_US = 20000, BATCH_RECORDS_MAX = 1000 };

static void
commit_page(int fd)
{
	static const char page[COMMIT_BYTES];

	if (pwrite(fd, page, sizeof(page), 0) != sizeof(page))
		err(1, "write the scratch file");
	io_flush(fd);
}

/* Overwrites and flushes a page, as a database does in its log. A slow commit delays the next one. */
void
day_commit(const long *arguments)
{
	static struct tally tally;
	int fd = io_open_scratch(0);
	int64_t start_us = wire_now_us();

	commit_page(fd);
	for (int64_t began_us = wire_now_us(); began_us - start_us < arguments[0] * 1000; began_us = wire_now_us()) {
		commit_page(fd);
		tally_add_records(&tally, 0, 1, 0);
		tally_add_latency(&tally, (wire_now_us() - began_us) * 1000);
		io_sleep_until(began_us + COMMIT_INTERVAL_US);
	}
	io_print_tally(&tally, start_us);
}

static void
send_stamped(int fd, int32_t partition, long count)
{
	struct wire_record records[BATCH_RECORDS_MAX];
	struct wire_bytes request = { 0 };
	char text[EVENT_BYTES + 1];

	snprintf(text, sizeof(text), "%-*lld", EVENT_BYTES, (long long)wire_now_us());
	for (long i = 0; i < count; i++)
		records[i] = (struct wire_record){ text, EVENT_BYTES };
	wire_put_produce(&request, 1, "t", partition, WIRE_WRITTEN, records, (size_t)count);
	io_send(fd, request.data, request.length);
	raw_check_answer(io_receive_frame(fd, 1));
	wire_bytes_free(&request);
}

/* Each batch goes to a random partition. */
void
day_stamp(const long *arguments)
{
	long count = arguments[1], partitions = arguments[2], rate = arguments[3], batch = arguments[4];
	int fd = io_connect(arguments[0]);
	int64_t start_us = wire_now_us();

	if (partitions == 0 || rate == 0)
		errx(1, "use at least 1 partition and 1 record a second");
	if (batch == 0 || batch > BATCH_RECORDS_MAX)
		errx(1, "use batches of 1 to %d records", BATCH_RECORDS_MAX);
	for (long sent = 0; sent < count; sent += batch) {
		io_sleep_until(start_us + (int64_t)sent * 1000000 / rate);
		send_stamped(fd, (int32_t)(random() % partitions), MIN(batch, count - sent));
	}
	io_print_rate("records_per_s", count, start_us);
}

/* Returns how long the next line of standard input has waited. */
static int64_t
read_wait_us(void)
{
	char line[EVENT_BYTES + 2];

	if (fgets(line, sizeof(line), stdin) == NULL || strlen(line) != EVENT_BYTES + 1)
		errx(1, "the reader ended early, or printed a line that is not a record");
	return wire_now_us() - strtoll(line, NULL, 10);
}

/*
 * Reads records of day_stamp as lines. A first record shows that the reader runs; it does not count, and "ready" follows it.
 * lag_ms is the shortest wait in the last third of the records. It is near 0 if the reader still catches up.
 */
void
day_measure_waits(const long *arguments)
{
	int64_t longest_us = 0, lag_us = INT64_MAX;

	read_wait_us();
	puts("ready");
	for (long i = 0; i < arguments[0]; i++) {
		int64_t wait_us = read_wait_us();

		longest_us = MAX(longest_us, wait_us);
		if (i >= arguments[0] / 3 * 2)
			lag_us = MIN(lag_us, wait_us);
	}
	printf("max_ms %.1f\n", (double)longest_us / 1e3);
	printf("lag_ms %.1f\n", (double)lag_us / 1e3);
}
