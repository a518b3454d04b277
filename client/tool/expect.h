/* `logbroker produce --expect`: holds the whole input, and appends it as one conditional request. Reads no input. */
#ifndef CLIENT_EXPECT_H
#define CLIENT_EXPECT_H

#include "client/tool/account.h"

/* Returns NULL if out of memory. Release it with free(). */
struct expect *expect_new(struct produce *produce);

/* Copies the record. Returns false if the request has no room for it. */
bool expect_add(struct expect *expect, const void *payload, size_t bytes);

/* Sends the records once, reports the outcome, and returns the exit status. */
int expect_append(struct expect *expect);

#endif
