/* See start.h. */
#include "worker/recovery/start.h"

const struct start_rules start_rules[START_KINDS] = {
	[START_COLD] = { .reads_disk = true, .rewrites = START_REWRITE_DIFFERENCES,
		.if_unchanged = START_STOPPED, .if_changed = START_COLD },
	[START_COLD_FAILED] = { .reads_disk = true, .rewrites = START_REWRITE_ALL, .rewrites_manifest = true,
		.if_unchanged = START_COLD_FAILED, .if_changed = START_COLD_FAILED },
	[START_STOPPED] = {
		.if_unchanged = START_STOPPED, .if_changed = START_STOPPED },
	[START_KILLED] = { .reaches = START_REACH_WATERMARK,
		.if_unchanged = START_KILLED, .if_changed = START_KILLED },
	[START_RELEASED] = { .reaches = START_REACH_WATERMARK, .leaves_unflushed = true,
		.if_unchanged = START_RELEASED, .if_changed = START_KILLED },
	[START_FLUSHING] = { .reads_disk = true, .reaches = START_REACH_DURABLE_END, .rewrites = START_REWRITE_DIFFERENCES,
		.rewrites_manifest = true,
		.if_unchanged = START_KILLED, .if_changed = START_FLUSHING },
	[START_FAILED] = { .reads_disk = true, .reaches = START_REACH_DURABLE_END, .rewrites = START_REWRITE_ALL,
		.rewrites_manifest = true,
		.if_unchanged = START_FAILED, .if_changed = START_FAILED },
};

enum start_kind
start_choose_kind(bool was_open, bool was_flushing, bool has_failed)
{
	if (!was_open)
		return has_failed ? START_COLD_FAILED : START_COLD;
	if (has_failed)
		return START_FAILED;
	return was_flushing ? START_FLUSHING : START_KILLED;
}
