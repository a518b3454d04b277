/* Turns the position of an HTTP follower, which checkpoint_read has found in a file, into a checkpoint's offsets, and back. */
#ifndef CLIENT_FOLLOWER_H
#define CLIENT_FOLLOWER_H

#include "client/tool/positions/checkpoint.h"
#include "client/tool/cli/options.h"

/* Finds the position's topic among the operands, and sets the offsets that need no broker. Returns an enum tool_exit. */
int follower_decode(struct checkpoint *checkpoint, const struct options *options);

/* Replaces http_text with the places, in the form that it has now. Returns 0, or -1 after it has reported a lack of memory. */
int follower_encode(struct checkpoint *checkpoint);

/*
 * Sets the other offsets to where the gateway would start now. Does nothing for an ordinary checkpoint.
 * Reports a failure, leaves that partition without an offset, and returns an enum tool_exit.
 */
int follower_resolve(struct checkpoint *checkpoint, const struct lb_topic_metadata *topic, struct lb_connection *connection,
    const struct options *options);

#endif
