/*
 * Decides whether the journal's next frame waits for the producers that the last one has answered. Without that wait, producers
 * that send again after each answer form two half groups, which doubles the flushes. Pure policy: no I/O, no clock of its own.
 *
 * A round begins with the answers of a frame. It ends when none of their producers has sent for GATHER_SILENCE_NS. A producer
 * is prompt if it sent its last request within the round of its previous answer, and within GATHER_PROMPT_NS of that answer.
 * Only prompt producers wait or are awaited.
 */
#ifndef WORKER_GATHER_H
#define WORKER_GATHER_H

#include <stdbool.h>
#include <stdint.h>

enum {
	GATHER_SILENCE_NS = 150 * 1000,	/* covers two wake-ups, and a client that also serves another worker */
	/* Without this limit, many paced producers would keep a round open for the whole time between their requests. */
	GATHER_PROMPT_NS = 1000 * 1000,
};

/* Zero-initialise this struct and the next. */
struct gather {
	uint64_t round;
	int64_t round_ends_ns;	/* INT64_MAX until gather_end_turn */
	int32_t awaited;	/* prompt producers that have not sent in this round */
	bool urgent;		/* a producer that is not prompt waits for the next frame */
};

struct gather_producer {
	uint64_t round;		/* the round of the producer's last answer; 0 = it has sent a request since */
	int64_t answered_ns;
	bool prompt;
};

/* A frame has answered the producer's last request. */
void gather_note_answer(struct gather *gather, struct gather_producer *producer, int64_t now_ns);

/* A request of the producer begins to wait for a flush. */
void gather_note_request(struct gather *gather, struct gather_producer *producer, int64_t now_ns);

/* A frame begins. */
void gather_note_frame(struct gather *gather);

/* The loop has sent its answers. The silence counts from here, so that the worker's own work is not part of it. */
void gather_end_turn(struct gather *gather, int64_t now_ns);

/* Returns the time before which no frame begins; 0 if none must wait. */
int64_t gather_until_ns(const struct gather *gather);

#endif
