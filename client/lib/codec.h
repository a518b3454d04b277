/*
 * The codec, from the inside: a PRODUCE whose records were put behind its head one by one, for whoever builds frames in
 * place; answers that are held against the request they came for. Everything else of it is in logbroker.h; common/codec.h has
 * the drawing.
 */
#ifndef CLIENT_LIB_CODEC_H
#define CLIENT_LIB_CODEC_H

#include "client/lib/logbroker-private.h"

enum { LB_LENGTH_BYTES = 4 };	/* ahead of each frame, and of each record of a PRODUCE */

/* Writes what precedes the first record of a PRODUCE. `frame_bytes` includes the length word. All arguments have been checked. */
void lb_put_produce_head(uint8_t *to, size_t frame_bytes, int32_t correlation_id, const char *topic, int32_t partition,
    enum lb_ack ack, int32_t record_count);

/* The arguments of a PRODUCE of any version. */
struct lb_append {
	const char *topic;
	int32_t partition;
	const int64_t *offset;	/* that the first record must get; NULL: any */
	enum lb_ack ack;
	const struct lb_payload *records;
	size_t record_count;
	bool unordered;		/* version 3 */
};

/* As lb_encode_produce. */
size_t lb_encode_append(void *to, size_t capacity_bytes, int32_t correlation_id, const struct lb_append *append);

/* As lb_encode_gap. */
size_t lb_encode_access(void *to, size_t capacity_bytes, const char *topic, int32_t partition);
size_t lb_encode_report(void *to, size_t capacity_bytes, const struct lb_report *report);

enum { LB_EMPTY_METADATA_BYTES = 16 };

/* Writes a METADATA request of version 3 that asks for no topic. */
void lb_put_empty_metadata(uint8_t to[LB_EMPTY_METADATA_BYTES]);

/*
 * As lb_decode_*, and LB_BAD_ANSWER also when the answer cannot be one to this request (`frame`, whole): fewer records than were
 * produced, another offset than was named, a payload above max_bytes or behind the high watermark, a topic missing that was
 * asked for.
 */
enum lb_code lb_read_produced(struct lb_produced *produced, const struct lb_answer *answer, const void *frame);
enum lb_code lb_read_fetched(struct lb_fetched *fetched, const struct lb_answer *answer, const void *frame);
/* Reads the answer to a FIND of that version, or to a GAP. Version 1 sets *removed_ms to 0. */
enum lb_code lb_read_found(struct lb_found *found, int64_t *removed_ms, int16_t version, const struct lb_answer *answer);
/* *marks is the caller's (free(3)), also after a failure. May return LB_NO_MEMORY. */
enum lb_code lb_read_times(struct lb_times *times, struct lb_time_mark **marks, const struct lb_answer *answer, const void *frame);
/* In the frame's version. */
enum lb_code lb_read_metadata(struct lb_metadata **metadata, const struct lb_answer *answer, const void *frame);

/* The valid records at the start of a FETCH payload. All zero for a new payload. */
struct lb_verified {
	int64_t count;
	size_t bytes;				/* with their headers */
	size_t last_bytes, largest_bytes;	/* of one record, without its header */
	size_t cut_bytes;			/* likewise, of the incomplete record after them; 0 = none, or unknown */
};

/*
 * Extends *verified to at most max_count records, and returns the last result of the walk. The payload may grow and move
 * between calls.
 */
enum lb_walk_result lb_verify_records(struct lb_verified *verified, enum lb_record_format format, const uint8_t *payload,
    size_t payload_bytes, int64_t max_count);

#endif
