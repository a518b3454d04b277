/*
 * The offsets that a read skips with on_gap, until its answer reports them. An offset counts once, even if it is added again:
 * a range adds its gaps before it reads, and retention may then remove them too.
 */
#ifndef GATEWAY_SKIPS_H
#define GATEWAY_SKIPS_H

#include "client/gateway/buffer.h"
#include "client/shared/output.h"

/* The offsets from `start` to before `end`. */
struct skip {
	int32_t partition;
	int64_t start, end;
};

/* Zero-initialise. */
struct skips {
	struct buffer list;	/* struct skip, sorted and not adjacent */
	int64_t count;		/* of the offsets */
};

void skips_add(struct skips *skips, struct skip added);
bool skips_hold(const struct skips *skips, struct skip wanted);
void skips_clear(struct skips *skips);

/* Writes Logbroker-Skipped and Logbroker-Skipped-Offsets, unless there are no skips. */
void skips_put_headers(const struct skips *skips, struct output *head);

#endif
