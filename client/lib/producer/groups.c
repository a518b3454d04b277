/*
 * Partitions and their groups: see groups.h. A wrong group costs the broker the moving of a connection and is no error.
 */
#include "client/lib/producer/groups.h"

#include <search.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/codec.h"

enum {
	REFRESH_NS = CLOCK_NS_PER_S,	/* between two requests for a topic with a partition that is not open */
	REFRESH_PARTITION_NS = 20000,	/* the same with ack none, per partition: the answer grows with them */
	GROUPS_MAX = 1024,	/* as many as a broker can have; if one tells of more, they share connections, which is no error */
};

static int
compare_names(const void *a, const void *b)
{
	return strcmp(a, b);
}

bool
lb_groups_add_topic(struct lb_topic *topic)
{
	struct lb_producer *producer = topic->producer;

	if (tsearch(topic->name, &producer->topic_names, compare_names) == NULL)
		return false;
	topic->next = producer->topics;
	producer->topics = topic;
	return true;
}

struct lb_topic *
lb_groups_find_topic(const struct lb_producer *producer, const char *name)
{
	char **found = tfind(name, &producer->topic_names, compare_names);

	return found == NULL ? NULL : (void *)(*found - offsetof(struct lb_topic, name));
}

void
lb_groups_free_topics(struct lb_producer *producer)
{
	while (producer->topics != NULL) {
		struct lb_topic *topic = producer->topics;

		producer->topics = topic->next;
		tdelete(topic->name, &producer->topic_names, compare_names);
		free(topic);
	}
}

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

/* A producer that waits for space sends one request at a time, because a second one could overtake a refused one. */
static bool
has_something(const struct lb_partition *partition)
{
	if (partition->paused || (partition->in_flight > 0 && partition->topic->producer->waits_for_space))
		return false;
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

static int64_t
next_refresh_ns(const struct lb_topic *topic)
{
	/* With ack none, no refusal reports that a partition has failed. */
	if (topic->producer->options.ack == LB_ACK_NONE)
		return clock_now_ns() + MIN((int64_t)topic->partition_count * REFRESH_PARTITION_NS, REFRESH_NS);
	/* A partition can reopen, and a reload can allow writes. */
	if (topic->open_count < topic->partition_count || !codec_may_write(topic->max_record_bytes))
		return clock_now_ns() + REFRESH_NS;
	return INT64_MAX;
}

void
lb_groups_take(struct lb_topic *topic, const struct lb_topic_metadata *metadata)
{
	int32_t max_record_bytes = lb_metadata_max_record_bytes(metadata);

	topic->max_record_bytes = max_record_bytes < 0 ? LB_FRAME_MAX_BYTES : (size_t)max_record_bytes;
	topic->latest_count = metadata->partition_count;
	topic->open_count = 0;
	for (int32_t i = 0; i < topic->partition_count; i++) {
		topic->partitions[i].status = lb_metadata_status(metadata, i);
		topic->open_count += topic->partitions[i].status == LB_PARTITION_OPEN;
	}
	topic->refresh_ns = next_refresh_ns(topic);
	for (int32_t i = 0; i < topic->partition_count && i < metadata->partition_count; i++) {
		int32_t group = metadata->partitions[i].group;
		struct lb_link *link;

		if (group == topic->partitions[i].home->group || (link = lb_groups_link(topic->producer, group)) == NULL)
			continue;
		topic->partitions[i].home = link;
		lb_groups_schedule(&topic->partitions[i]);
	}
}

static void
on_metadata(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct lb_link *link = context;
	struct lb_topic *topic;

	link->asking--;
	if (error != NULL && error->code < 0) {
		/* Without its first answers a connection is of no use: lb_sender_expire replaces it. */
		link->silent |= !link->opened && link->connection != NULL;
		return;
	}
	link->opened |= link->asking == 0;
	if (error != NULL && error->code == LB_ACCESS_DENIED && (topic = lb_groups_find_topic(link->producer, error->topic)) != NULL)
		topic->max_record_bytes = CODEC_NO_WRITES;
	if (error != NULL)
		return;
	for (int32_t i = 0; i < metadata->topic_count; i++) {
		topic = lb_groups_find_topic(link->producer, metadata->topics[i].name);
		if (topic != NULL)
			lb_groups_take(topic, &metadata->topics[i]);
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
