/* POST /trim: sends a TRIM for each partition, collects the answers, and reports them. One command runs at a time. */
#ifndef SUPERVISOR_TRIMMING_H
#define SUPERVISOR_TRIMMING_H

#include "supervisor/status/http.h"

struct status;
struct trimming;

/* Borrows both arguments. Returns NULL with errno. */
struct trimming *trimming_new(struct event_base *base, const struct status *status);

/* Answers a running command as interrupted. NULL is allowed. */
void trimming_free(struct trimming *trimming);

/* Answers the request, now or later. logsupervisor(8) describes the query and the answer. */
void trimming_begin(struct trimming *trimming, struct http_request *request);

#endif
