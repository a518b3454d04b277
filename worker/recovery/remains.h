/*
 * Removes durably what must not outlive a recovery: an index that does not fit, and the bytes after the end of the log. Those
 * are first copied aside (cut.h), unless they are one interrupted write. Both functions return 0, or -1 with the reason.
 */
#ifndef WORKER_REMAINS_H
#define WORKER_REMAINS_H

#include "worker/recovery/ending.h"

/*
 * A wrong index could fit the log once that has grown again, and would then claim that unflushed records are flushed. So call this
 * before any other change of the active segment.
 */
int remains_forget_index(struct recovery *r);

/*
 * Cuts the active segment at the end of the log, or old records could reappear after new ones. Zeros are left to settle.h, unless
 * the cache may show something else.
 */
int remains_cut(struct recovery *r, const struct ending *tail);

/* Log a block that never reached the disk, before the cut; and an unreadable index, once no cut has needed it. */
void remains_report_unwritten(const struct recovery *r);
void remains_report_unread(const struct recovery *r);

#endif
