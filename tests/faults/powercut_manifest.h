/*
 * Judges the manifest that a power cut leaves, before recovery runs. Recovery rebuilds a stale or damaged manifest, so the
 * records alone would not show a missing flush. But a segment that the manifest does not list could vanish unnoticed.
 */
#ifndef TESTS_POWERCUT_MANIFEST_H
#define TESTS_POWERCUT_MANIFEST_H

#include "tests/faults/powercut_image.h"

/*
 * `image` has been written to `root`. Its manifest must be undamaged and list each segment that begins below `promised_end`.
 * Returns what is wrong, or NULL.
 */
const char *powercut_manifest_judge(const struct image *image, const char *root, int64_t promised_end);

/* Returns a hash of the log's identity, or 0 if there is no manifest. */
uint64_t powercut_manifest_identity(const char *root);

#endif
