/* The keys of broker.ini whose new values need a restart of the service. */
#ifndef COMMON_PENDING_H
#define COMMON_PENDING_H

#include "common/codec.h"

enum {
	PENDING_NAMED_MAX = 32,
	PENDING_KEY_BYTES = CODEC_TOPIC_NAME_MAX + 48,
	PENDING_TEXT_BYTES = 512,
};

/* Zero-initialise. */
struct pending {
	int count;
	int named;	/* how many keys are in `keys`; the others are only counted */
	char keys[PENDING_NAMED_MAX][PENDING_KEY_BYTES];
};

/* `section` has its brackets, or is "" for [broker]. */
void pending_add(struct pending *pending, const char *section, const char *key);

/* Writes "restart pending: workers, [topics] a and 3 more" to `text`, of PENDING_TEXT_BYTES, and returns it. */
const char *pending_describe(const struct pending *pending, char *text);

#endif
