#include "client/kafka/serve/takeover.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "client/kafka/serve/loop.h"
#include "worker/recovery/stop_marker.h"
#include "worker/storage/file.h"
#include "worker/storage/segment.h"

#define ADVICE "run the broker and the mirror until the lag is 0, then stop both (or move the log out of data_dir to abandon it)"
#define ACCESS_ADVICE "make it readable for this user, or move the log out of data_dir to abandon it"

static struct stop_marker markers[TOPICS_GROUPS_MAX];
static int data_fd = -1;

/* The broker's log of one partition. */
struct old_log {
	const struct settings_topic *topic;
	int32_t number;
	char name[PATH_MAX];
	int fd;				/* the partition's directory */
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
	    record_check(format, tail, bytes, &found) == RECORD_VALID &&
	    kafka_fingerprint_matches(record, tail + header, found - header);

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
		log_error("cannot compare the last record of %s/%s with Kafka: %s; " ACCESS_ADVICE, setup.data_dir, log->name,
		    strerror(errno));
		return KAFKA_EXIT_REFUSED;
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

/* Only a missing name proves that there is no log. A symbolic link may lead to a disk that is not mounted. */
static bool
may_exist(const char *name)
{
	struct stat status;

	return fstatat(data_fd, name, &status, AT_SYMLINK_NOFOLLOW) == 0 || errno != ENOENT;
}

static int
check_partition(rd_kafka_t *handle, int timeout_ms, struct old_log log)
{
	int status;

	snprintf(log.name, sizeof(log.name), "%s-%d", log.topic->name, log.number);
	if (!may_exist(log.name))
		return KAFKA_EXIT_DONE;
	if ((log.fd = openat(data_fd, log.name, O_PATH | O_CLOEXEC)) < 0) {
		log_error("cannot open %s/%s: %s; " ACCESS_ADVICE, setup.data_dir, log.name, strerror(errno));
		return KAFKA_EXIT_REFUSED;
	}
	find_state(&log);
	status = check_log(handle, timeout_ms, &log);
	close(log.fd);
	return status;
}

bool
takeover_has_topic(const struct settings_topic *topic)
{
	char name[PATH_MAX];

	for (int32_t number = 0; data_fd >= 0 && number < topic->partition_count; number++) {
		snprintf(name, sizeof(name), "%s-%d", topic->name, number);
		if (may_exist(name))
			return true;
	}
	return false;
}

/* An empty mount point, or a directory that only has the same name, has neither the broker's lock file nor a log. */
static bool
is_used(void)
{
	for (int32_t i = 0; i < setup.topic_count; i++)
		if (takeover_has_topic(&setup.topics[i]))
			return true;
	return may_exist("lock");
}

static int
refuse_data_dir(const char *reason)
{
	char *base = setup.data_dir[0] != '/' ? getcwd(NULL, 0) : NULL;

	log_error("cannot check that Kafka has all records of data_dir %s%s%s: %s; start serve as the broker's user%s; "
	    "if there are no old logs, add --no-old-data", base != NULL ? base : "", base != NULL ? "/" : "",
	    setup.data_dir, reason, base != NULL ? " and in its working directory" : " and with its disks mounted");
	free(base);
	return KAFKA_EXIT_REFUSED;
}

/* Readers would never get the records of a partition that broker.ini leaves out. Topics that are not served need no warning. */
static int
check_partition_counts(const char *config)
{
	FILE *warnings = loop_check(fopen("/dev/null", "we"));
	int result = settings_check_data(&setup, config, stderr, warnings);

	fclose(warnings);
	return result == 0 ? KAFKA_EXIT_DONE : KAFKA_EXIT_REFUSED;
}

int
takeover_open(const struct kafka_options *options)
{
	if (options->read_only)
		return KAFKA_EXIT_DONE;
	if (options->config == NULL) {
		if (options->no_old_data)
			return KAFKA_EXIT_DONE;
		log_error("without -f, serve cannot check that Kafka has all records of a broker; add -f with the broker's "
		    "broker.ini; if there are no old logs, add --no-old-data");
		return KAFKA_EXIT_REFUSED;
	}
	if ((data_fd = open(setup.data_dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC)) < 0) {
		if (!options->no_old_data)
			return refuse_data_dir(strerror(errno));
		log_info("no old logs are checked: %s: %s", setup.data_dir, strerror(errno));
		return KAFKA_EXIT_DONE;
	}
	if (!options->no_old_data && !is_used())
		return refuse_data_dir("no broker has used it");
	return check_partition_counts(options->config);
}

int
takeover_check(rd_kafka_t *handle, int timeout_ms)
{
	int status = KAFKA_EXIT_DONE;
	char name[32];

	if (data_fd < 0)
		return KAFKA_EXIT_DONE;
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++) {
		snprintf(name, sizeof(name), STOP_MARKER_NAME_FORMAT, i);
		stop_marker_read(&markers[i], data_fd, name);
	}
	for (int32_t i = 0; i < setup.topic_count; i++)
		for (int32_t number = 0; number < setup.topics[i].partition_count && status == KAFKA_EXIT_DONE; number++)
			status = check_partition(handle, timeout_ms,
			    (struct old_log){ .topic = &setup.topics[i], .number = number });
	for (int i = 0; i < TOPICS_GROUPS_MAX; i++)
		stop_marker_free(&markers[i]);
	close(data_fd);
	data_fd = -1;
	return status;
}
