/* See fingerprint.h. */
#include "client/tool/fingerprint.h"

#include "common/record.h"

enum { FIRST_FETCH_BYTES = 1024 };

enum lb_code
fingerprint_fetch(struct lb_connection *connection, const struct lb_topic_metadata *topic, int32_t partition, int64_t next,
    struct lb_fingerprint *found, struct lb_error *error)
{
	const struct lb_partition_metadata *log = &topic->partitions[partition];
	struct lb_fetch fetch = { topic->name, partition, next - 1, FIRST_FETCH_BYTES, 0, 0 };
	struct lb_record record = { 0 };

	*found = (struct lb_fingerprint){ 0 };
	/* The broker would count a FETCH before the log start as an overtaken reader. */
	if (next <= log->log_start_offset || next > log->high_watermark)
		return LB_OK;
	for (int attempt = 0; attempt < 2; attempt++) {
		struct lb_fetched fetched;
		struct lb_walk walk;
		enum lb_code code = lb_connection_fetch(connection, &fetch, &fetched, error);

		if (code != LB_OK)
			return code == LB_STORAGE_FAILURE || code == LB_OFFSET_OUT_OF_RANGE ? LB_OK : code;
		lb_walk_begin(&walk, topic->record_format, fetch.offset, fetched.payload, fetched.payload_bytes);
		if (lb_walk_next(&walk, &record) != LB_WALK_EXCEEDS)
			break;
		fetch.max_bytes = (int32_t)record.bytes + RECORD_HEADER_MAX_BYTES;
	}
	*found = lb_record_fingerprint(&record);
	return LB_OK;
}

enum lb_code
fingerprint_compare(struct lb_connection *connection, const struct lb_topic_metadata *topic, int32_t partition,
    const struct lb_fingerprint *kept, bool *differs, struct lb_error *error)
{
	struct lb_fingerprint found = { 0 };
	enum lb_code code = LB_OK;

	if (kept->bytes > 0)
		code = fingerprint_fetch(connection, topic, partition, kept->offset + 1, &found, error);
	*differs = found.bytes > 0 && (found.bytes != kept->bytes || found.crc != kept->crc);
	return code;
}
