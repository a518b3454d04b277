/* GET and HEAD of a partition or a whole topic: one answer, a long poll, a stream of events, or a range (until). */
#ifndef GATEWAY_READ_H
#define GATEWAY_READ_H

#include "client/gateway/exchange.h"

void read_begin(struct exchange *exchange);

/* Continues an answer in chunks that was paused. Any other exchange is waiting for something else. */
void read_resume(struct exchange *exchange);

/* Sends a keep-alive comment on an event stream. */
void read_keep_alive(struct exchange *exchange);

/* Ends a long poll or an event stream normally, and cuts off a range, because the gateway stops. */
void read_stop(struct exchange *exchange);

#endif
