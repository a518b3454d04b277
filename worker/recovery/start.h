/*
 * The kinds of start of a log, and what recovery does for each. The board decides the kind (start_choose_kind). Recovery changes it
 * once, when it has compared the active segment with the clean stop or the release.
 *
 *   kind         the log                              reads   must reach    rewrites                     flushes
 *   COLD         not open since the broker's start    disk    -             differences                  yes
 *   COLD_FAILED  the same, after a failed attempt     disk    -             all unflushed, the manifest  yes
 *   STOPPED      COLD, but unchanged since its stop   cache   -             -                            unless as left
 *   KILLED       open when its worker ended           cache   watermark     -                            unless as left
 *   RELEASED     handed over by a living worker       cache   watermark     -                            later
 *   FLUSHING     KILLED during a flush or a start     disk    durable end   differences, the manifest    yes
 *   FAILED       a flush has failed                   disk    durable end   all unflushed, the manifest  yes
 *
 * A start reads the disk whenever a flush may have failed, even unseen; renew.h says why.
 */
#ifndef WORKER_START_H
#define WORKER_START_H

#include <stdbool.h>
#include <stdint.h>

enum start_kind : uint8_t {
	START_COLD,
	START_COLD_FAILED,
	START_STOPPED,
	START_KILLED,
	START_RELEASED,
	START_FLUSHING,
	START_FAILED,
	START_KINDS,
};

/* The end on the board that the log must reach. A shorter log lacks acknowledged records, and does not open. */
enum start_reach : uint8_t {
	START_REACH_NOTHING,
	START_REACH_WATERMARK,		/* only a process has ended, so the cache has all that it wrote */
	START_REACH_DURABLE_END,	/* if recovery fails, readers still get the records before that end */
};

/* Which of the records after the last confirmed flush are written again, as the disk has them. */
enum start_rewrite : uint8_t {
	START_REWRITE_NOTHING,
	START_REWRITE_DIFFERENCES,	/* those for which the cache shows something else */
	START_REWRITE_ALL,		/* after a test write, because a later flush proves nothing about earlier writes */
};

struct start_rules {
	bool reads_disk;		/* with O_DIRECT, because the page cache may differ */
	enum start_reach reaches;
	enum start_rewrite rewrites;
	bool rewrites_manifest;
	bool leaves_unflushed;		/* the records after the durable end await the worker's next flush */
	/* The kind continues as one of these, by whether the active segment has changed since the stop or release. */
	enum start_kind if_unchanged, if_changed;
};

extern const struct start_rules start_rules[START_KINDS];

/* Takes the board's state of a log. Only the caller knows of a release, which can replace START_KILLED. */
enum start_kind start_choose_kind(bool was_open, bool was_flushing, bool has_failed);

static inline bool
start_follows_failure(enum start_kind kind)
{
	return start_rules[kind].rewrites == START_REWRITE_ALL;
}

#endif
