/* METADATA: answered by any worker for every partition, from the boards. */
#ifndef WORKER_METADATA_H
#define WORKER_METADATA_H

#include "common/codec.h"
#include "worker/requests/client.h"

/* Nothing is owed on the connection. The request has been parsed without error. */
void metadata_execute(struct worker *worker, struct client *client, struct codec_request *request);

#endif
