#include "client/kafka/serve/uplink.h"

#include <stdlib.h>

int32_t uplink_first_cycle;

void
uplink_open(struct uplink *uplink, rd_kafka_type_t type, rd_kafka_conf_t *conf, const struct kafka_setting *fixed, int wake_fd)
{
	const struct rd_kafka_metadata *metadata;
	uint64_t one = 1;

	for (; fixed != NULL && fixed->key != NULL; fixed++)
		rd_kafka_conf_set(conf, fixed->key, fixed->value, NULL, 0);
	uplink->handle = kafka_handle_open(type, conf);
	if (uplink->handle == NULL && uplink->optional)
		return;
	if (uplink->handle == NULL)
		/* If the handle was open before, the settings are valid, so the failure is not a usage error. */
		_Exit(uplink->topics == NULL ? KAFKA_EXIT_USAGE : KAFKA_EXIT_INTERNAL);
	uplink->cycles = uplink_first_cycle;
	uplink->queue = type == RD_KAFKA_PRODUCER ? rd_kafka_queue_get_main(uplink->handle) : rd_kafka_queue_new(uplink->handle);
	rd_kafka_queue_io_event_enable(uplink->queue, wake_fd, &one, sizeof(one));
	uplink->topics = loop_check(reallocarray(uplink->topics, (size_t)served.topics.count, sizeof(rd_kafka_topic_t *)));
	for (int32_t i = 0; i < served.topics.count; i++)
		uplink->topics[i] = loop_check(rd_kafka_topic_new(uplink->handle, served.topics.list[i].name, NULL));
	/* Otherwise the first request waits up to a second for librdkafka to look up the leaders. */
	if (rd_kafka_metadata(uplink->handle, 0, NULL, &metadata, UPLINK_TIMEOUT_MS) == 0)
		rd_kafka_metadata_destroy(metadata);
	else if (uplink->optional)
		uplink_close(uplink);
}

void
uplink_close(struct uplink *uplink)
{
	if (uplink->handle == NULL)
		return;
	for (int32_t i = 0; i < served.topics.count; i++)
		rd_kafka_topic_destroy(uplink->topics[i]);
	rd_kafka_queue_destroy(uplink->queue);
	kafka_handle_close(uplink->handle);
	uplink->handle = NULL;
}

rd_kafka_topic_t *
uplink_topic(const struct uplink *uplink, const struct served_partition *partition)
{
	return uplink->topics[partition->topic - served.topics.list];
}
