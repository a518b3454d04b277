/*
 * FIND, the offsets that enclose a time, and TIMES, the times from an offset on. Each request runs its own search on a thread,
 * one per partition at a time. A FIND also waits for the flush of the records up to its time; otherwise they would belong to
 * neither the period before that time nor the one after it. GAP, the next offsets that readers may skip, is answered from memory.
 */
#ifndef WORKER_FIND_H
#define WORKER_FIND_H

#include "common/codec.h"
#include "worker/requests/client.h"
#include "worker/requests/jobs.h"
#include "worker/search/search.h"
#include "worker/search/timeline.h"

struct lane;

/* A lane's searches. Zero-initialise. */
struct find {
	struct job job;
	struct client_list queue;	/* the clients that wait; empty unless a search runs */
	struct client_list flush_queue;	/* the FINDs that wait for a flush or a roll; empty unless one is due */
	struct search *search;		/* the running search for a FIND, or NULL */
	struct timeline *timeline;	/* the same for a TIMES */
	uint64_t finished;		/* number of searches; the result is that of the last one */
	struct search_bounds bounds;
	struct times marks;
	int error;
	struct timeline_cache cache;
};

/* The connection must have no pending answers. Returns false if the frame must be executed again when the client is resumed. */
bool find_execute(struct client *client, struct lane *lane, const struct codec_request *request);

/* Call it when a flush or a roll has ended, or the partition has failed. */
void find_resume_flushed(struct lane *lane);

/* The connection must have no pending answers, and the lane must have its log. */
void find_answer_gap(struct client *client, const struct lane *lane, const struct codec_request *request);

#endif
