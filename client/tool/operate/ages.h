/* Asks the broker when single records were written, for `logbroker topics`. Prints only errors. */
#ifndef CLIENT_AGES_H
#define CLIENT_AGES_H

#include "client/tool/positions/checkpoint.h"
#include "client/tool/cli/options.h"

struct ages_record {
	const char *topic;
	const struct lb_partition_metadata *partition;
	int64_t offset;		/* an offset below the log start means the oldest record */
	int64_t time_ms;	/* negative: it has no time, or there is no such record */
	int64_t age_s;		/* 0 if there is no such record; a lower bound if it has no time; -1 without an answer */
	struct ages *ages;
	bool denied;		/* the access rules refuse its time */
};

/* The caller zeroes this structure and sets `options`. Metadata that is added must outlive it. */
struct ages {
	const struct options *options;
	struct ages_record *records;
	size_t count, capacity;
	int result;			/* the exit code of the last failure */
	bool unsupported;		/* the broker does not support TIMES */
	bool stuck;			/* a request on the connection got no answer */
	size_t unanswered;
	const struct ages_record *reported;	/* the last refusal */
	enum lb_code reported_code;
};

/* Adds the oldest and the newest record of each partition. */
void ages_add_ends(struct ages *ages, const struct lb_topic_metadata *topic);
/* Adds the first unread record of each partition that the job reads. Only --times adds a closed partition. */
void ages_add_positions(struct ages *ages, const struct lb_topic_metadata *topic, const struct checkpoint *checkpoint);

/*
 * Sends one request for each record. A silent worker costs one timeout, and *connection is then freed and replaced, or left NULL.
 * Failures set `result`, and are reported if the options have --times.
 */
void ages_ask(struct ages *ages, struct lb_connection **connection);

/* Call it after ages_ask. A record that was not added has neither a time nor an age. */
struct ages_record ages_get(const struct ages *ages, const struct lb_partition_metadata *partition, int64_t offset);

/* The age of the job's first unread record, or -1. If retention has removed it, at least the age of the position's file. */
int64_t ages_get_lag(const struct ages *ages, const struct checkpoint *checkpoint, const struct lb_partition_metadata *partition);

/* True if the record has no age, although the broker's version and its access rules allow one. */
bool ages_is_missing(const struct ages *ages, const struct lb_partition_metadata *partition, int64_t offset);

void ages_free(struct ages *ages);

#endif
