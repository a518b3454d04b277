/*
 * libFuzzer: any bytes as what a broker sends. The first byte chooses what was asked for; the rest is an answer, or (with its
 * highest bit) the payload of a FETCH. What the library's codec believes must lie inside the bytes and hold what the header says.
 */
#include <stdlib.h>
#include <string.h>

#include "client/lib/codec.h"
#include "client/lib/logbroker.h"
#include "tests/fuzz/fuzz_target.h"

enum { PAYLOAD_BIT = 0x80, VERSION_BIT = 0x40, FORMAT_BIT = 0x20, NAMED_OFFSET = 41 };

static void
check_end(struct lb_walk *walk, enum lb_walk_result result, const struct lb_record *record)
{
	struct lb_record again;

	require(lb_walk_next(walk, &again) == result && again.offset == record->offset && again.bytes == record->bytes);
	require(record->data == NULL && again.data == NULL);
	require((result == LB_WALK_END) == (walk->left_bytes == 0));
	require(record->bytes == 0 || result == LB_WALK_CUT || result == LB_WALK_EXCEEDS);
	require(record->bytes <= LB_FETCH_MAX_BYTES);
}

/* Returns the number of whole records. */
static int64_t
walk(enum lb_record_format format, const uint8_t *payload, size_t bytes)
{
	size_t header = format == LB_CRC32C ? 8 : 4;
	const uint8_t *place = payload;
	struct lb_walk walk;
	struct lb_record record;
	int64_t offset = 100;
	enum lb_walk_result result;

	lb_walk_begin(&walk, format, offset, payload, bytes);
	while ((result = lb_walk_next(&walk, &record)) == LB_WALK_RECORD) {
		require(record.offset == offset++ && record.data == place + header);
		require(record.bytes >= 1 && record.bytes <= bytes - (size_t)(place - payload) - header);
		place += header + record.bytes;
	}
	require(record.offset == offset);
	check_end(&walk, result, &record);
	require(result != LB_WALK_CUT || offset > 100);
	require(result != LB_WALK_EXCEEDS || offset == 100);
	return offset - 100;
}

/* Without its last byte it holds the same records, but for the last one at most. */
static void
walk_and_cut(enum lb_record_format format, const uint8_t *payload, size_t bytes)
{
	int64_t whole = walk(format, payload, bytes), less;

	if (bytes == 0)
		return;
	less = walk(format, payload, bytes - 1);
	require(less == whole || less == whole - 1);
}

static void
check_topic(const struct lb_topic_metadata *topic, int16_t version)
{
	require(lb_topic_name_valid(topic->name) && topic->partition_count >= 1);
	require(topic->record_format == LB_CRC32C || (version >= 2 && topic->record_format == LB_PLAIN));
	for (int32_t i = 0; i < topic->partition_count; i++) {
		const struct lb_partition_metadata *partition = &topic->partitions[i];
		int64_t least = lb_metadata_status(topic, i) == LB_PARTITION_CLOSED ? -1 : 0;

		require(partition->partition == i && partition->log_start_offset >= least);
		require(version == 3 ? lb_metadata_durable_end(topic, i) >= least : lb_metadata_durable_end(topic, i) == -1);
		require(partition->log_start_offset <= partition->high_watermark);
		require(version >= 2 ? partition->group >= 0 : partition->group == -1);
	}
}

static void
check_metadata(int16_t version, const struct lb_answer *answer)
{
	struct lb_metadata *metadata;

	if (lb_decode_metadata(&metadata, version, answer) != LB_OK) {
		require(metadata == NULL);
		return;
	}
	require(metadata->version == version && metadata->topic_count >= 0);
	for (int32_t i = 0; i < metadata->topic_count; i++) {
		check_topic(&metadata->topics[i], version);
		require(i == 0 || strcmp(metadata->topics[i - 1].name, metadata->topics[i].name) < 0);
		require(lb_metadata_find(metadata, metadata->topics[i].name) == &metadata->topics[i]);
	}
	lb_metadata_free(metadata);
}

/* As the answer to a conditional PRODUCE, it is accepted only with the offset that the request names. */
static void
check_condition(const struct lb_answer *answer)
{
	const struct lb_payload record = { "x", 1 };
	struct lb_produced plain, produced;
	bool fits = lb_decode_produced(&plain, answer) == LB_OK && plain.base_offset == NAMED_OFFSET;
	uint8_t frame[64];

	require(lb_encode_produce_at(frame, sizeof(frame), 1, "t", 0, NAMED_OFFSET, LB_ACK_FORCED, &record, 1) > 0);
	require((lb_read_produced(&produced, answer, frame) == LB_OK) == fits);
}

/* As the answer to PRODUCE v3, it means the same as for v1. */
static void
check_unordered(const struct lb_answer *answer)
{
	const struct lb_payload records[] = { { "x", 1 }, { "y", 1 } };
	struct lb_produced plain, produced;
	uint8_t v1[64], v3[64];
	enum lb_code code;

	require(lb_encode_produce(v1, sizeof(v1), 1, "t", 0, LB_ACK_FORCED, records, 2) > 0);
	require(lb_encode_append(v3, sizeof(v3), 1, &(struct lb_append){ "t", 0, NULL, LB_ACK_FORCED, records, 2, true }) > 0);
	code = lb_read_produced(&plain, answer, v1);
	require(lb_read_produced(&produced, answer, v3) == code);
	require(code != LB_OK || (produced.base_offset == plain.base_offset && produced.log_end_offset == plain.log_end_offset));
}

/* As the answer to a request, it is accepted only if it also begins at or after the offset that the request names. */
static void
check_times(const struct lb_answer *answer)
{
	enum { MAX_MARKS = 4 };
	struct lb_time_mark marks[MAX_MARKS], *allocated;
	struct lb_times times;
	bool fits = lb_decode_times(&times, marks, MAX_MARKS, answer) == LB_OK;
	uint8_t frame[64];

	if (fits) {
		require(times.now_ms >= 0 && times.end_offset >= 0 && answer->body_bytes == 20 + 16 * (size_t)times.mark_count);
		for (int32_t i = 0; i < times.mark_count; i++) {
			require(marks[i].offset > (i > 0 ? marks[i - 1].offset : -1) && marks[i].offset < times.end_offset);
			require(marks[i].time_ms >= 0 || ~marks[i].time_ms <= times.now_ms);
		}
		fits = (times.mark_count > 0 ? marks[0].offset : times.end_offset) >= NAMED_OFFSET;
	}
	require(lb_encode_times(frame, sizeof(frame), 1, "t", 0, NAMED_OFFSET, MAX_MARKS) > 0);
	require((lb_read_times(&times, &allocated, answer, frame) == LB_OK) == fits);
	free(allocated);
}

static void
check_bodies(enum lb_record_format format, int16_t version, const struct lb_answer *answer)
{
	struct lb_produced produced;
	struct lb_fetched fetched;
	struct lb_found found;

	if (lb_decode_found(&found, answer) == LB_OK)
		require(answer->body_bytes == 16 && found.lower >= 0 && found.upper >= found.lower);
	if (lb_decode_produced(&produced, answer) == LB_OK)
		require(produced.base_offset >= 0 && produced.log_end_offset > produced.base_offset);
	if (lb_decode_fetched(&fetched, answer) == LB_OK) {
		require(fetched.high_watermark >= 0 && fetched.payload_bytes + 12 == answer->body_bytes);
		walk_and_cut(format, fetched.payload, fetched.payload_bytes);
	}
	check_metadata(version, answer);
	check_metadata(3, answer);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	enum lb_record_format format;
	int16_t version;
	struct lb_answer answer, less;
	int64_t bytes;

	if (size == 0)
		return 0;
	format = (data[0] & FORMAT_BIT) ? LB_CRC32C : LB_PLAIN;
	version = (data[0] & VERSION_BIT) ? 2 : 1;
	if (data[0] & PAYLOAD_BIT) {
		walk_and_cut(format, data + 1, size - 1);
		return 0;
	}
	bytes = lb_decode_answer(&answer, data + 1, size - 1);
	require(bytes >= -1 && bytes <= (int64_t)size - 1);
	if (bytes <= 0)
		return 0;
	require((const uint8_t *)answer.body + answer.body_bytes == data + 1 + bytes);
	require(answer.error_code == 0 || (answer.error_code > 0 && answer.body_bytes == 0));
	require(lb_decode_answer(&less, data + 1, (size_t)bytes - 1) == 0);
	check_bodies(format, version, &answer);
	check_condition(&answer);
	check_unordered(&answer);
	check_times(&answer);
	return 0;
}
