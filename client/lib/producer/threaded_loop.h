/*
 * The threaded producer's state. threaded.c runs in the callers' threads and only queues records. threaded_loop.c runs in the
 * producer's thread, which alone uses the ordinary producer. The mutex is never held during network I/O or a callback.
 */
#ifndef CLIENT_LIB_THREADED_LOOP_H
#define CLIENT_LIB_THREADED_LOOP_H

#include <pthread.h>
#include <sys/queue.h>
#include <sys/types.h>

#include "client/lib/backoff.h"
#include "client/lib/logbroker.h"

/* A record, from its acceptance until its callback has returned. */
struct lb_pending {
	TAILQ_ENTRY(lb_pending) by_age;
	STAILQ_ENTRY(lb_pending) in_queue;
	struct lb_threaded *owner;
	uint64_t number;	/* from 1, in the order of acceptance */
	int64_t deadline_ns;	/* the record fails if it is still queued at this time */
	lb_receipt_cb *done;
	void *context;
	int32_t partition;	/* LB_ANY_PARTITION: by key, or round robin */
	bool has_key;
	size_t bytes, key_bytes;
	char data[];		/* the payload, then the key */
};

STAILQ_HEAD(lb_pending_queue, lb_pending);

enum lb_threaded_phase { LB_THREADED_RUNNING, LB_THREADED_CLOSING, LB_THREADED_FREEING };

/* What the callers ask of the thread. */
struct lb_threaded_orders {
	enum lb_threaded_phase phase;
	int close_timeout_ms;
	int64_t close_deadline_ns;
	uint64_t flush_number;	/* records up to this one do not linger */
	bool limits_silence;
};

struct lb_threaded {
	/* Constant after opening. */
	char *address;
	char topic_name[LB_TOPIC_NAME_MAX + 1];
	struct lb_producer_options options;
	pid_t pid;
	int wake_fd;			/* eventfd */
	pthread_t thread;

	/* Under the mutex. */
	pthread_mutex_t mutex;
	pthread_cond_t progress;	/* records may have completed */
	TAILQ_HEAD(, lb_pending) outstanding;
	struct lb_pending_queue incoming;
	size_t held_bytes;
	struct lb_totals totals;
	struct lb_error unreported;	/* the first failure that neither a callback nor a flush has got; code 0: none */
	struct lb_threaded_orders orders;

	/* Used only by the producer's thread. */
	struct lb_producer *producer;	/* NULL: stopped */
	struct lb_topic *topic;		/* NULL: not opened yet */
	struct lb_connection *probe;	/* asks for the topic's metadata; lb_topic_open would block the thread */
	bool probe_done;
	struct lb_backoff backoff;	/* of probes */
	struct lb_error obstacle;	/* why the topic is not open; code 0: no attempt has failed */
	struct lb_pending_queue queue;	/* records that the producer has not taken yet */
	uint64_t handed_number, flushed_number;
	int64_t progress_ns;		/* the producer's progress_ns at the last turn; 0 unless it limits silence */
	struct lb_error first_failure;
	bool producer_full;
	bool detached;			/* freed inside a callback: the thread releases the memory */
};

/* Returns how much of memory_bytes a record uses. */
static inline size_t
lb_pending_bytes(const struct lb_pending *record)
{
	return sizeof(*record) + record->bytes + record->key_bytes;
}

/* Delivers records until the producer is closed or freed. Every record has completed when it returns. */
void lb_threaded_loop_run(struct lb_threaded *threaded);

/* Completes every record at once; queued ones fail with `code`. Call it only in the thread, after LB_THREADED_RUNNING. */
void lb_threaded_loop_stop(struct lb_threaded *threaded, enum lb_code code);

#endif
