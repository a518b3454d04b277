/*
 * What is found in a log's files, and how it is said: a kind with its name and weight, a sentence, and what to do.
 */
#ifndef CLIENT_FINDING_H
#define CLIENT_FINDING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/record.h"

enum finding_kind {
	/* Corruption: records are damaged, missing, or not where they belong. */
	FINDING_BAD_RECORD,
	FINDING_UNREADABLE,
	FINDING_MISSING,
	FINDING_GONE,		/* records, with a whole segment that the log is known to have had */
	FINDING_NO_LOG,		/* the whole log is missing; `why` has the remedy */
	FINDING_BEYOND,		/* an unlisted segment beyond the log end */
	FINDING_OVERLAP,
	FINDING_INSIDE,		/* an unlisted segment among the offsets of a listed one */
	FINDING_MISNAMED,
	FINDING_DOUBLED,
	FINDING_SURPLUS,
	FINDING_LOST,		/* records that had been forced to disk, as the segment's index says */
	FINDING_BAD_JOURNAL,
	FINDING_WOULD_DROP,	/* a range that repair --drop-damaged --apply removes */
	FINDING_DROPPED,
	FINDING_MORE,		/* more of it in one segment than are told one by one */
	/* Nobody can say. */
	FINDING_CANNOT_OPEN,
	FINDING_JOURNAL_FAILED,
	/* Nothing is wrong, but worth a line. */
	FINDING_TORN,
	FINDING_HOLE,		/* sectors after the recovery point that never reached the disk, with records after them */
	FINDING_BEING_WRITTEN,
	FINDING_FORMAT_ASSUMED,
	FINDING_EMPTY,
	FINDING_FOREIGN,
	FINDING_EARLY,		/* an unlisted segment before the log start */
	FINDING_LEFTOVER,
	FINDING_CUT_COPY,
	FINDING_WRONG_INDEX,
	FINDING_UNREADABLE_INDEX,
	FINDING_WRONG_LIST,
	FINDING_RESIZED,	/* a sealed segment has all its records, but not its size */
	FINDING_ACCEPTED,	/* a gap that repair has recorded */
	FINDING_CONTINUED,	/* repair has created an active segment */
	FINDING_JOURNALED,	/* the segment lacks records that a journal holds */
	FINDING_REPLAYED,	/* repair has restored them */
	FINDING_STRANDED,	/* they follow lost records, so they cannot be restored */
	FINDING_SAVED,		/* repair has copied those into a .cut file */
	FINDING_KINDS,
};

enum finding_weight { FINDING_NOTE, FINDING_FAILURE, FINDING_CORRUPTION };

/* Numbers that nobody knows are -1. */
struct finding {
	enum finding_kind kind;
	const char *name;	/* the file's, in the partition's directory; "" that itself. Valid for the call */
	int64_t position;
	int64_t offset;		/* of the first record concerned; MISNAMED: what the name should say */
	int64_t bytes;
	int64_t records;	/* concerned: damaged, missing, too many */
	int64_t before, behind;	/* good records in the same segment */
	int64_t other;		/* base of another segment: the next one, the original of a doubled one */
	int64_t resume;		/* after a gap: the next offset that has a record, or the log end; else 0 */
	int64_t unnumbered;	/* good records in a dropped range */
	int64_t earliest_ms, latest_ms;	/* when the dropped records were appended; 0 = unknown */
	bool raises_start;	/* no record precedes the lost range, so it leaves no gap */
	bool loses_times;	/* a drop replaces an unusable index */
	bool dropping;		/* the caller is repair --drop-damaged */
	bool plain;		/* the log has no checksums */
	enum record_verdict verdict;
	bool length_only;	/* the payload of the record is good */
	bool last;		/* in the last segment, where the broker's next start reads it */
	bool at_least;		/* `records` comes from the recovery point, and more may have followed it */
	bool shortened;		/* at the end of a sealed segment that has lost bytes */
	bool has_stranded;	/* a journal has records of this log that need lost ones */
	bool in_backup, repairing;	/* see struct examine */
	int error;
	const char *why;	/* an entry is foreign, or an index not believed; or the name of a journal or .cut file */
};

/* Returns a finding whose numbers are unknown. */
struct finding finding_new(enum finding_kind kind);
/* Returns a finding about the offsets from `from` to before `to`. An empty range has an unknown number of records. */
struct finding finding_of_range(enum finding_kind kind, int64_t from, int64_t to);

/* "bad_record": for programs, for good. */
const char *finding_name(enum finding_kind kind);
enum finding_weight finding_weight(enum finding_kind kind);
const char *finding_weight_name(enum finding_weight weight);

enum { FINDING_TEXT_BYTES = 512 };

/* What was found, without the file's name, into FINDING_TEXT_BYTES; and what to do about it, "" = nothing. */
void finding_text(const struct finding *finding, char *to);
const char *finding_remedy(const struct finding *finding);

#endif
