/*
 * Partitions and their groups: see groups.h. A wrong group costs the broker the moving of a connection and is no error.
 */
#include "client/lib/groups.h"

#include <stdlib.h>

#include "common/clock.h"

enum {
	REFRESH_NS = CLOCK_NS_PER_S,	/* between two requests for a topic with a partition that is not open */
	GROUPS_MAX = 1024,	/* as many as a broker can have; if one tells of more, they share connections, which is no error */
};

struct lb_link *
lb_groups_link(struct lb_producer *producer, int32_t group)
{
	struct lb_link *link;

	group = group < GROUPS_MAX ? group : group % GROUPS_MAX;
	for (link = producer->links; link != NULL; link = link->next) {
		if (link->group == group)
			return link;
	}
	link = calloc(1, sizeof(*link));
	if (link == NULL)
		return NULL;
	link->producer = producer;
	link->group = group;
	lb_watch_init(&link->watch, producer->epoll_fd);
	TAILQ_INIT(&link->ready);
	lb_backoff_init(&link->backoff, (uint64_t)clock_now_ns() ^ (uint64_t)(uintptr_t)link);
	link->next = producer->links;
	producer->links = link;
	return link;
}

static bool
has_something(const struct lb_partition *partition)
{
	return partition->unsent != NULL && !partition->unsent->open;
}

void
lb_groups_unschedule(struct lb_partition *partition)
{
	if (partition->ready)
		TAILQ_REMOVE(&partition->link->ready, partition, by_turn);
	partition->ready = false;
}

void
lb_groups_schedule(struct lb_partition *partition)
{
	if (partition->link != partition->home) {
		lb_groups_unschedule(partition);
		if (partition->in_flight > 0)
			return;
		partition->link = partition->home;
	}
	if (!has_something(partition)) {
		lb_groups_unschedule(partition);
	} else if (!partition->ready) {
		TAILQ_INSERT_TAIL(&partition->link->ready, partition, by_turn);
		partition->ready = true;
	}
}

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
		struct lb_link *link = lb_groups_link(topic->producer, metadata->partitions[i].group);

		if (link == NULL)
			continue;
		topic->partitions[i].home = link;
		lb_groups_schedule(&topic->partitions[i]);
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
