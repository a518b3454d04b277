/* `logbroker produce --expect`: holds the whole input, and appends it as one conditional request. Reads no input. */
#ifndef CLIENT_EXPECT_H
#define CLIENT_EXPECT_H

#include "client/tool/produce/account.h"

/* Returns NULL if out of memory. */
struct expect *expect_new(struct produce *produce);
void expect_free(struct expect *expect);

/* Copies the record. Returns false if the request has no room for it. */
bool expect_add(struct expect *expect, const void *payload, size_t bytes);

/* Makes one attempt to connect and to set produce->partition_count. */
enum lb_code expect_connect(struct produce *produce, int left_ms, struct lb_error *error);

/* Sends the records once, reports the outcome, and returns the exit status. */
int expect_append(struct expect *expect);

#endif
