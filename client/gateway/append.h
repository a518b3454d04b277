/* POST: sends a body to the broker, one batch at a time, and answers after the last acknowledgement. */
#ifndef GATEWAY_APPEND_H
#define GATEWAY_APPEND_H

#include "client/gateway/exchange.h"

/* An attempt. The body is complete and unpacked. */
void append_attempt(struct exchange *exchange);

#endif
