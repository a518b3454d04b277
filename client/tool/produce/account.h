/* The account of `logbroker produce`: the outcome of each record, the messages about it, and the exit status. Reads no input. */
#ifndef CLIENT_ACCOUNT_H
#define CLIENT_ACCOUNT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "client/shared/framing.h"
#include "client/shared/output.h"
#include "client/tool/cli/options.h"

enum { ACCOUNT_STOP_MS = 5000 };	/* after a signal, this timeout applies instead of --timeout off */

/* Consecutive records of one partition that were refused for the same reason. One message reports them all. */
struct refusal {
	int code;		/* 0: nothing to report */
	int32_t partition;
	int64_t count, first, last, largest_number;
	size_t largest;
};

struct produce {
	const struct options *options;
	const char *topic_name;
	void (*take)(struct produce *produce, const char *input, const struct framing_record *record, const uint8_t *key,
	    size_t key_bytes);
	struct lb_producer *producer;	/* NULL before connecting, after giving up, and with --expect */
	struct lb_topic *topic;
	struct underway *underway;
	struct expect *expect;		/* NULL: without --expect */
	struct output offsets;
	int32_t partition_count;	/* at the start */
	int32_t fixed_partition;	/* -1: chosen record by record */
	bool count_watched;		/* keys choose the partitions, and no change of their number has been reported */
	size_t unseen_bytes;		/* bytes passed to the library since the connection was last polled */
	int64_t record_number;		/* number of the last record read; counts from 1 across all inputs */
	bool has_key_members;		/* a "key" of jsonl has chosen a partition */
	bool drains;			/* the current input is read on after a signal */
	int64_t drain_end_ns;		/* for how long; 0 until the signal is noticed */
	bool input_bad;			/* bad input has been reported */
	bool ended;			/* all input has been read */
	int64_t accepted, acknowledged, refused, unknown, not_sent;
	int64_t doubtful;		/* the broker has answered with an error, but may have stored them */
	int64_t first_unknown;
	int64_t skipped;		/* bad records; they also count as refused or as not sent */
	int64_t skip_said_ns;
	uint64_t retried;		/* number of possible duplicates that have been reported so far */
	int64_t outage_due_ns;		/* when to report the present outage; 0: there is none */
	bool waits_for_space;		/* a wait for disk space has been reported and has not ended */
	bool wait_stopped;		/* a signal ended the wait for answers, and nothing had failed before */
	bool denied;		/* ACCESS_DENIED has been reported */
	struct refusal refusal;
	struct lb_error failure;	/* the error of the first record that was not acknowledged */
};

/* Sets the run that account_take_receipt updates. */
void account_set_running(struct produce *produce);

/* Returns true if a record that has failed with this code can still be in the log. */
bool account_may_be_stored(int code);

/* Counts a stored record, and prints its offset with --offsets. */
void account_acknowledge(struct produce *produce, int32_t partition, int64_t offset);
void account_note_skip(struct produce *produce, const char *where, const char *problem);
void account_say_refusal(struct produce *produce);
void account_say_retried(struct produce *produce);

/* Frees the producer, so that nothing more is sent. The callbacks of all outstanding records run during this call. */
void account_give_up(struct produce *produce);

/* The producer's callback: counts the outcome of one record. */
void account_take_receipt(void *context, const struct lb_receipt *receipt, const struct lb_error *error);

int64_t account_outstanding(const struct produce *produce);

/* Reports how the run has ended, and returns the exit code. */
int account_judge(struct produce *produce);

#endif
