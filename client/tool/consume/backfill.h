/*
 * Refuses a period that a checkpoint has passed without reading it. The positions alone cannot tell this from a loop over periods
 * that was restarted, so start.c notes the fixed --since of a first start beside them.
 */
#ifndef CLIENT_BACKFILL_H
#define CLIENT_BACKFILL_H

#include "client/tool/positions/checkpoint.h"
#include "client/tool/cli/options.h"

/*
 * For a run that resumes from this open checkpoint, before its first record. If the run has --until, and a fixed --since before the
 * noted one, this fails or lowers the note. It waits for the broker up to --timeout. Returns an enum tool_exit, after a message.
 */
int backfill_check(struct checkpoint *checkpoint, const struct options *options);

#endif
