/* See fingerprint.h. */
#include "client/tool/positions/fingerprint.h"

#include "common/record.h"

enum { FIRST_FETCH_BYTES = 1024, UNANSWERED_MAX = 256, POLL_MS = 1000 };

/* The broker would count a FETCH before the log start as an overtaken reader. */
static bool
has_record_before(const struct lb_topic_metadata *topic, int32_t partition, int64_t next)
{
	return partition < topic->partition_count && next > topic->partitions[partition].log_start_offset &&
	    next <= topic->partitions[partition].high_watermark;
}

/* Returns 0, or the size of the FETCH that the record needs. */
static int32_t
take_record(const struct lb_topic_metadata *topic, int64_t offset, const struct lb_fetched *fetched, struct lb_fingerprint *found)
{
	struct lb_record record = { 0 };
	struct lb_walk walk;

	lb_walk_begin(&walk, topic->record_format, offset, fetched->payload, fetched->payload_bytes);
	if (lb_walk_next(&walk, &record) == LB_WALK_EXCEEDS)
		return (int32_t)record.bytes + RECORD_HEADER_MAX_BYTES;
	*found = lb_record_fingerprint(&record);
	return 0;
}

enum lb_code
fingerprint_fetch(struct lb_connection *connection, const struct lb_topic_metadata *topic, int32_t partition, int64_t next,
    struct lb_fingerprint *found, struct lb_error *error)
{
	struct lb_fetch fetch = { topic->name, partition, next - 1, FIRST_FETCH_BYTES, 0, 0 };

	*found = (struct lb_fingerprint){ 0 };
	if (!has_record_before(topic, partition, next))
		return LB_OK;
	for (int attempt = 0; attempt < 2 && fetch.max_bytes > 0; attempt++) {
		struct lb_fetched fetched;
		enum lb_code code = lb_connection_fetch(connection, &fetch, &fetched, error);

		if (code != LB_OK)
			return code == LB_STORAGE_FAILURE || code == LB_OFFSET_OUT_OF_RANGE ? LB_OK : code;
		fetch.max_bytes = take_record(topic, fetch.offset, &fetched, found);
	}
	return LB_OK;
}

struct fingerprint_round {
	const struct lb_topic_metadata *topic;
	size_t unanswered;
};

static void
take_answer(void *context, const struct lb_fetched *fetched, const struct lb_error *error)
{
	struct fingerprint_request *request = context;

	request->round->unanswered--;
	request->max_bytes = error != NULL ? 0 : take_record(request->round->topic, request->next - 1, fetched, &request->found);
}

/* The connection's timeout ends the wait. */
static void
await_answers(struct lb_connection *connection, const struct fingerprint_round *round, size_t unanswered_max)
{
	while (round->unanswered > unanswered_max)
		lb_source_poll(lb_connection_source(connection), POLL_MS);
}

void
fingerprint_fetch_all(struct lb_connection *connection, const struct lb_topic_metadata *topic, struct fingerprint_request *requests,
    size_t count)
{
	struct fingerprint_round round = { topic, 0 };

	for (int attempt = 0; attempt < 2; attempt++) {
		for (struct fingerprint_request *request = requests; request < requests + count; request++) {
			struct lb_fetch fetch = { topic->name, request->partition, request->next - 1,
				attempt == 0 ? FIRST_FETCH_BYTES : request->max_bytes, 0, 0 };

			if (fetch.max_bytes == 0 || !has_record_before(topic, request->partition, request->next))
				continue;
			request->round = &round;
			if (lb_connection_submit_fetch(connection, &fetch, take_answer, request, NULL) == LB_OK)
				round.unanswered++;
			await_answers(connection, &round, UNANSWERED_MAX);
		}
		await_answers(connection, &round, 0);
	}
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
