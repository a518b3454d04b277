/* The body of an append: collected, unpacked, checked whole, then cut into batches. Knows no sockets and no broker. */
#ifndef GATEWAY_BODY_H
#define GATEWAY_BODY_H

#include "client/gateway/buffer.h"
#include "client/gateway/query.h"
#include "client/shared/json.h"

enum { BODY_MAX_BYTES = 16 * 1024 * 1024 };

struct body {
	struct buffer buffer;
	int form;
	bool has_nul_delimiter;		/* the sender's key_delim has a NUL */
	int64_t record_count;		/* from body_visit or body_check */
	bool has_routes;		/* likewise: a record of jsonl names its key or partition */
	struct json_cursor cursor;	/* at the first record that is not stored yet; other forms use only `at` */
};

struct body_batch {
	struct lb_payload *records;	/* the caller frees them; they point into the body */
	size_t count, capacity;
	size_t bytes;			/* size of the records in a request, including their length fields */
	struct json_cursor after;
};

/* These return 0, or an HTTP status: 413, 503, and 400 if the data is not gzip. */
int body_add(struct body *body, const void *bytes, size_t size);
int body_unpack(struct body *body);

/*
 * For a body whose form comes from its `type` (may be NULL) or its topic's, not from ?framing. May change the form.
 * Returns NULL, or a sentence that says why the records would not be what the sender meant.
 */
const char *body_examine(struct body *body, const char *type, const char *topic_type);

/* These return 0, or an HTTP status and a sentence in `problem`, of QUERY_PROBLEM_BYTES. */
typedef int body_visitor(void *context, const struct framing_record *record, char *problem);

/* Calls `visit` for each record until it fails, and counts them. Converts a body of jsonl to len32. Not for QUERY_PAIRS. */
int body_visit(struct body *body, body_visitor *visit, void *context, char *problem);

int body_check(struct body *body, size_t max_record_bytes, char *problem);

/* Returns what to add to an error with this status about the records, or "". */
const char *body_advise(const struct body *body, int status);

/* Takes the records from the cursor on, at least one and otherwise at most `max_bytes`. Does not move the cursor. */
struct body_batch body_cut(const struct body *body, size_t max_bytes);

#endif
