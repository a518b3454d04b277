/*
 * A read has one cursor for each of its partitions. This module chooses them, places them in the log, and refuses a position
 * that the log does not have. It calls no broker. A function that returns false has answered.
 */
#ifndef GATEWAY_CURSOR_H
#define GATEWAY_CURSOR_H

#include "client/gateway/exchange.h"

#define CURSOR_FOREACH(each, exchange) \
	for (struct cursor *(each) = (exchange)->read.cursors; \
	    (each) != NULL && (each) != (exchange)->read.cursors + (exchange)->read.count; (each)++)

/*
 * If the record before the place cannot be read, either its segment is lost or the partition is closed. So the cursor tries the
 * place itself. If that works, it tries the record again, because the partition may just have opened with another log.
 */
enum cursor_trial { CURSOR_NO_TRIAL, CURSOR_TRY_PLACE, CURSOR_TRY_AGAIN };

enum cursor_activity {
	CURSOR_IDLE,
	CURSOR_CALLING,		/* its own FETCH or FIND is in flight */
	CURSOR_FOLLOWING,	/* in link->followers */
};

/* What is known about the record before the place. */
enum cursor_check {
	CURSOR_TRUSTED,
	CURSOR_UNCHECKED,		/* it must be fetched, to compare or to learn its fingerprint */
	CURSOR_INCOMPARABLE,	/* it is removed, damaged or unreadable */
};

struct cursor {
	struct exchange *exchange;
	struct place *place;		/* in the exchange's position */
	struct uplink *link;		/* of its call, or the one that it follows */
	TAILQ_ENTRY(cursor) entry;
	int32_t group;
	enum cursor_activity activity;
	enum cursor_check check;
	enum cursor_trial trial;
	int64_t watermark;		/* -1: unknown */
	size_t record_bytes;		/* of the next record to fetch, if an answer or the budget was too small for it */
	size_t asked_bytes;		/* by the FETCH in flight */
	bool probing;			/* that call only checks the place */
	bool misplaced;			/* the broker has refused the offset; the next description says why */
	bool tentative;			/* the client does not know the offset yet, so it may move up to the log start */
	bool closed, reported;		/* the partition is closed, and an event stream has said so */
	bool listed;			/* in the roster */
};

static inline bool
cursor_is_following(const struct cursor *cursor)
{
	return cursor->activity == CURSOR_FOLLOWING;
}

static inline bool
cursor_needs_check(const struct cursor *cursor)
{
	return cursor->check == CURSOR_UNCHECKED;
}

/* Takes the start from the request. */
bool cursor_begin_all(struct exchange *exchange);

/* Is this description enough, even if it is old? */
bool cursor_can_place_all(const struct exchange *exchange, const struct lb_topic_metadata *topic);

/* Adds cursors for new partitions, and restarts all that do not follow. No call may be in flight. */
bool cursor_place_all(struct exchange *exchange, const struct lb_topic_metadata *topic);

/* Does the read want only the position, and no records? */
bool cursor_all_seek_end(const struct exchange *exchange);

/* Is the partition open, and may it have records for this read from the place on? */
bool cursor_is_behind(const struct cursor *cursor);
bool cursor_all_up_to_date(const struct exchange *exchange);

/* Resolves the place to `back` records before `end`. */
void cursor_resolve(struct cursor *cursor, int64_t start, int64_t end);

/* Call it when the log may have changed unnoticed. */
void cursor_require_check(struct cursor *cursor);

/* Takes what a walk has found at the offset before the place. The cursor stays doubted if the record is incomplete. */
bool cursor_compare(struct cursor *cursor, enum lb_walk_result result, const struct lb_record *record);

/* Notes why the cursor's call has failed. */
void cursor_take_error(struct cursor *cursor, enum lb_code code);

/* Answers that the offset is beyond the end. */
bool cursor_refuse_end(struct cursor *cursor, int64_t watermark);

/* Moves the place past a record. Refuses if a range ends there with another one. */
bool cursor_pass(struct cursor *cursor, const struct lb_record *last);
void cursor_note_reader(struct cursor *cursor);
void cursor_enqueue(struct cursor *cursor, struct uplink *link);
void cursor_dequeue(struct cursor *cursor);

/* Leaves the uplinks and the roster. */
void cursor_end_all(struct exchange *exchange);

#endif
