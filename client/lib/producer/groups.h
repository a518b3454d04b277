/*
 * Assigns partitions to links by the groups in METADATA, and queues them there. Opens no connection and sends no records.
 */
#ifndef CLIENT_LIB_GROUPS_H
#define CLIENT_LIB_GROUPS_H

#include "client/lib/producer/producer_state.h"

/* Gives the topic to its producer. Returns false without memory. */
bool lb_groups_add_topic(struct lb_topic *topic);
/* Returns NULL if the producer has not opened the topic. */
struct lb_topic *lb_groups_find_topic(const struct lb_producer *producer, const char *name);
void lb_groups_free_topics(struct lb_producer *producer);
/* The group's link, made if need be; it connects when something is to be sent. NULL: no memory. */
struct lb_link *lb_groups_link(struct lb_producer *producer, int32_t group);
/* Queues the partition on its link if it can send, else dequeues it. Call it when its bundles or its home change. */
void lb_groups_schedule(struct lb_partition *partition);
void lb_groups_unschedule(struct lb_partition *partition);
/*
 * Each partition is at home where METADATA says. One that is not in it stays where it was, and so does one without memory
 * for its link.
 */
void lb_groups_take(struct lb_topic *topic, const struct lb_topic_metadata *metadata);
/* Submits METADATA of the topic on the link's connection, and applies the answer. Returns false when it cannot submit. */
bool lb_groups_ask(struct lb_link *link, const struct lb_topic *topic);

#endif
