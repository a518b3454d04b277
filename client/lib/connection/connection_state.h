/*
 * What the files of the connection share: connection.c (its life), connecting.c (until it is open), transfer.c (bytes
 * out and in, answers to operations), operation.c (the queue's entries and how they complete), progress.c (whether
 * bytes move), requests.c and calls.c (the public calls). Only connection.c ends a connection: connecting.c and transfer.c
 * return what happened.
 */
#ifndef CLIENT_LIB_CONNECTION_STATE_H
#define CLIENT_LIB_CONNECTION_STATE_H

#include <sys/queue.h>

#include "client/lib/codec.h"
#include "client/lib/connection/address.h"
#include "client/lib/connection/connection.h"
#include "client/lib/logbroker.h"
#include "client/lib/pool.h"
#include "client/lib/source.h"

enum { CONNECTION_PARKED_MAX = 8, CONNECTION_BUCKETS = 128 };

enum connection_state { CONNECTION_CONNECTING, CONNECTION_OPEN, CONNECTION_ENDED };

typedef void lb_access_cb(void *context, bool restricted, const struct lb_error *error);

struct operation {
	struct operation *next;
	struct operation **link;	/* the pointer to it in its queue */
	LIST_ENTRY(operation) in_bucket;
	struct lb_connection *connection;
	enum lb_frame_kind kind;
	uint8_t *frame;
	size_t frame_bytes;
	bool whole;		/* has left whole, so the broker may have executed it */
	bool unordered;		/* its answer may overtake earlier ones */
	bool too_large;		/* the closing frame has refused it */
	bool again;		/* set by done: not over, the frame is to be sent once more */
	int32_t id;
	int timeout_ms;
	int64_t deadline_ns;
	lb_answer_cb *done;	/* NULL: has completed; it stays for its place in the order */
	void *context;
	/* Of the public calls only: */
	struct lb_block *block;	/* what frame is in */
	union {
		lb_produced_cb *produced;
		lb_fetched_cb *fetched;
		lb_found_cb *found;
		lb_start_cb *start;
		lb_times_cb *times;
		lb_metadata_cb *metadata;
		lb_access_cb *access;
		lb_reported_cb *reported;
	} user;
	void *user_context;
};

struct operation_queue {
	struct operation *first;
	struct operation **end;		/* the link behind the last */
};

/*
 * Input:  | answers given out | answer_bytes: the one being given out | rest |
 *         0                   start                                           end                    capacity
 */
struct connection_input {
	uint8_t *bytes;
	size_t capacity, start, end;
	size_t answer_bytes;
};

struct lb_connection {
	struct lb_source source;	/* first: the one is cast to the other */
	char *address;
	int timeout_ms;
	size_t memory_bytes;
	enum connection_state state;
	struct lb_error failure;	/* of an ended one */
	bool freed;			/* lb_connection_free has begun */
	bool finishing;			/* nothing more is accepted; our side ends when all has left */
	const char *rejection;		/* from lb_connection_reject; NULL: none */
	int16_t metadata_version;	/* the newest that the broker has not refused */
	bool closing_asked;		/* a METADATA of version 3 was submitted */

	int fd;				/* stays open, but shut down, until the memory goes: see end_connection */
	int retired_fd;			/* of the address before, for watchers that still hold it */
	int parked_fds[CONNECTION_PARKED_MAX];	/* still connecting to other addresses; the first is watched next */
	size_t parked_count;
	struct lb_address_list addresses;
	size_t next_address;
	int connect_errno;		/* of the last address that did not take us */
	int64_t connect_deadline_ns;	/* for all addresses */
	int64_t attempt_deadline_ns;	/* for this one */
	int64_t attempt_again_ns;	/* a Unix socket's backlog was full: connect again then; 0 = no */

	int32_t next_id;
	int64_t earliest_ns;		/* no deadline is earlier; INT64_MAX: there is none */
	int64_t turned_ns;		/* the end of the last turn that had a deadline */
	bool transferred;		/* bytes came or left in this turn */
	bool received;			/* bytes came in this turn */
	bool produced;			/* a PRODUCE was submitted; other requests are too small to take time */
	bool limits_silence;		/* progress postpones the deadlines */
	bool ends_when_mute;
	int64_t progress_ns;		/* the last that is known; 0: none */
	uint64_t acked_bytes;		/* when the kernel was last asked */
	lb_siblings_cb *siblings;
	void *siblings_context;
	struct operation_queue unsent;	/* the first has sent_bytes outside already */
	size_t sent_bytes;
	struct operation_queue left;	/* LB_FRAME_UNANSWERED, sent, not completed yet */
	struct operation_queue unanswered;
	LIST_HEAD(, operation) buckets[CONNECTION_BUCKETS];	/* the unordered ones of those, by id; valid while it is open */
	struct operation *unused;
	struct lb_pool pool;
	size_t public_bytes;		/* of public requests in the queues */
	size_t public_outstanding;	/* of them, those that have not completed */

	struct connection_input input;
	void *kept;			/* the answer that lb_connection_fetch has given out last */
	size_t kept_bytes;
};

/* ---- connection.c ---- */

/* Why an ended connection takes nothing any more. */
enum lb_code lb_connection_refuse(const struct lb_connection *connection, struct lb_error *error);
/* Takes an operation that is filled in: LB_OK, or it is still the caller's. */
enum lb_code lb_connection_submit(struct lb_connection *connection, struct operation *operation, struct lb_error *error);
/* One turn of what lb_source_process does. */
void lb_connection_turn(struct lb_connection *connection);
struct lb_wants lb_connection_wants(const struct lb_connection *connection);

/* ---- connecting.c ---- */

/* Both return LB_CANNOT_CONNECT and fill in *cause when the last address has failed. */
enum lb_code lb_connecting_begin(struct lb_connection *connection, struct lb_error *cause);
enum lb_code lb_connecting_process(struct lb_connection *connection, struct lb_error *cause);
void lb_connecting_forget_retired(struct lb_connection *connection);

/* ---- progress.c ---- */

/* Progress has postponed all deadlines to this time; 0: it has not. */
int64_t lb_progress_deadline_ns(struct lb_connection *connection);

/* ---- transfer.c ---- */

enum transfer_result { TRANSFER_MORE, TRANSFER_WAIT, TRANSFER_EOF, TRANSFER_ERRNO, TRANSFER_NO_MEMORY };

/* Each makes at most one system call. */
enum transfer_result lb_transfer_receive(struct lb_connection *connection);
enum transfer_result lb_transfer_send(struct lb_connection *connection);
/* Passes complete answers to their operations. Any result but LB_OK means that the connection must end; *cause says why. */
enum lb_code lb_transfer_dispatch(struct lb_connection *connection, struct lb_error *cause);

/* ---- operation.c ---- */

void lb_operation_init_queue(struct operation_queue *queue);
void lb_operation_append(struct operation_queue *queue, struct operation *operation);
void lb_operation_remove(struct operation_queue *queue, const struct operation *operation);
struct operation *lb_operation_take_first(struct operation_queue *queue);
/* All zero but its connection; NULL: no memory. */
struct operation *lb_operation_new(struct lb_connection *connection);
/* Back to the unused, with its block. */
void lb_operation_release(struct operation *operation);
/* Calls back, unless it was called back before. May free the connection, whose memory remains while it is entered. */
void lb_operation_complete(struct operation *operation, const struct lb_answer *answer, const struct lb_error *error);
/* Completes those that have left and wait for no answer. */
void lb_operation_complete_left(struct lb_connection *connection);
/* Completes with an error whose text tells what was asked for, then the reason. */
void lb_operation_fail(struct operation *operation, int code, const char *reason);
/* The error that names what was asked for, and the reason. */
void lb_operation_describe(const struct operation *operation, int code, const char *reason, struct lb_error *error);

/* ---- requests.c ---- */

/* As the public submit calls; `unlimited`: whatever memory_bytes says. */
enum lb_code lb_request_produce(struct lb_connection *connection, const struct lb_append *append, bool unlimited,
    lb_produced_cb *done, void *context, struct lb_error *error);
enum lb_code lb_request_fetch(struct lb_connection *connection, const struct lb_fetch *fetch, bool unlimited,
    lb_fetched_cb *done, void *context, struct lb_error *error);
enum lb_code lb_request_find(struct lb_connection *connection, const char *topic, int32_t partition, int64_t time_ms,
    bool unlimited, lb_found_cb *done, void *context, struct lb_error *error);
enum lb_code lb_request_times(struct lb_connection *connection, const char *topic, int32_t partition, int64_t offset,
    int32_t max_marks, bool unlimited, lb_times_cb *done, void *context, struct lb_error *error);
enum lb_code lb_request_access(struct lb_connection *connection, const char *topic, int32_t partition, lb_access_cb *done,
    void *context, struct lb_error *error);
/* `newest`: the version to try first. */
enum lb_code lb_request_metadata(struct lb_connection *connection, int16_t newest, const char *const *topics, size_t topic_count,
    bool unlimited, lb_metadata_cb *done, void *context, struct lb_error *error);

#endif
