/* Limits the memory of requests and of answers. Those of at most QUOTA_SMALL_BYTES are not counted. */
#ifndef CLIENT_KAFKA_SERVE_QUOTA_H
#define CLIENT_KAFKA_SERVE_QUOTA_H

#include "client/kafka/serve/loop.h"

enum { QUOTA_SMALL_BYTES = KIB };

struct quota {
	size_t free_bytes;
	bool exceeded;
	struct waiters waiters;
};

/* Memory that counts against a quota. A zeroed allocation holds none. */
struct allocation {
	struct quota *quota;
	size_t bytes;	/* 0 for the allocation that exceeds the quota */
};

extern struct quota quota_requests, quota_answers;

/* Returns false if the waiter must wait. */
bool quota_acquire(struct quota *quota, struct allocation *allocation, size_t bytes, struct waiter *waiter);
void quota_release(struct allocation *allocation);
/* True if other connections wait for this memory. */
bool quota_has_waiters(const struct allocation *allocation);

#endif
