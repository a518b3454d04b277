/*
 * Sixteen writers, each a thread, raise one counter with conditional appends. A writer reads the last value from the log, and
 * appends the next one to three values at the end that it has seen. Four use the library's plain call, four its submitted call,
 * and eight HTTP. Every attempt is noted, and compared with the log at the end. The module starts no processes.
 *
 * Call these functions from the test's own thread. They fail the test when a writer got an answer that is never allowed.
 */
#ifndef TESTS_COUNTING_H
#define TESTS_COUNTING_H

#include <stdint.h>

enum counting_outcome {
	COUNTING_ACKNOWLEDGED,	/* must be in the log */
	COUNTING_MISMATCH,	/* must not be in the log */
	COUNTING_FAILED,	/* STORAGE_FAILURE, which may be in the log; over HTTP, the 503 that names the disk */
	COUNTING_NOT_EXECUTED,	/* the broker was away; must not be in the log, like every 503 */
	COUNTING_UNKNOWN,	/* the answer was lost; may be in the log */
	COUNTING_OUTCOMES
};

struct counting;

/* Starts the writers on partition 0 of `topic`, which must be empty. `http_port` is a gateway's, on 127.0.0.1. */
struct counting *counting_start(const char *address, int http_port, const char *topic, uint64_t seed);

/*
 * Sets where new connections go; open ones stay. With NULL and 0 the writers open none. Use that before a server stops, because
 * another test may get its port.
 */
void counting_redirect(struct counting *counting, const char *address, int http_port);

/* These count the attempts with this outcome: of all writers, and of the kind (plain, submitted, HTTP) that has the fewest. */
long counting_total(struct counting *counting, enum counting_outcome outcome);
long counting_least(struct counting *counting, enum counting_outcome outcome);

/* Waits until each kind of writer has had `more` further attempts with this outcome. */
void counting_await(struct counting *counting, enum counting_outcome outcome, long more);

/* Lets each writer finish its attempt, and ends the threads. Idempotent. */
void counting_stop(struct counting *counting);

/*
 * Stops the writers, reads the whole log, and prints the totals. The log must count 1, 2, 3, each record must be at the offset
 * that its attempt named, and each attempt must be in the log or not, as its outcome says. Frees `counting`.
 */
void counting_finish(struct counting *counting);

#endif
