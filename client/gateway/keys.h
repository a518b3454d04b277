/* Checks a body in which each record has a key, and sorts its records by partition. It uses no sockets and no broker. */
#ifndef GATEWAY_KEYS_H
#define GATEWAY_KEYS_H

#include "client/gateway/body.h"

/* The records of one partition, in the sorted body. */
struct keys_share {
	uint32_t at, bytes, record_count;
};

struct keys_rules {
	const struct query_value *delimiter;	/* unused if the form is QUERY_PAIRS */
	bool needs_json;			/* each record must be one JSON value */
	size_t max_record_bytes;
	int32_t partition_count;
};

/*
 * Replaces the body by its records without their keys, and fills one share for each partition. Each share keeps the order of its
 * records. Returns 0, or an HTTP status and a sentence in `problem`, of QUERY_PROBLEM_BYTES. After 503, the call may be repeated.
 */
int keys_sort(struct body *body, const struct keys_rules *rules, struct keys_share *shares, char *problem);

/* Returns the share as a checked body. It points into `sorted`, so do not free its buffer. */
struct body keys_view_share(const struct body *sorted, const struct keys_share *share);

#endif
