/* A connection's state, its deadlines and its end; see conn.h. */
#include "worker/loop/conn.h"

#include <stdlib.h>
#include <unistd.h>

#include "common/clock.h"

void
conn_schedule_again(struct conn *conn)
{
	if (conn->is_again)
		return;
	conn->is_again = true;
	TAILQ_INSERT_TAIL(&conn->set->again, conn, again);
}

void
conn_schedule_flush(struct conn *conn)
{
	if (conn->is_unsent || conn->is_bulk)
		return;
	conn->is_unsent = true;
	TAILQ_INSERT_TAIL(&conn->set->unsent, conn, unsent);
}

void
conn_drop_kept(struct conn *conn)
{
	free(conn->kept);
	conn->kept = NULL;
	conn->kept_head = conn->kept_tail = conn->kept_capacity = 0;
}

void
conn_close_spill(struct conn *conn)
{
	if (conn->spill_fd >= 0)
		close(conn->spill_fd);
	conn->spill_fd = -1;
	conn->spill_position = conn->spill_end = 0;
}

void
conn_end_ration(struct conn *conn)
{
	if (conn->ration == RATION_AWAITED)
		TAILQ_REMOVE(&conn->set->waiting, conn, waiting);
	conn->set->shared_bytes -= conn->share_bytes;
	conn->share_bytes = 0;
	conn->ration = RATION_NONE;
}

void
conn_account(struct conn *conn)
{
	int64_t bytes = (int64_t)(conn->kept_tail + conn->client.output.capacity) +
	    (conn->spill_end - conn->spill_position) + conn->client.reply_count * (int64_t)sizeof(struct reply);

	conn_worker(conn)->buffered_bytes += bytes - conn->buffered_bytes;
	conn->buffered_bytes = bytes;
}

/* ---- Deadlines ---- */

static int64_t
earlier(int64_t a_ns, int64_t b_ns)
{
	return a_ns < b_ns ? a_ns : b_ns;
}

/* Nothing is owed, nothing half read, nothing held, and nothing on its way in or out: the client is to speak. */
bool
conn_is_idle(const struct conn *conn)
{
	return conn->phase == SERVING && conn->blocked == NOT_BLOCKED && !conn_is_held(conn) && !client_owes(&conn->client) &&
	    output_empty(&conn->client.output) && conn->reading == NULL && conn_kept_bytes(conn) == 0 &&
	    conn->spill_position == conn->spill_end && !conn->ended && !conn->client.dead;
}

static int64_t
next_deadline_ns(const struct conn *conn)
{
	int64_t timeout_ns = conn_worker(conn)->request_timeout_ns;
	int64_t idle_timeout_ns = conn_worker(conn)->idle_timeout_ns;
	int64_t deadline_ns = INT64_MAX;

	if (idle_timeout_ns != 0 && conn_is_idle(conn))
		deadline_ns = conn->active_ns + idle_timeout_ns;
	if (conn_is_held(conn))
		deadline_ns = earlier(deadline_ns, conn->client.hold.deadline_ns);
	if (conn->frame_started_ns != 0)
		deadline_ns = earlier(deadline_ns, conn->frame_started_ns + timeout_ns);
	if (conn->stalled_ns != 0)
		deadline_ns = earlier(deadline_ns, conn->stalled_ns + timeout_ns);
	if (conn->silence.check_ns != 0)
		deadline_ns = earlier(deadline_ns, conn->silence.check_ns);
	if (conn->retry_ns != 0)
		deadline_ns = earlier(deadline_ns, conn->retry_ns);
	if (conn->phase == DISCARDING)
		deadline_ns = earlier(deadline_ns, conn->discard_until_ns);
	return deadline_ns;
}

/*
 * A timer that fires too early is armed again, so it is moved only when a deadline comes nearer. Without memory for one the
 * connection ends: nothing would ever end it, or answer what it waits for.
 */
void
conn_arm_timer(struct conn *conn)
{
	int64_t deadline_ns = next_deadline_ns(conn);
	struct timeval wait;

	if (deadline_ns == INT64_MAX || (conn->timer_ns != 0 && conn->timer_ns <= deadline_ns))
		return;
	wait = clock_until(deadline_ns);
	if (event_add(&conn->timer, &wait) == 0)
		conn->timer_ns = deadline_ns;
	else
		client_abort(&conn->client);
}

/* ---- The end ---- */

void
conn_blame(struct conn *conn, const char *what)
{
	char more[LOG_MORE_BYTES];

	if (log_enabled(LOG_DEBUG) && log_limit_pass(&conn->set->fault_limit, CLOCK_NS_PER_S, more))
		log_debug("connection closed: %s%s", what, more);
}

void
conn_destroy(struct conn *conn)
{
	struct connections *set = conn->set;

	client_clear(&conn->client);
	event_del(&conn->io);
	event_del(&conn->writable);
	event_del(&conn->timer);
	if (conn->fd >= 0) {
		close(conn->fd);
		board_add(&set->worker->counters->connections_closed, 1);
	}
	if (conn->reading != NULL)
		conn->reading->conn = NULL;
	conn_end_ration(conn);
	conn_drop_kept(conn);
	conn_close_spill(conn);
	conn_account(conn);
	TAILQ_REMOVE(&set->all, conn, all);
	if (conn->is_again)
		TAILQ_REMOVE(&set->again, conn, again);
	if (conn->is_unsent)
		TAILQ_REMOVE(&set->unsent, conn, unsent);
	if (conn->is_bulk)
		TAILQ_REMOVE(&set->bulk, conn, bulk);
	free(conn);
}

/* Executes nothing more. Whatever is owed leaves first. */
void
conn_begin_finish(struct conn *conn)
{
	conn->phase = FINISHING;
	conn->blocked = NOT_BLOCKED;
	client_leave_queue(&conn->client);
	conn->frame_started_ns = 0;
	conn_end_ration(conn);
	conn_drop_kept(conn);
	conn_close_spill(conn);
	conn_schedule_flush(conn);
}
