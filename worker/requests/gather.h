/*
 * Decides whether the journal's next frame waits for the producers that the last one has answered. Without that wait, producers
 * that send again after each answer form several small groups, each with its own flush. Pure policy: no I/O, no clock of its own.
 *
 * After a frame has answered N producers, the next one waits for N new requests, or until the requests pause. Any request counts,
 * because the gateway's clients share one connection.
 *
 * Producers that do not wait for answers gain nothing from that. They send as fast during the flush as during the wait. So these
 * two rates judge each wait, and frames wait only while it pays. The first wait is a trial: the size of the group is unknown,
 * so it lasts until the pause. It begins when another producer has sent during a flush, so a lone producer never waits.
 */
#ifndef WORKER_GATHER_H
#define WORKER_GATHER_H

#include <stdbool.h>
#include <stdint.h>

enum {
	GATHER_PAUSE_NS = 150 * 1000,		/* covers two wake-ups; on a slow disk, a pause lasts half of a flush */
	GATHER_WAIT_MAX_NS = 2 * 1000 * 1000,	/* counted from the answers */
	GATHER_CREDIT_MAX = 16,
	GATHER_LONE_FRAMES = 8,			/* after this many frames with one request each, a producer counts as alone */
	GATHER_CHECK_FRAMES = 64,		/* then one of this many frames checks that again */
	GATHER_REST_FACTOR = 200,		/* no trial begins for this many times the last wait that did not pay */
};

/* Zero-initialise it. */
struct gather {
	int32_t credit;		/* frames wait while it is above 0; a wait that pays adds 1, any other halves it */
	int64_t trial_ns;	/* no trial begins before this time */
	int64_t awaited;	/* answered producers, less the requests since */
	int64_t requests;	/* since the frame began to wait, or to flush */
	int64_t lone_frames;	/* in a row; each has answered one producer, and no request came during its flush */
	int64_t answered_ns, flush_ns;	/* of the last frame */
	int64_t quiet_ns;	/* when the loop's turn with the last request or answer ended; 0 during that turn */
	int64_t held_ns;	/* when the next frame began to wait, or 0 */
	struct {
		int64_t requests, ns;
		int64_t busy_ns;	/* until the last of these requests */
	} wait;			/* of the running frame; zeros if it has not waited */
};

/* A request begins to wait for a flush. */
void gather_note_request(struct gather *gather);

/* A frame begins. */
void gather_note_frame(struct gather *gather, int64_t now_ns);

/* A frame has answered the last request of so many producers. */
void gather_note_answers(struct gather *gather, int64_t producers, int64_t flush_ns, int64_t now_ns);

/*
 * The loop has sent its answers. A pause counts from here, so that the worker's own work is not part of it. `has_frame` is true
 * if only this module keeps a frame from beginning.
 */
void gather_end_turn(struct gather *gather, bool has_frame, int64_t now_ns);

/*
 * Returns true if the next frame is for a lone producer, so that no request is likely to arrive during its flush. A caller that
 * flushes in the loop cannot notice such requests, so now and then this returns false anyway.
 */
bool gather_is_lone(const struct gather *gather);

/* Returns the time before which no frame begins; 0 if none must wait. */
int64_t gather_until_ns(const struct gather *gather);

#endif
