/*
 * Sends 100-byte records to t/0 through lb_producer, in batches of 10 with 64 in flight. `logbroker bench` bypasses that
 * layer. goals.sh links this file with the library of the build that it measures.
 */
#include <err.h>
#include <logbroker.h>
#include <stdio.h>
#include <stdlib.h>
#include <sysexits.h>
#include <time.h>

enum { RECORD_BYTES = 100, BATCH_RECORDS = 10, IN_FLIGHT = 64, RECORDS_PER_TURN = 100, TIMEOUT_MS = 30000 };

static double
now_s(void)
{
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC, &now);
	return (double)now.tv_sec + (double)now.tv_nsec / 1e9;
}

static void
send_record(struct lb_producer *producer, struct lb_topic *topic)
{
	static const char record[RECORD_BYTES];
	struct lb_error error;
	enum lb_code code;

	while ((code = lb_topic_send_to(topic, 0, record, sizeof(record), NULL, NULL, &error)) == LB_WOULD_BLOCK)
		lb_source_poll(lb_producer_source(producer), TIMEOUT_MS);
	if (code != LB_OK)
		errx(1, "%s", error.text);
}

int
main(int argc, char **argv)
{
	struct lb_producer_options options = lb_producer_defaults();
	struct lb_producer *producer;
	struct lb_topic *topic;
	struct lb_totals totals;
	struct lb_error error;
	double start_s, end_s;

	if (argc != 3)
		errx(EX_USAGE, "usage: producer SECONDS ADDRESS");
	options.batch_records = BATCH_RECORDS;
	options.in_flight = IN_FLIGHT;
	options.memory_bytes = (size_t)2 * IN_FLIGHT * RECORDS_PER_TURN * (RECORD_BYTES + 32);
	if (lb_producer_open(&producer, argv[2], &options, &error) != LB_OK || lb_topic_open(&topic, producer, "t", &error) != LB_OK)
		errx(1, "%s", error.text);
	start_s = now_s();
	end_s = start_s + strtod(argv[1], NULL);
	while (now_s() < end_s) {
		for (int i = 0; i < RECORDS_PER_TURN; i++)
			send_record(producer, topic);
		lb_source_process(lb_producer_source(producer));
	}
	if (lb_producer_close(producer, TIMEOUT_MS, &totals, &error) != LB_OK)
		errx(1, "%s", error.text);
	printf("records_per_s %.1f\n", (double)totals.acknowledged / (now_s() - start_s));
	return 0;
}
