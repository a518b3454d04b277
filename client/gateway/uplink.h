/*
 * Connections to the broker. The broker answers each in order, so requests that may wait long have their own. A connection is
 * opened when it is needed, and closed when it is idle.
 */
#ifndef GATEWAY_UPLINK_H
#define GATEWAY_UPLINK_H

#include <sys/queue.h>

#include <logbroker.h>

#include "common/silence.h"

/* New batches are sent while less than this is unanswered. */
enum { UPLINK_WINDOW_BYTES = 4 * 1024 * 1024 };

enum uplink_use {
	UPLINK_DESCRIBE,						/* one */
	UPLINK_READ, UPLINK_LARGE, UPLINK_WRITTEN, UPLINK_FORCED,	/* one of each for a group */
	UPLINK_FOLLOW,							/* one for a partition */
};

struct uplink {
	enum uplink_use use;
	int32_t number;		/* of the group or partition */
	char topic[LB_TOPIC_NAME_MAX + 1];
	LIST_ENTRY(uplink) entry;
	struct lb_connection *connection;
	struct event *turn;
	int64_t busy_ns;	/* when the connection was last idle */
	struct silence silence;
	uint64_t moved_bytes;	/* by TCP, at the last check */
	bool had_backlog;	/* unsent bytes in the socket, at the last check */
	/* For the user of the link: */
	int64_t progress_ns;	/* set it at each answer */
	TAILQ_HEAD(, exchange) waiting;
	bool confirmed;		/* false for each new connection */
	bool asking;
	size_t unanswered_bytes;
	int64_t offset;
};

/* `topic` is "" except for UPLINK_FOLLOW. The link lives until uplink_free_all. */
struct uplink *uplink_find(enum uplink_use use, const char *topic, int32_t number);

/* Returns the connection, a new one if the last has ended, or NULL. */
struct lb_connection *uplink_connect(struct uplink *link, struct lb_error *error);

/* Followers may take a quarter of the broker's max_connections, so that they cannot lock other clients out. */
bool uplink_may_follow(const struct uplink *link);

/* Calls `run` with the link after the delay, or later in this turn of the loop. A link has one such function and one such call. */
void uplink_wake(struct uplink *link, int delay_ms, void (*run)(int unused_fd, short unused_events, void *link));

/* Returns the time of the last answer, or of the last progress of a large request or answer. */
int64_t uplink_find_progress(struct uplink *link);

/* Closes idle and silent connections. Call it every second. */
void uplink_sweep(void);
void uplink_free_all(void);

#endif
