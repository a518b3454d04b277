/* PRODUCE: checks a batch, encodes it and stages it. append.c writes it and gives it its offset. */
#ifndef WORKER_PRODUCE_H
#define WORKER_PRODUCE_H

#include "common/codec.h"
#include "worker/requests/lane.h"

/* Returns false if the stage is full: execute the frame again when the connection is scheduled. The request is valid. */
bool produce_execute(struct client *client, struct lane *lane, const struct codec_request *request);

#endif
