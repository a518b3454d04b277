/*
 * Replaces client/kafka/admin.c in tests, because the mock cluster has no admin requests.
 *
 * A topic exists if the file $MOCK_TOPICS/NAME does. Its KEY=VALUE lines are its settings; the last one wins, and
 * start.PARTITION records a DeleteRecords. Without MOCK_TOPICS every topic exists. flush.messages is 1 by default.
 * With MOCK_LOG_SEEKS, each seek is logged.
 */
#include <sys/file.h>

#include <err.h>
#include <inttypes.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/kafka/admin.h"

enum { LINE_BYTES = 256 };

/* The names that the linker's --wrap option uses. */
__typeof__(kafka_handle_query_watermarks) real_offsets __asm__("__real_kafka_handle_query_watermarks");
__typeof__(kafka_handle_query_watermarks) wrap_offsets __asm__("__wrap_kafka_handle_query_watermarks");
__typeof__(rd_kafka_destroy) real_destroy __asm__("__real_rd_kafka_destroy");
__typeof__(rd_kafka_destroy) wrap_destroy __asm__("__wrap_rd_kafka_destroy");
__typeof__(rd_kafka_seek) real_seek __asm__("__real_rd_kafka_seek");
__typeof__(rd_kafka_seek) wrap_seek __asm__("__wrap_rd_kafka_seek");

static FILE *
open_file(const char *name, const char *mode)
{
	const char *directory = getenv("MOCK_TOPICS");
	char path[PATH_MAX] = "/dev/null";
	FILE *file;

	if (directory != NULL)
		snprintf(path, sizeof(path), "%s/%s", directory, name);
	if ((file = fopen(path, mode)) == NULL && strcmp(mode, "r") != 0)
		err(1, "%s", path);
	return file;
}

/* A value that contains "compact" reads as 1. */
static int64_t
read_setting(FILE *file, const char *key, int64_t value)
{
	char line[LINE_BYTES];

	rewind(file);
	while (fgets(line, sizeof(line), file) != NULL) {
		char *rest = line;

		if (strcmp(strsep(&rest, "="), key) == 0 && rest != NULL)
			value = strstr(rest, "compact") != NULL ? 1 : strtoll(rest, NULL, 10);
	}
	return value;
}

int
kafka_admin_describe_topic(rd_kafka_t *handle, const char *topic, struct kafka_topic *description, int timeout_ms,
    struct kafka_error *error)
{
	FILE *file = open_file(topic, "r");

	if (file == NULL)
		return kafka_error_set(error, RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART, "look up", topic, NULL);
	description->compacted = read_setting(file, "cleanup.policy", 0) == 1;
	description->max_message_bytes = read_setting(file, "max.message.bytes", 1048588);
	description->min_insync_replicas = read_setting(file, "min.insync.replicas", 1);
	description->flush_messages = read_setting(file, "flush.messages", 1);
	description->retention_ms = read_setting(file, "retention.ms", -1);
	description->retention_bytes = read_setting(file, "retention.bytes", -1);
	fclose(file);
	return kafka_handle_query_partitions(handle, topic, &description->partitions, &description->replicas, timeout_ms, error);
}

/* Uses the pipes and the lock of mock.sh. */
static void
create_in_cluster(const char *topic, int32_t partitions)
{
	FILE *commands = open_file("../mock.commands", "r+"), *answers = open_file("../mock.answers", "r+");
	char answer[LINE_BYTES];

	flock(fileno(commands), LOCK_EX);
	dprintf(fileno(commands), "topic %s %d\n", topic, partitions);
	if (fgets(answer, sizeof(answer), answers) == NULL)
		errx(1, "the mock cluster does not answer");
	fclose(answers);
	fclose(commands);
}

int
kafka_admin_create_topic(rd_kafka_t *handle, const char *topic, int32_t partitions, struct kafka_topic *description,
    int timeout_ms, struct kafka_error *error)
{
	FILE *file = open_file(topic, "r");

	if (file == NULL) {
		create_in_cluster(topic, partitions);
		file = open_file(topic, "a");
		fputs("max.message.bytes=" KAFKA_MESSAGE_BYTES "\n", file);
	}
	fclose(file);
	return kafka_admin_describe_topic(handle, topic, description, timeout_ms, error);
}

int
kafka_admin_delete_records(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t start, int timeout_ms,
    struct kafka_error *error)
{
	int64_t old_start, end;
	rd_kafka_resp_err_t code = wrap_offsets(handle, topic, partition, &old_start, &end, timeout_ms);
	FILE *file;

	if (code != 0)
		return kafka_error_set(error, code, "delete records of", topic, NULL);
	if (start > end)
		return kafka_error_set(error, RD_KAFKA_RESP_ERR_OFFSET_OUT_OF_RANGE, "delete records of", topic, NULL);
	file = open_file(topic, "a");
	fprintf(file, "start.%d=%" PRId64 "\n", partition, start > old_start ? start : old_start);
	fclose(file);
	return 0;
}

rd_kafka_resp_err_t
wrap_offsets(rd_kafka_t *handle, const char *topic, int32_t partition, int64_t *start, int64_t *end, int timeout_ms)
{
	rd_kafka_resp_err_t code = real_offsets(handle, topic, partition, start, end, timeout_ms);
	char key[32];
	int64_t deleted;
	FILE *file;

	if (code != 0 || (file = open_file(topic, "r")) == NULL)
		return code;
	snprintf(key, sizeof(key), "start.%d", partition);
	if ((deleted = read_setting(file, key, 0)) > *start)
		*start = deleted;
	fclose(file);
	return code;
}

void
wrap_destroy(rd_kafka_t *handle)
{
	real_destroy(handle);
	while (getenv("MOCK_DESTROY_HANGS") != NULL)
		pause();
}

rd_kafka_resp_err_t
wrap_seek(rd_kafka_topic_t *topic, int32_t partition, int64_t offset, int timeout_ms)
{
	if (getenv("MOCK_LOG_SEEKS") != NULL)
		warnx("seek to %" PRId64, offset);
	return real_seek(topic, partition, offset, timeout_ms);
}
