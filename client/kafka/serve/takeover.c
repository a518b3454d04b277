#include "client/kafka/serve/takeover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <string.h>
#include <unistd.h>

#include "client/kafka/serve/setup.h"
#include "common/log.h"
#include "worker/recovery/stop_marker.h"

#define ADVICE "; run the broker and the mirror until the lag is 0, then stop both (or move the log out of data_dir to abandon it)"

static struct stop_marker markers[TOPICS_GROUPS_MAX];

/* Returns -1 if no worker has closed the log. */
static int64_t
find_end(const char *name)
{
	int64_t end = -1;

	for (int i = 0; i < TOPICS_GROUPS_MAX; i++) {
		const struct stop_state *state = stop_marker_find(&markers[i], name);

		if (state != NULL && state->end > end)
			end = state->end;
	}
	return end;
}

static int
check_partition(rd_kafka_t *handle, int timeout_ms, int data_fd, const char *topic, int32_t number)
{
	int64_t end, kafka_start, kafka_end;
	rd_kafka_resp_err_t error;
	char name[PATH_MAX];

	snprintf(name, sizeof(name), "%s-%d", topic, number);
	if (faccessat(data_fd, name, F_OK, 0) != 0)
		return KAFKA_EXIT_DONE;
	if ((end = find_end(name)) < 0) {
		log_error("%s/%s has no known end: the broker still runs, or did not stop cleanly" ADVICE, setup.data_dir, name);
		return KAFKA_EXIT_REFUSED;
	}
	if ((error = rd_kafka_query_watermark_offsets(handle, topic, number, &kafka_start, &kafka_end, timeout_ms)) != 0) {
		log_error("cannot compare %s/%s with Kafka: %s; check the partition's leader", setup.data_dir, name,
		    rd_kafka_err2str(error));
		return KAFKA_EXIT_UNREACHABLE;
	}
	if (kafka_end >= end)
		return KAFKA_EXIT_DONE;
	log_error("%s/%s ends at offset %" PRId64 ", but its copy in Kafka ends at %" PRId64 ADVICE, setup.data_dir, name, end, kafka_end);
	return KAFKA_EXIT_REFUSED;
}

int
takeover_check(rd_kafka_t *handle, int timeout_ms)
{
	int data_fd = open(setup.data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), status = KAFKA_EXIT_DONE;
	char name[32];

	if (data_fd < 0) {
		if (errno != ENOENT)
			log_warning("cannot check that Kafka has all records of %s: %s", setup.data_dir, strerror(errno));
		return KAFKA_EXIT_DONE;
	}
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++) {
		snprintf(name, sizeof(name), STOP_MARKER_NAME_FORMAT, i);
		stop_marker_read(&markers[i], data_fd, name);
	}
	for (int32_t i = 0; i < setup.topic_count; i++)
		for (int32_t number = 0; number < setup.topics[i].partition_count && status == KAFKA_EXIT_DONE; number++)
			status = check_partition(handle, timeout_ms, data_fd, setup.topics[i].name, number);
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++)
		stop_marker_free(&markers[i]);
	close(data_fd);
	return status;
}
