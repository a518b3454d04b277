/* See ration.h. */
#include "worker/loop/ration.h"

#include <sys/param.h>

#include "common/bytes.h"
#include "common/clock.h"

enum {
	SMALL_FRAME_BYTES = 64 * 1024,
	AHEAD_BYTES = 8 * 1024,		/* this much of a frame may be read before its length is known */
	PATIENCE_MS = 1000,		/* after this time, slow senders no longer delay the waiting ones */
	WIDTH_MAX = 1 << 16,
};

static size_t
find_frame_bytes(const struct conn *conn)
{
	return conn_kept_bytes(conn) < CODEC_LENGTH_BYTES ? 0 : CODEC_LENGTH_BYTES + bytes_get_u32(conn->kept + conn->kept_head);
}

size_t
ration_limit_read(struct conn *conn, size_t size)
{
	size_t frame_bytes = find_frame_bytes(conn), kept_bytes = conn_kept_bytes(conn);

	if (frame_bytes <= SMALL_FRAME_BYTES || conn->ration == RATION_GIVEN)
		return MIN(size, MAX(frame_bytes, kept_bytes) - kept_bytes + AHEAD_BYTES);
	if (kept_bytes < AHEAD_BYTES)
		return AHEAD_BYTES - kept_bytes;
	conn->blocked = BLOCKED_MEMORY;
	conn->ration = RATION_AWAITED;
	TAILQ_INSERT_TAIL(&conn->set->waiting, conn, waiting);
	return 0;
}

/*
 * Takes the buffer shares back from slow senders. Their frames are still read, but count only against buffer_bytes. Each call
 * doubles the room for shares, until a frame is executed. Otherwise many slow clients would delay a producer for minutes.
 */
static void
take_back_shares(struct connections *set)
{
	struct conn *conn;

	TAILQ_FOREACH(conn, &set->all, all)
		conn->share_bytes = 0;
	set->shared_bytes = 0;
	set->width = MIN(MAX(2 * set->width, 1), WIDTH_MAX);
}

void
ration_admit(struct connections *set)
{
	struct worker *worker = set->worker;
	struct conn *conn;

	if (TAILQ_EMPTY(&set->waiting) || !TAILQ_EMPTY(&worker->later)) {
		set->admitted_ns = worker->now_ns;
		set->width = 0;
	} else if (worker->now_ns - set->admitted_ns >= PATIENCE_MS * (int64_t)CLOCK_NS_PER_MS) {
		take_back_shares(set);
	}
	while ((conn = TAILQ_FIRST(&set->waiting)) != NULL && (set->shared_bytes == 0 ||
	    set->shared_bytes + (int64_t)find_frame_bytes(conn) <= worker->buffer_bytes / 4 * MAX(set->width, 1))) {
		conn_end_ration(conn);
		conn->ration = RATION_GIVEN;
		conn->share_bytes = (int64_t)find_frame_bytes(conn);
		set->shared_bytes += conn->share_bytes;
		set->admitted_ns = worker->now_ns;
		client_schedule(&conn->client);
	}
}
