/*
 * Checks the records of every segment that a log's manifest lists. Reads only.
 *
 * A broker may append, roll, remove and cut meanwhile. So a finding counts only if a second look, with a new survey, confirms
 * it. The active segment of a running broker needs several looks, with pauses.
 */
#ifndef CLIENT_EXAMINE_H
#define CLIENT_EXAMINE_H

#include <stdbool.h>
#include <stdint.h>

#include "client/tool/offline/finding.h"
#include "client/tool/offline/journaled.h"
#include "client/tool/offline/look.h"
#include "common/record.h"
#include "worker/recovery/survey.h"

enum { EXAMINE_PAUSE_MS = 30 };

struct examine {
	/* Set by the caller. */
	int dir_fd;
	int format;			/* enum record_format; -1 = the log tells it */
	int64_t only;			/* base of the one segment that is looked at; -1 = all of them */
	bool in_backup;			/* the log is part of a backup */
	bool repairing;			/* the caller is repair --apply */
	int pause_ms;			/* between looks at what a broker is at work on: EXAMINE_PAUSE_MS */
	bool (*running)(void *with);	/* is a broker at work on the log, now? */
	void *running_with;
	void (*found)(void *with, const struct finding *finding);
	void *found_with;
	struct look_progress progress;	/* read: NULL = nobody asks */
	struct journaled journaled;

	/* Results. */
	enum record_format record_format;
	bool format_told;		/* by the log or the caller; else it is assumed */
	int64_t segments, records, bytes;	/* of good records */
	int64_t first, end;		/* offsets of the first record and behind the last one; -1 = nobody can say */
	int64_t findings[FINDING_CORRUPTION + 1];	/* how many, by weight */
	bool misplaced;			/* a file with a wrong name may hold records that seem lost */
	bool repaired;			/* --drop-damaged has left none of the corruption that was found */
	struct look last;		/* of the log's last segment; base -1: not looked at */
};

/* Returns 0, or -1 with errno: the directory cannot be read, memory is out. */
int examine_log(struct examine *e);

/* Counts a finding about the segment `base` and passes it to e->found. */
void examine_report(struct examine *e, struct finding *finding, int64_t base);

/*
 * Surveys the log, and sets e->record_format and e->format_told. The format is e->format, else the log's own, else crc32c.
 * Returns 0, or -1 with errno and nothing to free.
 */
int examine_survey(struct examine *e, struct survey *survey);

/* Detects the format of a file that may not be a segment; `format` may be -1. */
int examine_file_format(int fd, int format, enum record_format *record_format, bool *told);

#endif
