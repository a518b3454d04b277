/* See records.h. */
#include "client/tool/backup/records.h"

/* Returns the bytes of the whole, valid records at the beginning. */
static size_t
pass_whole_records(struct records *records, const uint8_t *bytes, size_t size)
{
	size_t at = 0, record_bytes;

	while (records->offset < records->end &&
	    record_check(records->format, bytes + at, size - at, &record_bytes) == RECORD_VALID) {
		at += record_bytes;
		records->offset++;
	}
	records->position += (int64_t)at;
	return at;
}

static size_t
pass_header(struct records *records, const uint8_t *bytes)
{
	uint32_t length;

	records->header[records->seen++] = *bytes;
	length = bytes_get_u32(records->header);
	if (records->seen == sizeof(length) && (length == 0 || length > (uint32_t)record_max_payload(records->format)))
		records->damage = "an impossible length";
	return 1;
}

static size_t
pass_payload(struct records *records, const uint8_t *bytes, size_t size)
{
	size_t record_bytes = record_header_bytes(records->format) + bytes_get_u32(records->header);
	size_t used = size < record_bytes - records->seen ? size : record_bytes - records->seen;

	records->sum = crc32c_extend(records->sum, bytes, used);
	records->seen += used;
	if (records->seen < record_bytes)
		return used;
	if (records->format == RECORD_CRC32C && records->sum != bytes_get_u32(records->header + sizeof(uint32_t))) {
		records->damage = "a wrong checksum";
		return used;
	}
	records->offset++;
	records->position += (int64_t)record_bytes;
	records->seen = records->sum = 0;
	return used;
}

static size_t
pass_padding(struct records *records, const uint8_t *bytes, size_t size)
{
	if (bytes[0] != 0 || memcmp(bytes, bytes + 1, size - 1) != 0)
		records->damage = "bytes after the last record";
	return size;
}

/* A record that is damaged or crosses the end of the block is taken piece by piece. */
static size_t
pass_next(struct records *records, const uint8_t *bytes, size_t size)
{
	size_t used = records->seen == 0 ? pass_whole_records(records, bytes, size) : 0;

	if (used > 0)
		return used;
	if (records->offset >= records->end)
		return pass_padding(records, bytes, size);
	return records->seen < record_header_bytes(records->format) ? pass_header(records, bytes) :
	    pass_payload(records, bytes, size);
}

void
records_check(struct records *records, const uint8_t *bytes, size_t size)
{
	for (size_t at = 0; at < size && records->damage == NULL;)
		at += pass_next(records, bytes + at, size - at);
}

void
records_finish(struct records *records)
{
	if (records->damage == NULL && records->offset < records->end)
		records->damage = "an incomplete or missing record";
}
