/*
 * Partitions and their groups: see groups.h. A wrong group costs the broker the moving of a connection and is no error.
 */
#include "client/lib/groups.h"

#include "client/lib/link.h"
#include "client/lib/sender.h"
#include "common/clock.h"

enum { REFRESH_NS = CLOCK_NS_PER_S };	/* between two requests for a topic with a partition that is not open */

void
lb_groups_take(struct lb_topic *topic, const struct lb_topic_metadata *metadata)
{
	int32_t max_record_bytes = lb_metadata_max_record_bytes(metadata);

	topic->max_record_bytes = max_record_bytes < 0 ? LB_FRAME_MAX_BYTES : (size_t)max_record_bytes;
	topic->open_count = 0;
	for (int32_t i = 0; i < topic->partition_count; i++) {
		topic->partitions[i].status = lb_metadata_status(metadata, i);
		topic->open_count += topic->partitions[i].status == LB_PARTITION_OPEN;
	}
	topic->refresh_ns = topic->open_count < topic->partition_count ? clock_now_ns() + REFRESH_NS : INT64_MAX;
	for (int32_t i = 0; i < topic->partition_count && i < metadata->partition_count; i++) {
		struct lb_link *link = lb_link_of_group(topic->producer, metadata->partitions[i].group);

		if (link == NULL)
			continue;
		topic->partitions[i].home = link;
		lb_sender_update(&topic->partitions[i]);
	}
}

static void
on_metadata(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct lb_link *link = context;

	link->asking--;
	if (error != NULL && error->code < 0) {
		/* Without its first answers a connection is of no use: lb_sender_expire replaces it. */
		link->silent |= !link->opened && link->connection != NULL;
		return;
	}
	link->opened |= link->asking == 0;
	if (error != NULL)
		return;
	for (struct lb_topic *topic = link->producer->topics; topic != NULL; topic = topic->next) {
		const struct lb_topic_metadata *found = lb_metadata_find(metadata, topic->name);

		if (found != NULL)
			lb_groups_take(topic, found);
	}
	lb_metadata_free(metadata);
}

bool
lb_groups_ask(struct lb_link *link, const struct lb_topic *topic)
{
	const char *name = topic->name;

	if (lb_connection_submit_describe(link->connection, &name, 1, on_metadata, link, NULL) != LB_OK)
		return false;
	link->asking++;
	return true;
}
