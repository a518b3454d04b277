/* Turns the position of an HTTP follower, which checkpoint_read has found in a file, into the offsets of a checkpoint. */
#ifndef CLIENT_FOLLOWER_H
#define CLIENT_FOLLOWER_H

#include "client/tool/checkpoint.h"
#include "client/tool/options.h"

/* Finds the position's topic among the operands, and sets the offsets that need no broker. Returns an enum tool_exit. */
int follower_decode(struct checkpoint *checkpoint, const struct options *options);

/*
 * Sets the other offsets to where the gateway would start now. Does nothing for an ordinary checkpoint.
 * Reports a failure, leaves that partition without an offset, and returns an enum tool_exit.
 */
int follower_resolve(struct checkpoint *checkpoint, const struct lb_topic_metadata *topic, struct lb_connection *connection,
    const struct options *options);

#endif
