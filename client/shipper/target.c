#include "client/shipper/target.h"

#include <err.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "common/codec.h"
#include "common/record.h"

enum {
	TARGET_TIMEOUT_MS = 5 * 60 * 1000,	/* long, because an abandoned request may still be appended */
	TARGET_SEARCH_RECORDS = 100,
};

static void
check_result(const struct target *target, enum lb_code code, const struct lb_error *error)
{
	if (code == LB_UNKNOWN_TOPIC_OR_PARTITION)
		errx(EXIT_FAILURE, "%s/%d does not exist; add it to [topics] in broker.ini and restart the broker",
		    target->topic, target->partition);
	if (code == LB_LOST)
		errx(EXIT_FAILURE, "%s; the next start resumes after the last stored entry", error->text);
	if (code != LB_OK)
		errx(EXIT_FAILURE, "%s: %s", lb_code_name(code), error->text);
}

static enum lb_code
take_metadata(struct target *target, const struct lb_topic_metadata *topic)
{
	if (topic == NULL || target->partition >= topic->partition_count)
		return LB_UNKNOWN_TOPIC_OR_PARTITION;
	if (!codec_may_write(lb_metadata_max_record_bytes(topic)))
		errx(EXIT_FAILURE, "ACCESS_DENIED: topic %s: this client is not in allow_write in broker.ini", target->topic);
	if (lb_metadata_status(topic, target->partition) != LB_PARTITION_OPEN)
		errx(EXIT_FAILURE, "%s/%d takes no writes; the broker's log says why", target->topic, target->partition);
	target->format = topic->record_format;
	target->start = topic->partitions[target->partition].log_start_offset;
	target->end = topic->partitions[target->partition].high_watermark;
	/* Leave room for the request header. A broker can allow more than the library sends, or report no limit. */
	target->max_record_bytes = LB_FETCH_MAX_BYTES - 2 * LB_TOPIC_NAME_MAX;
	if ((size_t)lb_metadata_max_record_bytes(topic) < target->max_record_bytes)
		target->max_record_bytes = (size_t)lb_metadata_max_record_bytes(topic);
	return LB_OK;
}

void
target_open(struct target *target, const char *address)
{
	struct lb_connection_options options = lb_connection_defaults();
	struct lb_metadata *metadata;
	struct lb_error error;
	enum lb_code code;

	options.timeout_ms = TARGET_TIMEOUT_MS;
	check_result(target, lb_connection_open(&target->connection, address, &options, &error), &error);
	check_result(target, lb_connection_describe(target->connection, &target->topic, 1, &metadata, &error), &error);
	code = take_metadata(target, lb_metadata_find(metadata, target->topic));
	lb_metadata_free(metadata);
	check_result(target, code, &error);
}

static bool
fetch_cursor(const struct target *target, int64_t offset, char cursor[ENTRIES_CURSOR_BYTES])
{
	struct lb_fetch fetch = {
		.topic = target->topic, .partition = target->partition, .offset = offset, .max_bytes = LB_FETCH_MAX_BYTES,
	};
	struct lb_fetched fetched;
	struct lb_record record;
	struct lb_error error;
	struct lb_walk walk;

	check_result(target, lb_connection_fetch(target->connection, &fetch, &fetched, &error), &error);
	lb_walk_begin(&walk, target->format, offset, fetched.payload, fetched.payload_bytes);
	if (lb_walk_next(&walk, &record) != LB_WALK_RECORD)
		errx(EXIT_FAILURE, "%s/%d: cannot read offset %" PRId64 "; run 'logbroker verify' on the data directory",
		    target->topic, target->partition, offset);
	return entries_find_cursor(record.data, record.bytes, cursor);
}

void
target_read_cursor(const struct target *target, char cursor[ENTRIES_CURSOR_BYTES])
{
	cursor[0] = '\0';
	for (int64_t back = 1; back <= TARGET_SEARCH_RECORDS && back <= target->end - target->start; back++)
		if (fetch_cursor(target, target->end - back, cursor))
			return;
	if (target->end > target->start)
		errx(EXIT_FAILURE, "%s/%d: the last records are not journal entries; use another topic, or see logbroker-journal(8)",
		    target->topic, target->partition);
	if (target->end > 0)
		warnx("%s/%d: retention has removed all records; entries may repeat", target->topic, target->partition);
}

void
target_add_entry(struct target *target, char *entry)
{
	size_t bytes;

	/* No warning here: it would become another entry, which could be too large again. */
	if (strlen(entry) > target->max_record_bytes)
		entry = entries_make_placeholder(entry);
	bytes = strlen(entry);
	if (target->batch_records == TARGET_BATCH_RECORDS || target->batch_bytes + bytes > target->max_record_bytes)
		target_send_batch(target);
	target->batch[target->batch_records++] = (struct lb_payload){ entry, bytes };
	target->batch_bytes += bytes + RECORD_HEADER_MAX_BYTES;
}

void
target_send_batch(struct target *target)
{
	struct lb_produced produced;
	struct lb_error error;

	if (target->batch_records == 0)
		return;
	check_result(target, lb_connection_produce(target->connection, target->topic, target->partition, LB_ACK_WRITTEN,
	    target->batch, target->batch_records, &produced, &error), &error);
	if (produced.base_offset != target->end)
		errx(EXIT_FAILURE, "%s/%d: appended at offset %" PRId64 " instead of %" PRId64 "; check for another producer",
		    target->topic, target->partition, produced.base_offset, target->end);
	target->end += (int64_t)target->batch_records;
	while (target->batch_records > 0)
		free((void *)target->batch[--target->batch_records].data);
	target->batch_bytes = 0;
}
