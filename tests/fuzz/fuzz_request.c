/* libFuzzer: any bytes as a frame from a client; what the codec accepts must hold what it promises. */
#include <stdlib.h>
#include <string.h>

#include "common/bytes.h"
#include "common/codec.h"
#include "tests/fuzz/fuzz_target.h"

static void
walk_records(const struct codec_request *request)
{
	size_t position = 0;

	for (int32_t i = 0; i < request->record_count; i++) {
		int32_t bytes = bytes_get_i32(request->records + position);

		require(bytes >= 1 && bytes <= request->largest_payload);
		position += 4 + (size_t)bytes;
		require(position <= request->records_bytes);
	}
	require(position == request->records_bytes);
}

static void
walk_names(struct codec_request *request)
{
	for (int32_t i = 0; i < request->topic_count; i++) {
		struct codec_name name = codec_next_name(request);

		require(codec_topic_name_valid(name.bytes, name.length));
	}
}

/* What is told about a frame's destination early must be what the whole frame says. */
static void
compare_routes(const uint8_t *data, size_t size, const struct codec_request *request)
{
	uint8_t *framed = malloc(size + 4);
	struct codec_name name;
	int32_t partition;

	require(framed != NULL);
	bytes_put_i32(framed, (int32_t)size);
	memcpy(framed + 4, data, size);
	for (size_t n = 0; n <= size + 4; n++) {
		if (codec_route(framed, n, &name, &partition) != CODEC_ROUTE_PARTITION)
			continue;
		require(request->api_key != CODEC_METADATA && partition == request->partition &&
		    name.length == request->topic.length && memcmp(name.bytes, request->topic.bytes, name.length) == 0);
	}
	free(framed);
}

/* PRODUCE v2 and v3 are valid if they are a valid v1 that asks for an answer. v2 adds an offset, which must not be negative. */
static void
compare_versions(const uint8_t *data, size_t size, enum codec_error error, const struct codec_request *request)
{
	size_t name_at = CODEC_REQUEST_HEADER_BYTES + 2;
	size_t offset_at = name_at + (size < name_at ? 0 : bytes_get_u16(data + name_at - 2)) + 4;
	size_t offset_bytes = request->api_version == 2 ? CODEC_CONDITION_BYTES : 0;
	struct codec_request plain;
	int64_t offset;
	uint8_t *v1;
	bool valid;

	require(!request->silent);
	if (size < offset_at + offset_bytes) {
		require(error == CODEC_CORRUPT_REQUEST);
		return;
	}
	offset = offset_bytes > 0 ? bytes_get_i64(data + offset_at) : 0;
	size -= offset_bytes;
	v1 = malloc(size);
	require(v1 != NULL);
	memcpy(v1, data, offset_at);
	memcpy(v1 + offset_at, data + offset_at + offset_bytes, size - offset_at);
	bytes_put_i16(v1 + 2, 1);
	valid = codec_parse_request(v1, size, &plain) == CODEC_NONE && offset >= 0 && plain.ack != CODEC_ACK_NONE;
	require(error == (valid ? CODEC_NONE : CODEC_CORRUPT_REQUEST));
	require(request->conditional == (request->api_version == 2) && request->unordered == (request->api_version == 3));
	require(!valid || (request->expected_offset == offset && request->ack == plain.ack &&
	    request->record_count == plain.record_count && request->records_bytes == plain.records_bytes));
	free(v1);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	struct codec_request request;
	enum codec_error error;

	if (size == 0)
		return 0;
	error = codec_parse_request(data, size, &request);
	if (request.api_key == CODEC_PRODUCE && (request.api_version == 2 || request.api_version == 3))
		compare_versions(data, size, error, &request);
	else
		require(!request.conditional && !request.unordered);
	if (error != CODEC_NONE)
		return 0;
	if (size < 4096)
		compare_routes(data, size, &request);
	if (request.api_key == CODEC_PRODUCE)
		walk_records(&request);
	else if (request.api_key == CODEC_METADATA)
		walk_names(&request);
	else if (request.api_key == CODEC_FIND)
		require(size == 22 + request.topic.length && request.time_ms >= 0 && request.time_ms == bytes_get_i64(data + size - 8));
	else if (request.api_key == CODEC_GAP)
		require(size == 22 + request.topic.length && request.fetch_offset >= 0 &&
		    request.fetch_offset == bytes_get_i64(data + size - 8));
	else if (request.api_key == CODEC_REPORT)
		require(size == 25 + request.topic.length + request.reader.length && request.fetch_offset >= -1 &&
		    request.reader.length <= CODEC_READER_NAME_MAX &&
		    codec_topic_name_valid((const char *)data + size - request.reader.length, request.reader.length));
	else if (request.api_key == CODEC_TIMES)
		require(size == 26 + request.topic.length && request.fetch_offset >= 0 &&
		    request.fetch_offset == bytes_get_i64(data + size - 12) && request.max_marks >= 1 &&
		    request.max_marks <= CODEC_MARKS_MAX && request.max_marks <= bytes_get_i32(data + size - 4));
	return 0;
}
