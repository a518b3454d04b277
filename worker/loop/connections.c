/* All connections of a worker: their events, the turns of the loop, sending, stopping; see connections.h. */
#include "worker/loop/connections.h"

#include <errno.h>
#include <linux/sockios.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/channel.h"
#include "common/clock.h"
#include "common/log.h"
#include "worker/loop/conn.h"
#include "worker/requests/fetch.h"
#include "worker/requests/step.h"
#include "worker/loop/intake.h"
#include "worker/loop/move.h"
#include "worker/loop/ration.h"

enum {
	SPILL_FIRST_BYTES = 4096,	/* a connection in motion is read in small pieces first: most of it may move on */
	/* What a connection sends at once; whoever has more waits for its turn, which is one connection's in each turn of the
	 * loop. So small answers stand behind little, however many clients replay a log. */
	FLUSH_BYTES = 64 * 1024,
	FLUSH_BULK_BYTES = 256 * 1024,
	SMALL_ANSWER_BYTES = 16 * 1024,	/* the largest answer that may delay a producer's */
	RETURNS_AT_ONCE = 16,		/* idle connections that can delay a busy one on its way to the replacement */
	ROUNDS = 4,			/* of work in one turn */
	REPORT_S = 10,
	NAMED_MAX = 20,			/* connections that are cut, in the log */
};

/* The logs are released, and the connection has not begun its move to the replacement. */
static bool
is_left_behind(const struct conn *conn)
{
	return conn->set->returning && conn_is_idle(conn);
}

/* "127.0.0.1:4711", or what else there is to say. */
static void
name_peer(const struct conn *conn, char *text, size_t size)
{
	struct sockaddr_storage address;
	socklen_t length = sizeof(address);
	char host[64], port[16];

	if (getpeername(conn->fd, (struct sockaddr *)&address, &length) != 0)
		snprintf(text, size, "unknown");
	else if (address.ss_family == AF_UNIX)
		snprintf(text, size, "unix");
	else if (getnameinfo((struct sockaddr *)&address, length, host, sizeof(host), port, sizeof(port),
	    NI_NUMERICHOST | NI_NUMERICSERV) == 0)
		snprintf(text, size, address.ss_family == AF_INET6 ? "[%s]:%s" : "%s:%s", host, port);
	else
		snprintf(text, size, "unknown");
}

/* ---- Timers ---- */

static void
time_out(struct conn *conn, const char *what)
{
	char peer[96], more[LOG_MORE_BYTES];

	board_add(&conn_worker(conn)->counters->connections_timed_out, 1);
	if (log_limit_pass(&conn->set->timeout_limit, (int64_t)REPORT_S * CLOCK_NS_PER_S, more)) {
		name_peer(conn, peer, sizeof(peer));
		log_info("disconnected %s, which %s within request_timeout%s", peer, what, more);
	}
	/* A producer that paused in the middle of a frame can go on after the closing frame. */
	if (conn->client.closing != 0 && conn->stalled_ns == 0 && conn->frame_started_ns != 0)
		conn_begin_finish(conn);
	else
		client_abort(&conn->client);
}

/* Bytes that the peer's kernel has not taken over yet. */
static int
unacknowledged_bytes(const struct conn *conn)
{
	int bytes = 0;

	return ioctl(conn->fd, SIOCOUTQ, &bytes) == 0 ? bytes : 0;
}

/*
 * Has nothing been read for request_timeout? The socket takes more only when a good part of its buffer is free, so a
 * slow reader is told from one that does not read by what its kernel has taken meanwhile.
 */
static bool
is_stalled(struct conn *conn, int64_t now_ns)
{
	int bytes;

	if (conn->stalled_ns == 0 || now_ns < conn->stalled_ns + conn_worker(conn)->request_timeout_ns)
		return false;
	bytes = unacknowledged_bytes(conn);
	if (bytes >= conn->stalled_bytes)
		return true;
	conn->stalled_ns = now_ns;
	conn->stalled_bytes = bytes;
	return false;
}

/*
 * Has nothing come or gone for idle_timeout? What has arrived since this turn began to wait is about to be read. An idle
 * connection's timer is not moved by its requests: it fires once in idle_timeout and is set anew.
 */
static bool
is_idle_too_long(const struct conn *conn, int64_t now_ns)
{
	int64_t timeout_ns = conn_worker(conn)->idle_timeout_ns;
	char byte;

	if (timeout_ns == 0 || !conn_is_idle(conn) || now_ns < conn->active_ns + timeout_ns)
		return false;
	return recv(conn->fd, &byte, sizeof(byte), MSG_PEEK | MSG_DONTWAIT) <= 0;
}

static void
end_idle(struct conn *conn)
{
	board_add(&conn_worker(conn)->counters->connections_idle, 1);
	conn_blame(conn, "no request within idle_timeout");
	conn_begin_finish(conn);
}

/* libevent counts from the start of its turn and fires early after a long one: every deadline is looked at again. */
static void
on_timer(evutil_socket_t fd, short what, void *argument)
{
	struct conn *conn = argument;
	int64_t timeout_ns = conn_worker(conn)->request_timeout_ns;
	int64_t now_ns = clock_now_ns();

	(void)fd;
	(void)what;
	conn->timer_ns = 0;
	conn_worker(conn)->now_ns = now_ns;
	if (conn->retry_ns != 0 && now_ns >= conn->retry_ns) {
		conn->retry_ns = 0;
		conn_schedule_flush(conn);
	}
	if (conn_is_held(conn) && now_ns >= conn->client.hold.deadline_ns)
		fetch_wake(&conn->client.hold, BOARD_WAKEUP_TIMEOUT);
	/* The worker read nothing while it waited for the disk, so the frame's time starts again. */
	if (conn->frame_started_ns != 0 && conn->frame_started_ns < conn_worker(conn)->resumed_ns)
		conn->frame_started_ns = conn_worker(conn)->resumed_ns;
	if (conn->frame_started_ns != 0 && now_ns >= conn->frame_started_ns + timeout_ns)
		time_out(conn, "sent less than 4 KiB of its request");
	else if (is_stalled(conn, now_ns))
		time_out(conn, "read nothing of its answer");
	else if (silence_has_vanished(&conn->silence, conn->fd, now_ns, timeout_ns))
		time_out(conn, "acknowledged nothing of its answer");
	else if (is_left_behind(conn))
		client_schedule(&conn->client);
	else if (is_idle_too_long(conn, now_ns))
		end_idle(conn);
	else if (conn->phase == DISCARDING && now_ns >= conn->discard_until_ns)
		client_abort(&conn->client);
	else
		conn_arm_timer(conn);
}

/* ---- Sending ---- */

static void
queue_closing(struct conn *conn)
{
	uint8_t *to = output_reserve(&conn->client.output, CODEC_CLOSING_BYTES);

	if (to == NULL) {
		client_abort(&conn->client);
		return;
	}
	codec_put_closing(to, conn->last_executed, conn->client.closing);
	output_put(&conn->client.output, CODEC_CLOSING_BYTES);
	conn->closing_queued = true;
	conn_schedule_flush(conn);
}

/* Everything owed has been sent. */
static void
begin_discard(struct conn *conn)
{
	if (conn->client.closing != 0 && !conn->closing_queued && !conn->client.gone) {
		queue_closing(conn);
		return;
	}
	if (conn->ended || conn->client.gone) {
		client_abort(&conn->client);
		return;
	}
	shutdown(conn->fd, SHUT_WR);
	conn->phase = DISCARDING;
	conn->discard_until_ns = clock_now_ns() + conn_worker(conn)->request_timeout_ns;
	conn->readable = true;
	conn_arm_timer(conn);
	client_schedule(&conn->client);
}

static void
block_output(struct conn *conn)
{
	if (conn->stalled_ns == 0) {
		conn->stalled_ns = clock_now_ns();
		conn->stalled_bytes = unacknowledged_bytes(conn);
	}
	event_add(&conn->writable, NULL);
	conn_arm_timer(conn);
}

static void
drained(struct conn *conn)
{
	conn->stalled_ns = 0;
	conn_arm_timer(conn);
	if (conn->phase == FINISHING && !client_owes(&conn->client))
		begin_discard(conn);
	else if (conn->phase == SERVING && conn->blocked == BLOCKED_MOVE && conn->retry_ns == 0 && !client_owes(&conn->client) &&
	    !worker_stopping(conn_worker(conn)))
		move_out(conn);
	else if (conn->blocked == BLOCKED_OUTPUT)
		client_schedule(&conn->client);
}

/* A file ended, or could not be read, inside what had been announced; the storage has said which. */
static void
tell_cut(struct conn *conn)
{
	struct connections *set = conn->set;
	char more[LOG_MORE_BYTES];

	board_add(&set->worker->counters->storage_errors[BOARD_READ], 1);
	if (log_limit_pass(&set->cut_limit, (int64_t)REPORT_S * CLOCK_NS_PER_S, more))
		log_error("closed a connection in the middle of an answer: cannot read the segment file; "
		    "check the disk and run logbroker verify%s", more);
}

/* ---- Reading what is to be sent and not in memory ---- */

static void
run_read(struct job *job)
{
	slice_read_run(&((struct conn_read *)job)->read);
}

static void
read_done(struct job *job)
{
	struct conn_read *reading = (struct conn_read *)job;
	struct conn *conn = reading->conn;

	if (conn != NULL) {
		conn->reading = NULL;
		output_read_done(&conn->client.output, &reading->read);
		if (!output_empty(&conn->client.output))
			conn_schedule_flush(conn);
	}
	slice_read_end(&reading->read);
	free(reading);
}

/* One read at a time for a connection, so that all that replay a log share the threads; see output_next_read. */
static void
read_ahead(struct conn *conn, bool cold)
{
	struct conn_read *reading;
	struct slice_read read;

	if (conn_worker(conn)->stop_deadline_ns != 0 && conn_worker(conn)->now_ns >= conn_worker(conn)->stop_deadline_ns) {
		if (!cold)
			return;
		conn_blame(conn, "drain_timeout is over, and the rest of its answer is not in memory");
		client_abort(&conn->client);
		return;
	}
	if (conn->reading != NULL || !output_next_read(&conn->client.output, cold, &read))
		return;
	reading = malloc(sizeof(*reading));
	if (reading == NULL) {
		slice_read_end(&read);
		client_abort(&conn->client);
		return;
	}
	*reading = (struct conn_read){ .job = { run_read, read_done, NULL }, .conn = conn, .read = read };
	conn->reading = reading;
	jobs_submit_read(conn_worker(conn)->jobs, &reading->job);
}

static void
schedule_bulk(struct conn *conn)
{
	conn->is_bulk = true;
	TAILQ_INSERT_TAIL(&conn->set->bulk, conn, bulk);
}

static void
flush(struct conn *conn, size_t budget)
{
	uint64_t sent = conn->client.output.sent;
	int64_t slice_bytes_sent = conn->client.output.slice_bytes_sent;
	enum output_state state;
	bool progressed;

	read_ahead(conn, false);
	state = output_flush(&conn->client.output, conn->fd, budget);
	progressed = sent != conn->client.output.sent || slice_bytes_sent != conn->client.output.slice_bytes_sent;
	board_add(&conn_worker(conn)->counters->fetched_bytes, conn->client.output.slice_bytes_sent - slice_bytes_sent);
	if (progressed) {
		conn->stalled_ns = 0;
		conn->active_ns = conn_worker(conn)->now_ns;
		/* A producer's connection is worth keeping through an outage: its end would leave outcomes unknown. */
		if (conn->is_reader)
			silence_note_output(&conn->silence, conn->active_ns, conn_worker(conn)->request_timeout_ns);
	}
	switch (state) {
	case OUTPUT_DRAINED:
		drained(conn);
		break;
	case OUTPUT_BLOCKED:
		block_output(conn);
		break;
	case OUTPUT_MORE:
		schedule_bulk(conn);
		break;
	case OUTPUT_GONE:
		/* What it has sent is still executed; reading on tells when that is all. No event may follow a short read. */
		conn->client.gone = conn->client.ending = true;
		conn->readable = !conn->ended;
		output_clear(&conn->client.output);
		drained(conn);
		client_schedule(&conn->client);
		break;
	case OUTPUT_CUT:
		tell_cut(conn);
		conn->client.dead = true;
		break;
	case OUTPUT_COLD:
		/* It is not the peer that lets us wait. */
		conn->stalled_ns = 0;
		read_ahead(conn, true);
		break;
	}
	if (conn->blocked == BLOCKED_OUTPUT && progressed)
		client_schedule(&conn->client);
	conn_account(conn);
}

/* ---- Returning to the supervisor ---- */

/* A held request travels in front of what stands behind it. Without memory the connection ends here. */
static void
take_out_of_hold(struct conn *conn)
{
	uint8_t request[CODEC_FETCH_REQUEST_MAX_BYTES];
	uint8_t *end = fetch_write_again(&conn->client.hold, request, &conn->client.held_until_ns);

	conn->last_executed = conn->before_last_executed;
	if (intake_put_back(conn, request, (size_t)(end - request)) != 0)
		client_abort(&conn->client);
}

/* It goes to whoever takes this worker's place, as soon as what is owed on it has been sent; unless it was to go elsewhere. */
static void
send_back(struct conn *conn)
{
	if (conn_is_held(conn))
		take_out_of_hold(conn);
	/* While it waits for its answers to leave, nothing more of a half frame is read. */
	if (client_owes(&conn->client) || !output_empty(&conn->client.output))
		conn->frame_started_ns = 0;
	if (conn->blocked != BLOCKED_MOVE)
		conn->move_to = conn_worker(conn)->number;
	client_leave_queue(&conn->client);
	conn_end_ration(conn);
	conn->blocked = BLOCKED_MOVE;
	client_put_answers(&conn->client);
	conn_schedule_flush(conn);
}

/* ---- Turns ---- */

static void
work(struct conn *conn)
{
	if (is_left_behind(conn))
		send_back(conn);
	client_put_answers(&conn->client);
	if (conn_is_held(conn) && conn->edge)
		intake_look_for_end(conn);
	if (conn_is_held(conn) && conn->client.ending)
		fetch_wake(&conn->client.hold, BOARD_WAKEUP_END);
	if (conn->phase == SERVING && conn_worker(conn)->state < WORKER_DRAINING && !conn->client.dead)
		intake_serve(conn);
	else if (conn->phase == DISCARDING)
		intake_discard(conn);
	if (conn->client.gone)
		output_clear(&conn->client.output);
	if (!output_empty(&conn->client.output) || conn->phase == FINISHING || conn->blocked == BLOCKED_OUTPUT ||
	    conn->blocked == BLOCKED_MOVE)
		conn_schedule_flush(conn);
	conn_account(conn);
}

/*
 * The connection whose half frame has been stalled longest; failing that, the one that has not read its answers for longest;
 * failing that, the one that holds most.
 */
static struct conn *
choose_victim(struct connections *set)
{
	struct conn *conn, *victim = NULL;
	int64_t oldest_ns = INT64_MAX;

	TAILQ_FOREACH(conn, &set->all, all)
		if (!conn->client.dead && conn->frame_started_ns != 0 && conn->frame_started_ns < oldest_ns) {
			oldest_ns = conn->frame_started_ns;
			victim = conn;
		}
	if (victim != NULL)
		return victim;
	TAILQ_FOREACH(conn, &set->all, all)
		if (!conn->client.dead && conn->stalled_ns != 0 && conn->stalled_ns < oldest_ns) {
			oldest_ns = conn->stalled_ns;
			victim = conn;
		}
	if (victim != NULL)
		return victim;
	TAILQ_FOREACH(conn, &set->all, all)
		if (!conn->client.dead && (victim == NULL || conn->buffered_bytes > victim->buffered_bytes))
			victim = conn;
	return victim;
}

static void
keep_within_buffer_bytes(struct connections *set)
{
	struct worker *worker = set->worker;

	while (worker->buffered_bytes > worker->buffer_bytes) {
		struct conn *victim = choose_victim(set);

		if (victim == NULL)
			break;
		board_add(&worker->counters->connections_overflowed, 1);
		conn_blame(victim, "buffer_bytes is reached, and it has the oldest incomplete frame or unread answer");
		conn_destroy(victim);
	}
	board_set(&worker->counters->buffered_bytes, worker->buffered_bytes);
}

static void
work_on_ready(struct connections *set)
{
	struct client_list ready = TAILQ_HEAD_INITIALIZER(ready);
	struct conn *conn;

	TAILQ_CONCAT(&ready, &set->worker->ready, ready);
	while ((conn = (struct conn *)TAILQ_FIRST(&ready)) != NULL) {
		TAILQ_REMOVE(&ready, &conn->client, ready);
		conn->client.is_ready = false;
		if (!conn->client.dead)
			work(conn);
		if (conn->client.dead)
			conn_destroy(conn);
	}
}

static bool
is_one_small_batch(const struct conn_list *readers)
{
	const struct conn *conn = TAILQ_FIRST(readers);
	const struct output *output;

	if (conn == NULL || TAILQ_NEXT(conn, unsent) != NULL)
		return false;
	output = &conn->client.output;
	return output_slices(output) == 1 &&
	    (int64_t)output_bytes(output) + output->slices[output->slice_head].slice.bytes <= SMALL_ANSWER_BYTES;
}

/*
 * Moves the connections with output to `ordered`, with the producers before the readers. Only a lone reader with a small batch
 * goes first. Among several readers, one would gain and every producer would wait.
 */
static void
order_unsent(struct connections *set, struct conn_list *ordered)
{
	struct conn_list readers = TAILQ_HEAD_INITIALIZER(readers);
	struct conn *conn, *next;

	for (conn = TAILQ_FIRST(&set->unsent); conn != NULL; conn = next) {
		next = TAILQ_NEXT(conn, unsent);
		if (conn->fetched_last) {
			TAILQ_REMOVE(&set->unsent, conn, unsent);
			TAILQ_INSERT_TAIL(&readers, conn, unsent);
		}
	}
	if (is_one_small_batch(&readers))
		TAILQ_CONCAT(ordered, &readers, unsent);
	TAILQ_CONCAT(ordered, &set->unsent, unsent);
	TAILQ_CONCAT(ordered, &readers, unsent);
}

static void
flush_unsent(struct connections *set)
{
	struct conn_list unsent = TAILQ_HEAD_INITIALIZER(unsent);
	struct conn *conn;

	order_unsent(set, &unsent);
	while ((conn = TAILQ_FIRST(&unsent)) != NULL) {
		TAILQ_REMOVE(&unsent, conn, unsent);
		conn->is_unsent = false;
		if (!conn->client.dead)
			flush(conn, FLUSH_BYTES);
		if (conn->client.dead)
			conn_destroy(conn);
	}
}

static void
flush_next_bulk(struct connections *set)
{
	struct conn *conn = TAILQ_FIRST(&set->bulk);

	if (conn == NULL)
		return;
	TAILQ_REMOVE(&set->bulk, conn, bulk);
	conn->is_bulk = false;
	if (!conn->client.dead)
		flush(conn, FLUSH_BULK_BYTES);
	if (conn->client.dead)
		conn_destroy(conn);
}

bool
connections_turn(struct connections *set)
{
	struct conn *conn;

	set->turn++;
	while ((conn = TAILQ_FIRST(&set->again)) != NULL) {
		TAILQ_REMOVE(&set->again, conn, again);
		conn->is_again = false;
		client_schedule(&conn->client);
	}
	for (int round = 0; round < ROUNDS; round++) {
		set->worker->now_ns = clock_now_ns();
		work_on_ready(set);
		set->worker->now_ns = clock_now_ns();
		step_woken(set->worker);
		if (TAILQ_EMPTY(&set->worker->ready))
			break;
	}
	flush_unsent(set);
	flush_next_bulk(set);
	keep_within_buffer_bytes(set);
	ration_admit(set);
	return !TAILQ_EMPTY(&set->worker->ready) || !TAILQ_EMPTY(&set->again) || !TAILQ_EMPTY(&set->unsent) ||
	    !TAILQ_EMPTY(&set->bulk);
}

/* ---- Events ---- */

static void
on_io(evutil_socket_t fd, short what, void *argument)
{
	struct conn *conn = argument;

	(void)fd;
	if ((what & EV_CLOSED) != 0)
		conn->client.ending = true;
	/* Adding interest in writing reports the end again; it has been read. */
	conn->readable = !conn->ended;
	conn->edge = true;
	client_schedule(&conn->client);
}

static void
on_writable(evutil_socket_t fd, short what, void *argument)
{
	(void)fd;
	(void)what;
	conn_schedule_flush(argument);
}

/* ---- The set ---- */

struct connections *
connections_new(struct worker *worker, struct event_base *base, struct channel *channel)
{
	struct connections *set = calloc(1, sizeof(*set));

	if (set == NULL)
		return NULL;
	set->worker = worker;
	set->base = base;
	set->channel = channel;
	TAILQ_INIT(&set->all);
	TAILQ_INIT(&worker->ready);
	TAILQ_INIT(&set->again);
	TAILQ_INIT(&set->unsent);
	TAILQ_INIT(&worker->later);
	TAILQ_INIT(&set->bulk);
	TAILQ_INIT(&set->waiting);
	return set;
}

void
connections_free(struct connections *set)
{
	while (!TAILQ_EMPTY(&set->all))
		conn_destroy(TAILQ_FIRST(&set->all));
	while (set->worker->free_replies != NULL) {
		struct reply *reply = set->worker->free_replies;

		set->worker->free_replies = reply->next;
		free(reply);
	}
	free(set);
}

static void
refuse_connection(struct connections *set, int socket_fd, int spill_fd)
{
	close(socket_fd);
	if (spill_fd >= 0)
		close(spill_fd);
	board_add(&set->worker->counters->connections_closed, 1);
}

static int
identify_peer(struct conn *conn)
{
	char more[LOG_MORE_BYTES];

	if (!conn_worker(conn)->has_access_rules || access_identify(conn->fd, &conn->client.peer) == 0)
		return 0;
	if (log_limit_pass(&conn->set->cut_limit, (int64_t)REPORT_S * CLOCK_NS_PER_S, more))
		log_warning("closed a connection: cannot identify the client for the access rules: %s%s", strerror(errno), more);
	return -1;
}

void
connections_take(struct connections *set, const struct message_connection *message, const uint8_t *inline_bytes, int socket_fd,
    int spill_fd)
{
	struct conn *conn = worker_stopping(set->worker) ? NULL : calloc(1, sizeof(*conn));

	if (conn == NULL) {
		roster_remove(message->roster_root);
		refuse_connection(set, socket_fd, spill_fd);
		return;
	}
	conn->set = set;
	conn->client.worker = set->worker;
	conn->client.ticket = (struct roster_ticket){ .socket = socket_fd, .root = message->roster_root };
	conn->fd = socket_fd;
	conn->spill_fd = spill_fd;
	conn->spill_position = message->spilled_position;
	conn->spill_end = message->spilled_end;
	conn->spill_chunk_bytes = SPILL_FIRST_BYTES;
	conn->frame_started_ns = message->frame_started_ns;
	conn->client.held_until_ns = message->held_until_ns;
	conn->client.closing = message->closing_wanted ? CODEC_CLOSING : 0;
	conn->last_executed = message->last_executed;
	conn->active_ns = message->active_ns != 0 ? message->active_ns : clock_now_ns();
	event_assign(&conn->io, set->base, socket_fd, EV_READ | EV_CLOSED | EV_ET | EV_PERSIST, on_io, conn);
	event_assign(&conn->writable, set->base, socket_fd, EV_WRITE | EV_ET, on_writable, conn);
	evtimer_assign(&conn->timer, set->base, on_timer, conn);
	TAILQ_INSERT_TAIL(&set->all, conn, all);
	if (message->inline_bytes > 0)
		intake_keep(conn, inline_bytes, (size_t)message->inline_bytes);
	/* What has arrived before the descriptor was watched brings an edge of its own when it is added. */
	if (event_add(&conn->io, NULL) != 0 || identify_peer(conn) != 0)
		conn->client.dead = true;
	else if (set->returning)
		send_back(conn);
	client_schedule(&conn->client);
}

void
connections_return(struct connections *set)
{
	struct conn *conn;

	set->returning = true;
	TAILQ_FOREACH(conn, &set->all, all)
		if (conn->phase == SERVING && !conn->client.dead && (conn->readable || !conn_is_idle(conn)))
			send_back(conn);
	connections_return_idle(set, false);
}

void
connections_return_idle(struct connections *set, bool hurry)
{
	size_t moving = channel_queued(set->channel);
	struct conn *conn;

	TAILQ_FOREACH(conn, &set->all, all) {
		if (!hurry && moving >= RETURNS_AT_ONCE)
			break;
		if (is_left_behind(conn)) {
			send_back(conn);
			moving++;
		}
	}
}

void
connections_stop(struct connections *set)
{
	struct conn *conn;

	TAILQ_FOREACH(conn, &set->all, all) {
		if (conn_is_held(conn))
			fetch_wake(&conn->client.hold, BOARD_WAKEUP_STOP);
		if (conn->phase == SERVING)
			conn_begin_finish(conn);
	}
}

/* Closing could destroy what a TCP peer has not acknowledged. Nothing is sent after the shutdown, so then a "no" is final. */
static bool
unacknowledged(struct conn *conn)
{
	int domain = 0;
	socklen_t size = sizeof(domain);

	if (conn->client.gone || conn->delivered)
		return false;
	if (unacknowledged_bytes(conn) > 0 && getsockopt(conn->fd, SOL_SOCKET, SO_DOMAIN, &domain, &size) == 0 && domain != AF_UNIX)
		return true;
	conn->delivered = conn->phase == DISCARDING;
	return false;
}

/* A client sends until it has read the closing frame. Closing the socket before that would reset the connection. */
static bool
is_closing(const struct conn *conn)
{
	return conn->client.closing != 0 &&
	    (!conn->closing_queued || clock_now_ns() - conn->active_ns < CODEC_CLOSING_GRACE_MS * (int64_t)CLOCK_NS_PER_MS);
}

static bool
unfinished(struct conn *conn)
{
	if (conn->client.dead)
		return false;
	if (is_closing(conn))
		return true;
	/* One that returns to the supervisor takes what is not acknowledged along, in its socket. */
	if (conn->set->returning && conn->phase == SERVING)
		return true;
	return client_owes(&conn->client) || !output_empty(&conn->client.output) || unacknowledged(conn);
}

bool
connections_finished(struct connections *set)
{
	struct conn *conn;

	TAILQ_FOREACH(conn, &set->all, all)
		if (unfinished(conn))
			return false;
	return true;
}

void
connections_name_unfinished(struct connections *set)
{
	size_t count = 0, left = 0;
	struct conn *conn;
	char peer[96];

	TAILQ_FOREACH(conn, &set->all, all)
		left += unfinished(conn);
	if (left > 0)
		log_warning("drain_timeout is over: closing %zu connection%s with unread answers", left, left == 1 ? "" : "s");
	TAILQ_FOREACH(conn, &set->all, all) {
		if (!unfinished(conn) || count == NAMED_MAX)
			continue;
		name_peer(conn, peer, sizeof(peer));
		log_warning("cut: %s, with %zu buffered bytes and %zu file ranges unsent", peer,
		    output_bytes(&conn->client.output), (size_t)output_slices(&conn->client.output));
		count++;
	}
}
