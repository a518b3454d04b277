/*
 * The producing connections of a benchmark. Failures are reported through trial_fail.
 */
#ifndef BENCH_SENDERS_H
#define BENCH_SENDERS_H

#include "client/tool/bench/trial.h"

struct senders {
	struct trial *trial;
	struct sender *each;
	uint8_t *payload;
	struct lb_payload *batch;	/* every record points to the payload */
	int64_t limit_records;		/* the most records to send */
	int64_t announced;		/* requests for which a sender was woken */
	int64_t in_flight;
	bool is_describing;		/* the METADATA that reveals the visibility is not answered yet */
};

/* Connects each sender to its worker. Call senders_close even after a failure. */
void senders_open(struct senders *senders, struct trial *trial);
void senders_close(struct senders *senders);

/* Sends what is due. Returns the time of the next call, or INT64_MAX when no more requests will be sent. */
int64_t senders_send_due(struct senders *senders, int64_t now_ns);
/* Ends a complete run: counts the unsent records and, with ack none, waits until the broker has executed all requests. */
void senders_finish(struct senders *senders);

#endif
