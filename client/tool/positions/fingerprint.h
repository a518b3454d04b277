/* Asks the broker for the record before a position, to tell whether the position belongs to this log. Prints nothing. */
#ifndef CLIENT_FINGERPRINT_H
#define CLIENT_FINGERPRINT_H

#include <stdbool.h>

#include <logbroker.h>

/*
 * Gets the fingerprint of the record before the offset `next`. It has 0 bytes if that record is removed, lost or damaged, or does
 * not exist yet. Returns LB_OK also then.
 */
enum lb_code fingerprint_fetch(struct lb_connection *connection, const struct lb_topic_metadata *topic, int32_t partition,
    int64_t next, struct lb_fingerprint *found, struct lb_error *error);

/* The caller sets the first two members, and zeroes the others. */
struct fingerprint_request {
	int32_t partition;
	int64_t next;
	struct lb_fingerprint found;
	int32_t max_bytes;	/* of a second FETCH, for a large record */
	struct fingerprint_round *round;
};

/* Like fingerprint_fetch, for many partitions in a few round trips. After a failure, a fingerprint stays unknown. */
void fingerprint_fetch_all(struct lb_connection *connection, const struct lb_topic_metadata *topic,
    struct fingerprint_request *requests, size_t count);

/* Sets *differs if the log has another record in place of `kept`. An unknown fingerprint on either side does not differ. */
enum lb_code fingerprint_compare(struct lb_connection *connection, const struct lb_topic_metadata *topic, int32_t partition,
    const struct lb_fingerprint *kept, bool *differs, struct lb_error *error);

#endif
