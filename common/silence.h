/* Lets the servers distinguish a slow client from a silent one. Reads no clock. */
#ifndef COMMON_SILENCE_H
#define COMMON_SILENCE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/*
 * Only this much input restarts a request's timeout. Otherwise a client could hold the request's memory forever by sending single
 * bytes.
 */
enum { SILENCE_PROGRESS_BYTES = 4096 };

/* Zero-initialise it. */
struct silence {
	size_t received_bytes;	/* since the last progress */
	int64_t check_ns;	/* when silence_has_vanished is due; 0 = the peer has acknowledged everything */
	int64_t heard_ns;	/* the last check that found the peer alive */
	uint32_t segments;	/* TCP segments received until the last check */
};

/* Counts input. Returns true if the request's timeout starts again. */
static inline bool
silence_note_input(struct silence *silence, size_t bytes)
{
	silence->received_bytes += bytes;
	if (silence->received_bytes < SILENCE_PROGRESS_BYTES)
		return false;
	silence->received_bytes = 0;
	return true;
}

/* Begins to watch for the acknowledgement of output. */
void silence_note_output(struct silence *silence, int64_t now_ns, int64_t timeout_ns);

/*
 * Returns true if TCP has retransmitted for `timeout_ns` without any reply. Unlike with TCP_USER_TIMEOUT, a peer that advertises a
 * zero window counts as alive.
 */
bool silence_has_vanished(struct silence *silence, int fd, int64_t now_ns, int64_t timeout_ns);

#endif
