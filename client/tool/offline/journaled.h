/* Finds the records that the journals of a crashed broker hold for a log. After a power cut they may exist only there. */
#ifndef CLIENT_JOURNALED_H
#define CLIENT_JOURNALED_H

#include "client/tool/offline/finding.h"
#include "client/tool/offline/offline.h"
#include "worker/storage/index.h"

enum { JOURNALED_FINDINGS_MAX = 8 };

/* All fields are zero if the journals have no records for the log. */
struct journaled {
	int64_t from, to;	/* positions in the active segment that the next start restores */
	int64_t replay_end;	/* position after the records that are restored, by now or by the next start */
	int64_t lost_end;	/* end offset of records that cannot be restored, because earlier ones are lost; else 0 */
	struct index_mark begin, end;	/* of the records in either case */
	bool awaits_log;	/* there are records, but the whole log is missing */
	bool failed;		/* the result is incomplete, so the log must not be changed */
	struct finding findings[JOURNALED_FINDINGS_MAX];	/* valid until the next call */
	int count;
};

/* Changes nothing. Finds nothing while the broker runs, because its segments then show all records. */
void journaled_find(struct journaled *journaled, const struct offline_log *log);

/* Durably copies the records into the segment, or into a .cut file if they cannot be restored. The caller holds the lock. */
void journaled_restore(struct journaled *journaled, const struct offline_log *log);

/*
 * Restores the records of all logs in the data directory `data`, names those that fit no log, and removes the journals. Without
 * `apply`, only says so. The caller holds the lock. Returns TOOL_DONE, TOOL_CORRUPTION if records are given up, TOOL_INTERNAL, or
 * TOOL_USAGE if a listed log is missing and has records there; nothing is changed then.
 */
int journaled_drop(const struct offline_log *data, bool apply);

#endif
