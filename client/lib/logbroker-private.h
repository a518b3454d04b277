/*
 * Calls for the programs of this project. They can change in any release, so this header is not installed. They are exported as
 * LOGBROKER_PRIVATE, because with --disable-static the programs use the shared library. The rules of logbroker.h apply.
 */
#ifndef LOGBROKER_PRIVATE_H
#define LOGBROKER_PRIVATE_H

#include "logbroker.h"

/* Sends ACCESS and waits. *restricted tells whether the topic has a rule for readers. */
enum lb_code lb_connection_ask_access(struct lb_connection *connection, const char *topic, int32_t partition, bool *restricted,
    struct lb_error *error);

/* The fields of REPORT; see logbroker-protocol(7). */
struct lb_report {
	const char *topic;
	int32_t partition;
	int64_t offset;		/* the saved position; -1 only names the connection */
	const char *reader;
	bool follows;
};

/* `error` is NULL if the broker has accepted the report. memory_bytes does not limit these requests. */
typedef void lb_reported_cb(void *context, const struct lb_error *error);

enum lb_code lb_connection_submit_report(struct lb_connection *connection, const struct lb_report *report, lb_reported_cb *done,
    void *context, struct lb_error *error);

/*
 * Names each connection before its first FETCH, so that the broker lists the reported positions in its place. This costs no round
 * trip, and ends when a broker lacks REPORT. `reader` must outlive the subscription.
 */
void lb_subscription_set_reader(struct lb_subscription *subscription, const char *reader, bool follows);

#endif
