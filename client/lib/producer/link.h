/*
 * A link: the producer's way to one group of the broker's partitions, which is a connection while there is one. Knows how
 * it is opened, lost and opened again; not what is sent on it.
 */
#ifndef CLIENT_LIB_LINK_H
#define CLIENT_LIB_LINK_H

#include "client/lib/producer/producer_state.h"

/* Keeps a connection that has just answered METADATA for a moment, in place of the last one. NULL is allowed. */
void lb_link_keep_spare(struct lb_producer *producer, struct lb_connection *connection);
/* Can a frame be submitted now? Begins to connect where there is no connection and it is time. */
bool lb_link_usable(struct lb_link *link, int64_t now_ns);
/* Is the link connected, with as many requests in flight as it may have? */
bool lb_link_is_full(const struct lb_link *link);
/* How a PRODUCE is submitted on a usable link. */
enum lb_frame_kind lb_link_frame_kind(const struct lb_link *link);
/* Lets the connection work, and notices its end: all that it had has come back then. */
void lb_link_process(struct lb_link *link, int64_t now_ns);
/* Ends a connection that answers no more. */
void lb_link_give_up(struct lb_link *link, int64_t now_ns);
/* Ends a mute connection, unless that would make the outcome of a record unknown. */
void lb_link_replace_mute(struct lb_link *link, int64_t now_ns);
/* An lb_siblings_cb: the last progress of this producer's records, which may fill the network. */
int64_t lb_link_find_progress(void *producer);
/* Ends the connection, if there is one, for good. */
void lb_link_drop(struct lb_link *link);
/* Milliseconds until the link wants to be processed, whatever happens; -1: nothing is waited for. */
int lb_link_timeout_ms(const struct lb_link *link, int64_t now_ns);

#endif
