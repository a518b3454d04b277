/*
 * From a connection's bytes to executed frames; see intake.h.
 *
 * Reading is edge-triggered: an edge says only that there may be something, `readable` remembers it, and a connection
 * that must not read (a hold, back-pressure) costs nothing while its client keeps sending. An idle connection has no
 * buffer: what arrives is read into one area of the worker and executed from there; only what is left of a frame is
 * copied into the connection, and its buffer grows with what has arrived, never with what a length word announces.
 */
#include "worker/loop/intake.h"

#include <errno.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/clock.h"
#include "common/log.h"
#include "worker/loop/conn.h"
#include "worker/loop/ration.h"
#include "worker/requests/dispatch.h"

enum {
	KEPT_FIRST_BYTES = 512,
	OUTPUT_MAX_BYTES = 256 * 1024,	/* with more unsent in memory nothing is executed */
	OUTPUT_MAX_SLICES = 16,
	REPLIES_MAX = 4096,		/* owed on one connection; then it waits until they have been given */
	FOREIGN_REPORT_S = 60,
	API_KEY_AT = 4,			/* in a request, counted from its length word */
	CORRELATION_ID_AT = 8,
};

/* A client that has sent a request, to this worker or an earlier one, expects only frames. */
static void
answer_foreign(struct conn *conn, const uint8_t *p)
{
	const char *answer = foreign_choose_answer(p);
	uint8_t *to;

	if (answer == NULL || conn->frames > 0 || conn->last_executed != 0 || conn->client.closing != 0)
		return;
	to = output_reserve(&conn->client.output, strlen(answer));
	if (to == NULL)
		return;
	memcpy(to, answer, strlen(answer));
	output_put(&conn->client.output, strlen(answer));
}

/* The operator is told of each kind once a minute; everything else that a client does wrong stays at debug. */
static void
refuse_length(struct conn *conn, const uint8_t *p)
{
	static const char *const names[] = { "HTTP", "TLS", "the PROXY protocol" };
	enum foreign_kind kind = foreign_identify(p);
	char more[LOG_MORE_BYTES];

	conn_blame(conn, "frame length is not between 1 and max_frame_bytes");
	if (kind != FOREIGN_KINDS && log_limit_pass(&conn->set->foreign_limits[kind],
	    (int64_t)FOREIGN_REPORT_S * CLOCK_NS_PER_S, more))
		log_info("a client that speaks %s was closed: this port speaks the broker's own protocol%s",
		    names[kind], more);
	answer_foreign(conn, p);
	if (conn->client.closing != 0)
		conn->client.closing = CODEC_CLOSING_BAD_LENGTH;
	conn_begin_finish(conn);
}

/* ---- Executing ---- */

/* What a client may have outstanding is bounded: then nothing is executed, and so nothing read. */
static bool
may_execute(struct conn *conn)
{
	if (conn->client.reply_count >= REPLIES_MAX)
		conn->blocked = BLOCKED_ANSWERS;
	else if (output_bytes(&conn->client.output) >= OUTPUT_MAX_BYTES || output_slices(&conn->client.output) >= OUTPUT_MAX_SLICES)
		conn->blocked = BLOCKED_OUTPUT;
	return conn->blocked == NOT_BLOCKED && !conn_is_held(conn) && conn->phase == SERVING && !conn->client.dead;
}

static void
must_move(struct conn *conn, int32_t group)
{
	conn->move_to = group;
	conn->blocked = BLOCKED_MOVE;
	conn_schedule_flush(conn);
}

/* Returns the bytes used: the frame's, or 0 when it must be offered again or is not complete. */
static size_t
execute_one(struct conn *conn, const uint8_t *p, size_t left)
{
	struct worker *worker = conn_worker(conn);
	int32_t length = bytes_get_i32(p);
	int32_t group = -1;

	if (length < 1 || length > worker->max_frame_bytes) {
		refuse_length(conn, p);
		return 0;
	}
	if (left - CODEC_LENGTH_BYTES < (size_t)length) {
		group = dispatch_route(worker, p, left);
		if (group >= 0)
			must_move(conn, group);
		return 0;
	}
	switch (dispatch_execute(worker, &conn->client, p + CODEC_LENGTH_BYTES, (size_t)length, &group)) {
	case DISPATCH_EXECUTED:
		if (conn->ration != RATION_NONE) {
			conn_end_ration(conn);
			conn->set->width = 0;
		}
		conn->fetched_last = length >= CODEC_REQUEST_HEADER_BYTES && bytes_get_i16(p + API_KEY_AT) == CODEC_FETCH;
		conn->is_reader |= conn->fetched_last;
		conn->before_last_executed = conn->last_executed;
		conn->last_executed = length < CODEC_REQUEST_HEADER_BYTES ? 0 : bytes_get_i32(p + CORRELATION_ID_AT);
		return CODEC_LENGTH_BYTES + (size_t)length;
	case DISPATCH_ELSEWHERE:
		must_move(conn, group);
		return 0;
	case DISPATCH_BEHIND_APPENDS:
		conn->client.deferred = true;
		client_schedule(&conn->client);
		return 0;
	case DISPATCH_WHEN_ANSWERED:
		conn->blocked = BLOCKED_ANSWERS;
		return 0;
	default:
		conn->blocked = BLOCKED_LATER;
		if (conn->client.put_off_in == NULL)
			client_put_off(&conn->client, &worker->later);
		return 0;
	}
}

/* Executes the complete frames that stand there, in order. Returns the bytes used. */
static size_t
execute(struct conn *conn, const uint8_t *bytes, size_t size)
{
	size_t used = 0;

	while (size - used >= CODEC_LENGTH_BYTES && may_execute(conn)) {
		size_t n = execute_one(conn, bytes + used, size - used);

		if (n == 0)
			break;
		used += n;
		conn->frames++;
		conn->client.deferred = false;
		conn->client.held_until_ns = 0;
		client_put_answers(&conn->client);
		if (conn->resumed) {
			conn->resumed = false;
			client_schedule(&conn->client);
			break;
		}
	}
	return used;
}

/* Frees the memory of the executed frames. */
static void
shrink_kept(struct conn *conn)
{
	uint8_t *old = conn->kept;

	conn->kept = NULL;
	conn->kept_capacity = 0;
	intake_keep(conn, old + conn->kept_head, conn_kept_bytes(conn));
	free(old);
}

static void
execute_kept(struct conn *conn)
{
	size_t used = conn_kept_bytes(conn) == 0 ? 0 : execute(conn, conn->kept + conn->kept_head, conn_kept_bytes(conn));

	/* Behind the last frame ever the buffer is gone. */
	if (conn->phase == SERVING)
		conn->kept_head += used;
	if (conn->kept_head > conn_kept_bytes(conn) && ration_applies(conn_worker(conn)))
		shrink_kept(conn);
}

/* ---- Reading ---- */

static int
grow_kept(struct conn *conn, size_t size)
{
	size_t capacity = conn->kept_capacity == 0 ? KEPT_FIRST_BYTES : conn->kept_capacity;
	uint8_t *bytes;

	if (conn->kept_head > 0) {
		memmove(conn->kept, conn->kept + conn->kept_head, conn_kept_bytes(conn));
		conn->kept_tail -= conn->kept_head;
		conn->kept_head = 0;
	}
	while (capacity < size)
		capacity *= 2;
	if (capacity == conn->kept_capacity)
		return 0;
	bytes = realloc(conn->kept, capacity);
	if (bytes == NULL)
		return -1;
	conn->kept = bytes;
	conn->kept_capacity = capacity;
	return 0;
}

void
intake_keep(struct conn *conn, const uint8_t *bytes, size_t size)
{
	conn->kept_head = conn->kept_tail = 0;
	if (size == 0 || conn->kept_capacity / 4 > size)
		conn_drop_kept(conn);
	if (size == 0)
		return;
	if (grow_kept(conn, size) != 0) {
		client_abort(&conn->client);
		return;
	}
	memcpy(conn->kept, bytes, size);
	conn->kept_tail = size;
}

/* What is left of the memfd moves into memory, behind what was read of it. Returns 0, or -1. */
static int
take_in_spill(struct conn *conn)
{
	size_t size = (size_t)(conn->spill_end - conn->spill_position);

	if (conn->spill_fd < 0)
		return 0;
	if (grow_kept(conn, conn_kept_bytes(conn) + size) != 0 ||
	    pread(conn->spill_fd, conn->kept + conn->kept_tail, size, conn->spill_position) != (ssize_t)size)
		return -1;
	conn->kept_tail += size;
	conn_close_spill(conn);
	return 0;
}

int
intake_put_back(struct conn *conn, const uint8_t *bytes, size_t size)
{
	if (take_in_spill(conn) != 0 || grow_kept(conn, conn_kept_bytes(conn) + size) != 0)
		return -1;
	memmove(conn->kept + conn->kept_head + size, conn->kept + conn->kept_head, conn_kept_bytes(conn));
	memcpy(conn->kept + conn->kept_head, bytes, size);
	conn->kept_tail += size;
	return 0;
}

static ssize_t
read_spill(struct conn *conn, uint8_t *to, size_t size)
{
	int64_t left = conn->spill_end - conn->spill_position;
	ssize_t n;

	if (size > conn->spill_chunk_bytes)
		size = conn->spill_chunk_bytes;
	if ((int64_t)size > left)
		size = (size_t)left;
	n = pread(conn->spill_fd, to, size, conn->spill_position);
	if (n <= 0) {
		log_error("connection closed: its handed-over input ends at byte %lld of %lld; please report this bug",
		    (long long)conn->spill_position, (long long)conn->spill_end);
		client_abort(&conn->client);
		return -1;
	}
	conn->spill_position += n;
	if (conn->spill_chunk_bytes < CONN_AREA_BYTES)
		conn->spill_chunk_bytes *= 2;
	return n;
}

static ssize_t
read_socket(struct conn *conn, uint8_t *to, size_t size)
{
	ssize_t n = recv(conn->fd, to, size, MSG_DONTWAIT);

	conn->read_turn = conn->set->turn;
	if (n == 0) {
		conn->ended = conn->client.ending = true;
		conn->readable = false;
	} else if (n < 0 && errno == EAGAIN) {
		conn->readable = false;
	} else if (n < 0 && errno != EINTR) {
		conn->ended = conn->client.ending = conn->client.gone = true;
		conn->readable = false;
		output_clear(&conn->client.output);
	} else if (n > 0 && (size_t)n < size) {
		/* A short read means that it was all: the next byte brings a new edge. The end brings one, too. */
		conn->readable = conn->client.ending;
	}
	if (n > 0)
		conn->active_ns = conn_worker(conn)->now_ns;
	if (n > 0 && conn->frame_started_ns != 0 && silence_note_input(&conn->silence, (size_t)n))
		conn->frame_started_ns = conn->active_ns;
	return n;
}

/* The next bytes from where they come now: the memfd first, then the socket, once a turn. */
static ssize_t
read_more(struct conn *conn, uint8_t *to, size_t size)
{
	if (conn->spill_position < conn->spill_end)
		return read_spill(conn, to, size);
	conn_close_spill(conn);
	if (!conn->readable || conn->ended || conn->read_turn == conn->set->turn)
		return -1;
	if (ration_applies(conn_worker(conn)))
		size = ration_limit_read(conn, size);
	return size == 0 ? -1 : read_socket(conn, to, size);
}

/* Small rests go back in front of what is read into the worker's area, large ones grow where they are. */
static bool
read_and_execute(struct conn *conn)
{
	uint8_t *area = conn->set->area;
	size_t rest = conn_kept_bytes(conn);
	ssize_t n;

	if (rest > CONN_AREA_BYTES / 2) {
		if (grow_kept(conn, conn->kept_tail - conn->kept_head + CONN_AREA_BYTES / 4) != 0) {
			client_abort(&conn->client);
			return false;
		}
		n = read_more(conn, conn->kept + conn->kept_tail, conn->kept_capacity - conn->kept_tail);
		if (n <= 0)
			return false;
		conn->kept_tail += (size_t)n;
		execute_kept(conn);
		return true;
	}
	n = read_more(conn, area + rest, CONN_AREA_BYTES - rest);
	if (n <= 0)
		return false;
	if (rest > 0)
		memcpy(area, conn->kept + conn->kept_head, rest);
	rest += (size_t)n;
	n = (ssize_t)execute(conn, area, rest);
	if (conn->phase == SERVING)
		intake_keep(conn, area + n, rest - (size_t)n);
	return true;
}

/* The rest of a frame that the client has begun runs against request_timeout; what waits for us does not. */
static void
watch_half_frame(struct conn *conn, bool executed)
{
	size_t size = conn_kept_bytes(conn);
	bool half = size > 0 && (size < CODEC_LENGTH_BYTES ||
	    size - CODEC_LENGTH_BYTES < bytes_get_u32(conn->kept + conn->kept_head));
	bool waits_for_us = conn_is_held(conn) || (conn->blocked != NOT_BLOCKED &&
	    (conn->blocked != BLOCKED_MOVE || client_owes(&conn->client) || !output_empty(&conn->client.output)));

	if (executed || waits_for_us || !half)
		conn->frame_started_ns = 0;
	if (half && !waits_for_us && conn->frame_started_ns == 0)
		conn->frame_started_ns = clock_now_ns();
	conn_arm_timer(conn);
}

static void
unblock(struct conn *conn)
{
	if (conn->blocked == BLOCKED_LATER && conn->client.put_off_in == NULL) {
		conn->blocked = NOT_BLOCKED;
		conn->resumed = true;
	}
	if (conn->blocked == BLOCKED_MEMORY && conn->ration == RATION_GIVEN)
		conn->blocked = NOT_BLOCKED;
	if (conn->blocked == BLOCKED_ANSWERS && !client_owes(&conn->client))
		conn->blocked = NOT_BLOCKED;
	if (conn->blocked == BLOCKED_OUTPUT && output_bytes(&conn->client.output) < OUTPUT_MAX_BYTES &&
	    output_slices(&conn->client.output) < OUTPUT_MAX_SLICES)
		conn->blocked = NOT_BLOCKED;
}

/* While nothing is read or sent, the only news can be the peer's end. */
void
intake_look_for_end(struct conn *conn)
{
	struct pollfd p = { .fd = conn->fd, .events = POLLRDHUP };

	conn->edge = false;
	if (!conn->client.ending && poll(&p, 1, 0) > 0 && (p.revents & (POLLRDHUP | POLLHUP | POLLERR)) != 0)
		conn->client.ending = true;
}

/*
 * Everything has been executed. More may be waiting in the socket; and a reset that came in one edge with the last
 * data has brought no event of its own, and will not make itself felt as long as nothing is sent.
 */
static void
watch_socket(struct conn *conn)
{
	if (!conn->readable && conn->edge && !client_owes(&conn->client) && output_empty(&conn->client.output)) {
		intake_look_for_end(conn);
		conn->readable = conn->client.ending;
	}
	if (conn->readable)
		conn_schedule_again(conn);
}

void
intake_serve(struct conn *conn)
{
	uint64_t frames = conn->frames;

	unblock(conn);
	if (conn->blocked != NOT_BLOCKED || conn_is_held(conn))
		return;
	execute_kept(conn);
	/* One that has been scheduled goes on in the next round, behind the appends of this one. */
	while (!conn->client.is_ready && may_execute(conn) && read_and_execute(conn))
		;
	if (conn->phase != SERVING || conn->client.dead)
		return;
	if (conn_kept_bytes(conn) == 0)
		conn_drop_kept(conn);
	watch_half_frame(conn, conn->frames != frames);
	/* A reset in one edge with this FETCH brings no event of its own. */
	if (conn_is_held(conn) && conn->edge) {
		intake_look_for_end(conn);
		if (conn->client.ending)
			client_schedule(&conn->client);
	}
	if (!may_execute(conn))
		return;
	if (conn->ended && !client_owes(&conn->client))
		conn_begin_finish(conn);
	else if (!conn->ended)
		watch_socket(conn);
}

void
intake_discard(struct conn *conn)
{
	ssize_t n;

	if (!conn->readable)
		return;
	n = recv(conn->fd, conn->set->area, sizeof(conn->set->area), MSG_DONTWAIT);
	if (n > 0)
		conn->active_ns = conn_worker(conn)->now_ns;
	if (n == 0 || (n < 0 && errno != EAGAIN && errno != EINTR))
		conn->client.dead = true;
	else if (n < 0)
		conn->readable = false;
	else
		conn_schedule_again(conn);
}
