/*
 * Iteration over a batch. struct lb_batch cannot grow, so the iteration keeps its state in the header of the FETCH answer,
 * directly before the records.
 */
#ifndef CLIENT_LIB_BATCH_H
#define CLIENT_LIB_BATCH_H

#include "client/lib/logbroker.h"

/* Makes the next lb_batch_next return the first record, whatever it is passed. Call it for each delivery. */
void lb_batch_rewind(const struct lb_batch *batch);

#endif
