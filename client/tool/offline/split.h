/*
 * Replaces a damaged segment by its parts. The head is the part that begins the segment, if there is one; it stays in the file.
 * Each step is durable before the next, and leaves a log that the broker opens with the same offsets:
 *
 *   pin     the index is extended over all parts, so that a start cuts none, and a repeated run numbers them alike
 *   seal    an active segment is sealed, so that it no longer changes
 *   copy    the other parts become segments, which the manifest does not list yet
 *   list    the manifest lists them, and ends the old segment early
 *   cut     the old file is cut after its head, or removed, and the manifest records that
 *
 * Before the cut, a repeated run finds the damage again. After it, loss.c finds a shortened segment that lacks no good record.
 */
#ifndef CLIENT_SPLIT_H
#define CLIENT_SPLIT_H

#include "client/tool/offline/parts.h"
#include "worker/storage/manifest.h"

/*
 * `whole` is the segment's entry in `manifest`, or the one that the active segment would get. The caller holds the lock, and has
 * saved the bytes outside the parts. Returns 0, or -1 with errno.
 */
int split_segment(int dir_fd, const struct manifest *manifest, const struct manifest_entry *whole, const struct parts *parts);

#endif
