/* Followers that poll a whole topic, while one record at a time arrives in each partition in turn. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <unistd.h>

enum { FOLLOWERS_MAX = 1000, PAUSE_US = 10000 };

void
polls_run(const struct polls *polls, const long *arguments)
{
	static int followers[FOLLOWERS_MAX];
	long count = arguments[2], partitions = arguments[3], records = 0;
	int producer = io_connect(arguments[1]);
	struct wire_bytes request = { 0 };

	if (count > FOLLOWERS_MAX || partitions < 1 || partitions > POLLS_PARTITIONS_MAX)
		errx(1, "use at most %d followers, and 1 to %d partitions", FOLLOWERS_MAX, POLLS_PARTITIONS_MAX);
	for (long partition = 0; partition < partitions; partition++)
		polls->append_record(producer, partition);
	if (polls->find_end != NULL)
		polls->find_end(producer);
	for (long i = 0; i < count; i++)
		followers[i] = io_connect(arguments[1]);
	for (int64_t start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000; records++) {
		request.length = 0;
		polls->put_poll(&request, partitions);
		for (long i = 0; i < count; i++)
			io_send(followers[i], request.data, request.length);
		usleep(PAUSE_US);	/* The polls should be waiting when the record arrives. */
		polls->append_record(producer, records % partitions);
		for (long i = 0; i < count; i++)
			polls->receive_record(followers[i]);
	}
	printf("answers %ld\n", records * count);
	wire_bytes_free(&request);
}
