/*
 * Watches a pipe, to learn how much of it the reader has processed. A reader takes many records at once, and may fail at any of
 * them. So bytes are done only when the reader comes back for more. Knows no records.
 *
 * A Unix socket counts as a pipe, because ksh and Node.js connect programs with one.
 */
#ifndef CLIENT_DRAIN_H
#define CLIENT_DRAIN_H

#include <stdbool.h>
#include <stdint.h>

#include "client/shared/output.h"

struct drain {
	bool is_pipe;			/* other outputs are done when they are written */
	bool is_socket;
	int64_t taken_bytes;		/* have left the pipe */
	int64_t done_bytes;		/* have been processed */
	int64_t taken_ns, written_ns;	/* when taken_bytes last moved, and when we last wrote */
};

void drain_open(struct drain *drain, const struct output *output);

/* Updates taken_bytes and done_bytes. */
void drain_measure(struct drain *drain, const struct output *output);

/* Writes a part of the output. A full pipe blocks only until the next measurement is due. */
void drain_write(struct drain *drain, struct output *output);

/* The time to the next measurement while we wait for the reader. */
int drain_pause_ms(const struct drain *drain);

/* Waits for up to timeout_ms. Returns true if the pipe has no reader any more. */
bool drain_is_abandoned(const struct output *output, int timeout_ms);

#endif
