/*
 * A POST in which each record has a key. Each partition's share of the body is an ordinary append with an exchange of its own,
 * a "part". The request answers after all its parts have ended, because only then is it known whether anything was stored.
 */
#ifndef GATEWAY_SPREAD_H
#define GATEWAY_SPREAD_H

#include "client/gateway/exchange.h"

/* Starts or retries the request. The body must be complete and unpacked. */
void spread_attempt(struct exchange *exchange);

/* Frees the marks of failed partitions. Call it before the exit. */
void spread_free_marks(void);

#endif
