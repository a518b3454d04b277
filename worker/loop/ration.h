/*
 * Slows producers instead of closing them. While more than half of buffer_bytes is used, large frames are read in turns: those
 * that have their turn share a quarter of the buffer until they are executed. The others wait in their sockets, without a timeout.
 */
#ifndef WORKER_RATION_H
#define WORKER_RATION_H

#include "worker/loop/conn.h"

static inline bool
ration_applies(const struct worker *worker)
{
	return worker->buffered_bytes > worker->buffer_bytes / 2;
}

/* Returns how many of `size` bytes may be read now. With 0, the connection is blocked until its turn. */
size_t ration_limit_read(struct conn *conn, size_t size);

/* Gives waiting connections their turn. */
void ration_admit(struct connections *set);

#endif
