/* Limits the memory of requests and of answers. Small ones need no loan. */
#ifndef CLIENT_KAFKA_SERVE_QUOTA_H
#define CLIENT_KAFKA_SERVE_QUOTA_H

#include "client/kafka/serve/loop.h"

enum { QUOTA_SMALL_BYTES = KIB };

struct quota {
	size_t free_bytes;
	bool exceeded;
	struct waiters waiters;
};

/* Zeroed: no loan. */
struct allocation {
	struct quota *quota;
	size_t bytes;	/* 0 for the overdraft */
};

extern struct quota quota_requests, quota_answers;

/* Returns false if the waiter must wait. */
bool quota_acquire(struct quota *quota, struct allocation *allocation, size_t bytes, struct waiter *waiter);
void quota_release(struct allocation *allocation);
/* True if other connections wait for this memory. */
bool quota_has_waiters(const struct allocation *allocation);

#endif
