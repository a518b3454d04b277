/* Iteration over a batch. Callers may copy a batch or share it between threads. */
#ifndef CLIENT_LIB_BATCH_H
#define CLIENT_LIB_BATCH_H

#include "client/lib/logbroker.h"

/* Makes the next lb_batch_next return the first record, whatever it is passed. Call it for each delivery. */
void lb_batch_rewind(const struct lb_batch *batch);

#endif
