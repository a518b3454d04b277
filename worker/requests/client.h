/*
 * The part of a connection that requests use: its replies in request order, its output and its held FETCH. Knows no sockets
 * and no events. The loop embeds one in each connection and works on those in worker->ready.
 */
#ifndef WORKER_CLIENT_H
#define WORKER_CLIENT_H

#include "common/codec.h"
#include "common/roster.h"
#include "worker/requests/hold.h"
#include "worker/requests/output.h"
#include "worker/requests/worker.h"

/*
 * The pending answer to a PRODUCE, or to any request after one: answers are sent in request order. The connection owns the
 * reply. If the connection ends before the answer, the lane that has queued the reply owns it.
 */
struct reply {
	struct reply *next_of_client, *previous_of_client;
	struct reply *next;		/* in the lane's queue, or in the free list */
	struct client *client;		/* NULL: the connection has ended, and no answer is sent */
	int32_t correlation_id;
	int8_t ack;			/* enum codec_ack */
	enum board_api api;
	bool silent;
	bool conditional;		/* a batch that names its offset */
	bool unordered;			/* its answer does not wait for earlier ones */
	bool queued;			/* in a lane's queue */
	bool answered;
	enum codec_error error;
	int32_t record_count;
	size_t staged_bytes;		/* of its records as they go to disk */
	int64_t end_offset;
	int64_t high_watermark;
	int64_t started_ns;
};

struct client {
	struct worker *worker;
	TAILQ_ENTRY(client) ready, later;
	bool is_ready;
	struct client_list *put_off_in;	/* or NULL */
	int64_t awaited;		/* in a lane's queue: the offset of its FETCH or TIMES, or the time of its FIND */
	int32_t awaited_marks;		/* the limit of that TIMES; 0 for a FIND */
	bool ending;			/* the peer sends no more requests, so its FETCH must not wait */
	bool gone;			/* the peer accepts no more answers */
	bool dead;			/* closed in this turn */
	bool deferred;			/* its next frame has already waited for one round of appends */
	enum codec_closing closing;	/* the reason for its closing frame; 0 = it asked for none */
	struct reply *first_reply, *last_reply;
	int32_t reply_count;
	struct output output;		/* write here directly only while client_owes is false */
	struct hold hold;
	int64_t held_until_ns;		/* its next frame is a FETCH that another worker held, with this deadline; or 0 */
	uint64_t search_number;		/* its next frame is a FIND or TIMES that has started this search of its lane; or 0 */
	int64_t search_since_ns;	/* when that request arrived; or 0 */
	int64_t search_end;		/* that FIND is answered when the records before this offset are readable; or 0 */
	struct access_peer peer;	/* zeroed unless the worker has access rules */
	struct roster_ticket ticket;
};

/* Returns true if the answer to a request is not in the output yet. */
static inline bool
client_owes(const struct client *client)
{
	return client->first_reply != NULL;
}

/* Queues the connection for processing in this loop turn. */
void client_schedule(struct client *client);

/* Makes the loop close the connection in this turn. */
void client_abort(struct client *client);

static inline void
client_leave_queue(struct client *client)
{
	if (client->put_off_in != NULL)
		TAILQ_REMOVE(client->put_off_in, client, later);
	client->put_off_in = NULL;
}

/* Makes the client's next frame wait until client_resume. A zeroed queue is empty. */
static inline void
client_put_off(struct client *client, struct client_list *queue)
{
	client_leave_queue(client);
	if (TAILQ_EMPTY(queue))
		TAILQ_INIT(queue);
	TAILQ_INSERT_TAIL(queue, client, later);
	client->put_off_in = queue;
}

static inline void
client_resume(struct client *client)
{
	client_leave_queue(client);
	client_schedule(client);
}

/* Resumes the producers in worker->later, oldest first. Readers wait in the queues of their lane. */
void client_resume_all(struct worker *worker);

/* Adds a reply for this request after the pending ones. Returns NULL without memory. */
struct reply *client_add_reply(struct client *client, const struct codec_request *request, enum board_api api);

/* Completes the reply, which is sent after all earlier ones unless it is unordered. It may free the reply. */
void client_answer(struct worker *worker, struct reply *reply, enum codec_error error);

/*
 * These two serve answers that have no struct reply. client_put_error writes an error to the output. client_count counts a request.
 */
void client_put_error(struct client *client, int32_t correlation_id, enum codec_error error);
void client_count(struct worker *worker, enum board_api api, enum codec_error error);

/* Counts and logs a refusal by the rule `key` of the topic. Returns CODEC_ACCESS_DENIED. */
enum codec_error client_deny(const struct client *client, const struct topic *topic, const char *key);

/* Moves completed replies into the output, up to the first pending one. */
void client_put_answers(struct client *client);

/* The connection ends: drops its hold, replies and output, and removes it from the worker's lists. */
void client_clear(struct client *client);

#endif
