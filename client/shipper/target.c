#include "client/shipper/target.h"

#include <sys/param.h>

#include <err.h>
#include <inttypes.h>
#include <stdio.h>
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
	if (code == LB_LOST || code == LB_RECORD_TOO_LARGE)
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

static void
read_metadata(struct target *target)
{
	struct lb_metadata *metadata;
	struct lb_error error;
	enum lb_code code;

	check_result(target, lb_connection_describe(target->connection, &target->topic, 1, &metadata, &error), &error);
	code = take_metadata(target, lb_metadata_find(metadata, target->topic));
	lb_metadata_free(metadata);
	check_result(target, code, &error);
}

void
target_open(struct target *target, const char *address)
{
	struct lb_connection_options options = lb_connection_defaults();
	struct lb_error error;

	target->address = address;
	options.timeout_ms = TARGET_TIMEOUT_MS;
	check_result(target, lb_connection_open(&target->connection, address, &options, &error), &error);
	lb_connection_limit_silence(target->connection);
	lb_connection_end_when_mute(target->connection);
	read_metadata(target);
}

struct scan {
	target_cursor_cb *note;
	void *context;
	int64_t offset;
	int64_t last_entry;	/* offset of the last journal entry; -1: none */
	bool overtaken;		/* retention has removed the next record */
};

/* Reads one answer. Returns false if the record at the scan's offset is damaged. */
static bool
scan_records(struct target *target, struct scan *scan)
{
	struct lb_fetch fetch = {
		.topic = target->topic, .partition = target->partition, .offset = scan->offset, .max_bytes = LB_FETCH_MAX_BYTES,
	};
	struct lb_fetched fetched;
	struct lb_record record;
	struct lb_error error;
	struct lb_walk walk;
	struct cursor cursor;
	enum lb_code code = lb_connection_fetch(target->connection, &fetch, &fetched, &error);

	if (code == LB_STORAGE_FAILURE)
		return false;
	if (code == LB_OFFSET_OUT_OF_RANGE) {
		read_metadata(target);
		scan->overtaken = scan->offset < target->start;
		if (scan->overtaken)
			return true;
	}
	check_result(target, code, &error);
	lb_walk_begin(&walk, target->format, scan->offset, fetched.payload, fetched.payload_bytes);
	for (; lb_walk_next(&walk, &record) == LB_WALK_RECORD; scan->offset++) {
		if (cursor_find(&cursor, record.data, record.bytes)) {
			scan->note(scan->context, &cursor);
			scan->last_entry = scan->offset;
		}
	}
	return scan->offset > fetch.offset;
}

/* Old damage must not stop the copy. The steps grow, because a whole segment may be unreadable. */
static void
skip_damage(struct target *target, struct scan *scan)
{
	int64_t damaged = scan->offset, step = 1;

	do {
		if (scan->offset >= target->end - 1)
			errx(EXIT_FAILURE, "%s/%d: cannot read offset %" PRId64 "; run 'logbroker verify' on the data directory",
			    target->topic, target->partition, damaged);
		scan->offset = MIN(damaged + step, target->end - 1);
		step *= 2;
	} while (!scan_records(target, scan));
	warnx("%s/%d: cannot read offset %" PRId64 ", so entries may repeat; run 'logbroker verify' on the data directory",
	    target->topic, target->partition, damaged);
}

bool
target_read_cursors(struct target *target, target_cursor_cb *note, void *context)
{
	struct scan scan = { note, context, target->start, -1, false };

	while (scan.offset < target->end && !scan.overtaken)
		if (!scan_records(target, &scan))
			skip_damage(target, &scan);
	if (scan.overtaken)
		return false;
	if (target->end > target->start && scan.last_entry < MAX(target->start, target->end - TARGET_SEARCH_RECORDS))
		errx(EXIT_FAILURE, "%s/%d: the last records are not journal entries; use another topic, "
		    "or see logbroker-journal(8)", target->topic, target->partition);
	if (target->end == target->start && target->end > 0)
		warnx("%s/%d: retention has removed all records; entries may repeat", target->topic, target->partition);
	return true;
}

/* Prints no warning for a placeholder, because the warning would become another entry, which could be too large again. */
static char *
make_record(const struct target *target, const char *entry)
{
	size_t bytes = strlen(entry);
	struct cursor cursor = { 0 };
	char *record;

	if (bytes <= target->max_record_bytes)
		return strdup(entry);
	cursor_find(&cursor, entry, bytes);
	if (asprintf(&record, "{" CURSOR_KEY "%s\"," CURSOR_MACHINE_KEY "%s\",\"MESSAGE\":\"entry exceeds the record limit\","
	    "\"LOGBROKER_OMITTED_BYTES\":\"%zu\"}", cursor.text, cursor.machine, bytes) < 0)
		return NULL;
	return record;
}

void
target_add_entry(struct target *target, const char *entry)
{
	char *record = make_record(target, entry);
	size_t bytes;

	if (record == NULL)
		errx(EXIT_FAILURE, "out of memory");
	bytes = strlen(record);
	if (target->batch_records == TARGET_BATCH_RECORDS || target->batch_bytes + bytes > target->max_record_bytes)
		target_send_batch(target);
	target->batch[target->batch_records++] = (struct lb_payload){ record, bytes };
	target->batch_bytes += bytes + RECORD_HEADER_MAX_BYTES;
}

/* Handles RECORD_TOO_LARGE: reads the limit on a new connection and resends. Returns false if no reload has lowered the limit. */
static bool
resend_in_smaller_batches(struct target *target)
{
	struct target refused = *target;

	lb_connection_free(target->connection);
	target_open(target, target->address);
	if (target->max_record_bytes >= refused.max_record_bytes)
		return false;
	target->end = refused.end;
	target->batch_records = target->batch_bytes = 0;
	for (size_t i = 0; i < refused.batch_records; i++) {
		target_add_entry(target, refused.batch[i].data);
		free((void *)refused.batch[i].data);
	}
	target_send_batch(target);
	return true;
}

void
target_send_batch(struct target *target)
{
	struct lb_produced produced;
	struct lb_error error;
	enum lb_code code;

	if (target->batch_records == 0)
		return;
	code = lb_connection_produce(target->connection, target->topic, target->partition, LB_ACK_WRITTEN, target->batch,
	    target->batch_records, &produced, &error);
	if (code == LB_RECORD_TOO_LARGE && resend_in_smaller_batches(target))
		return;
	check_result(target, code, &error);
	if (produced.base_offset != target->end)
		errx(EXIT_FAILURE, "%s/%d: appended at offset %" PRId64 " instead of %" PRId64 "; check for another producer",
		    target->topic, target->partition, produced.base_offset, target->end);
	target->end += (int64_t)target->batch_records;
	while (target->batch_records > 0)
		free((void *)target->batch[--target->batch_records].data);
	target->batch_bytes = 0;
}
