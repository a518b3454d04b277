/*
 * Cursors at the end of a partition wait on its uplink, where one long FETCH serves all of them.
 *
 * The link also remembers the end that a long poll has reached, and keeps its FETCH waiting there between polls. The log cannot
 * grow or be replaced without ending that FETCH. So a poll at the remembered end needs no FETCH of its own.
 */
#ifndef GATEWAY_FOLLOW_H
#define GATEWAY_FOLLOW_H

#include "client/gateway/cursor.h"

/*
 * Lets a cursor at the end wait; each answer goes to its exchange's read.on_followed. If the link has moved on, the cursor
 * is behind afterwards, and must fetch for itself.
 */
void follow_partition(struct cursor *cursor, int64_t now_ns);

/* Remembers the cursor's place if it is the end. Call it only while handling the broker's answer for this cursor. */
void follow_note_end(struct cursor *cursor);

/* Marks the cursors of a long poll that are at a remembered end as checked and up to date. */
void follow_recall_ends(struct exchange *exchange);

#endif
