#include "client/kafka/serve/takeover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/kafka/serve/loop.h"
#include "client/kafka/serve/setup.h"
#include "worker/recovery/stop_marker.h"
#include "worker/storage/file.h"
#include "worker/storage/segment.h"

#define ADVICE "run the broker and the mirror until the lag is 0, then stop both (or move the log out of data_dir to abandon it)"

static struct stop_marker markers[TOPICS_GROUPS_MAX];

/* The broker's log of one partition. */
struct old_log {
	const struct settings_topic *topic;
	int32_t number;
	char name[PATH_MAX];
	int fd;				/* of its directory */
	const struct stop_state *state;	/* NULL if no worker has closed it */
};

static void
find_state(struct old_log *log)
{
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++) {
		const struct stop_state *state = stop_marker_find(&markers[i], log->name);

		if (state != NULL && (log->state == NULL || state->end > log->state->end))
			log->state = state;
	}
}

static bool
ends_with(const struct old_log *log, int segment_fd, const struct kafka_fingerprint *record)
{
	enum record_format format = (enum record_format)log->topic->log.record_format;
	size_t header = record_header_bytes(format), bytes = header + record->bytes, found;
	uint8_t *tail = loop_check(malloc(bytes));
	bool equal = segment_read(segment_fd, tail, bytes, log->state->position - (int64_t)bytes) == (ssize_t)bytes &&
	    record_check(format, tail, bytes, &found) == RECORD_VALID && kafka_fingerprint_matches(record, tail + header, found - header);

	free(tail);
	return equal;
}

/* A broker that ran again after the move has other records than Kafka at the same offsets. */
static int
compare_last(rd_kafka_t *handle, int timeout_ms, const struct old_log *log)
{
	int fd = segment_open_file(log->fd, log->state->base, O_RDONLY), status = KAFKA_EXIT_DONE;
	int64_t last = log->state->end - 1;
	struct kafka_fingerprint record;
	rd_kafka_resp_err_t error;

	if (fd < 0) {
		log_warning("cannot compare the last record of %s/%s with Kafka: %s", setup.data_dir, log->name, strerror(errno));
		return KAFKA_EXIT_DONE;
	}
	if ((error = kafka_handle_read_fingerprint(handle, log->topic->name, log->number, last, &record, timeout_ms)) != 0) {
		log_error("cannot read %s/%d at offset %" PRId64 " from Kafka: %s", log->topic->name, log->number, last,
		    rd_kafka_err2str(error));
		status = KAFKA_EXIT_UNREACHABLE;
	} else if (!ends_with(log, fd, &record)) {
		log_error("%s/%s and Kafka differ at offset %" PRId64 "; if the broker ran after the move, save its new records, "
		    "then move the log out of data_dir; otherwise check bootstrap.servers", setup.data_dir, log->name, last);
		status = KAFKA_EXIT_REFUSED;
	}
	close(fd);
	return status;
}

static int
check_log(rd_kafka_t *handle, int timeout_ms, const struct old_log *log)
{
	int64_t start, end;
	rd_kafka_resp_err_t error;

	if (log->state == NULL) {
		log_error("%s/%s has no known end: the broker still runs, or did not stop cleanly; if it is stopping, try again; "
		    "otherwise " ADVICE, setup.data_dir, log->name);
		return KAFKA_EXIT_REFUSED;
	}
	if ((error = kafka_handle_query_watermarks(handle, log->topic->name, log->number, &start, &end, timeout_ms)) != 0) {
		log_error("cannot compare %s/%s with Kafka: %s; check the partition's leader", setup.data_dir, log->name,
		    rd_kafka_err2str(error));
		return KAFKA_EXIT_UNREACHABLE;
	}
	if (end < log->state->end) {
		log_error("%s/%s ends at offset %" PRId64 ", but its copy in Kafka ends at %" PRId64 "; " ADVICE, setup.data_dir,
		    log->name, log->state->end, end);
		return KAFKA_EXIT_REFUSED;
	}
	return log->state->end > MAX(log->state->base, start) ? compare_last(handle, timeout_ms, log) : KAFKA_EXIT_DONE;
}

static int
check_partition(rd_kafka_t *handle, int timeout_ms, int data_fd, struct old_log log)
{
	int status;

	snprintf(log.name, sizeof(log.name), "%s-%d", log.topic->name, log.number);
	if ((log.fd = openat(data_fd, log.name, O_PATH | O_CLOEXEC)) < 0)
		return KAFKA_EXIT_DONE;
	find_state(&log);
	status = check_log(handle, timeout_ms, &log);
	close(log.fd);
	return status;
}

int
takeover_check(rd_kafka_t *handle, int timeout_ms)
{
	int data_fd = open(setup.data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC), status = KAFKA_EXIT_DONE;
	char name[32];

	if (data_fd < 0) {
		log_at(errno == ENOENT ? LOG_INFO : LOG_WARNING, "cannot check that Kafka has all records of %s: %s", setup.data_dir,
		    strerror(errno));
		return KAFKA_EXIT_DONE;
	}
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++) {
		snprintf(name, sizeof(name), STOP_MARKER_NAME_FORMAT, i);
		stop_marker_read(&markers[i], data_fd, name);
	}
	for (int32_t i = 0; i < setup.topic_count; i++)
		for (int32_t number = 0; number < setup.topics[i].partition_count && status == KAFKA_EXIT_DONE; number++)
			status = check_partition(handle, timeout_ms, data_fd, (struct old_log){ .topic = &setup.topics[i], .number = number });
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++)
		stop_marker_free(&markers[i]);
	close(data_fd);
	return status;
}
