/*
 * Chooses the link for an append or a read, among those of its group. It opens no connection.
 *
 * The links after each group's first may take a quarter of max_connections. Extra links may take another eighth, up to 128.
 * They serve the reads that already have 32 links to a worker, and the reads of large records that have one. budget.h limits
 * the memory of all links.
 *
 * A read of a whole topic first checks its position in each partition. The checks of eight partitions share a link, or of more
 * in a topic with over 64. Followers have their own links for checks; see cursor_choose_tag.
 */
#ifndef GATEWAY_POOL_H
#define GATEWAY_POOL_H

#include "client/gateway/uplink.h"

/*
 * Returns a link of the group on which no other partition's requests wait, as far as connections and memory allow. `partition` is
 * its number in the roster. `bytes` is the size of the body. The caller maintains the link's unanswered_bytes.
 */
struct uplink *pool_choose_append(enum uplink_use use, int32_t group, int32_t partition, size_t bytes);

/*
 * Like pool_choose_append, for an answer of *bytes that must hold a record of `record_bytes`. It lowers *bytes if the link
 * may not have that much memory, but not below the record. Large records have their own links.
 */
struct uplink *pool_choose_read(int32_t group, int32_t partition, size_t record_bytes, size_t *bytes);

/* Returns the group's shared link, or NULL if an append of `bytes` needs pool_choose_append with the same arguments. */
struct uplink *pool_choose_shared(enum uplink_use use, int32_t group, int32_t partition, size_t bytes);

/* Returns false if one slow partition could soon stop this shared link. */
bool pool_has_room(const struct uplink *link);

/* The broker has refused PRODUCE v3. pool_choose_shared tries it again in ten minutes, because the broker may be upgraded. */
void pool_pause_sharing(void);

#endif
