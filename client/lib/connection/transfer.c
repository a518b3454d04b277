/*
 * Bytes out and in: frames of the queue to the socket, many at a time, and what comes back to the operations it
 * answers.
 */
#include <sys/socket.h>
#include <sys/uio.h>

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/connection/connection_state.h"
#include "client/lib/error.h"

enum {
	TRANSFER_INPUT_FIRST_BYTES = 16 * 1024,
	TRANSFER_INPUT_MAX_BYTES = 4 + LB_FRAME_MAX_BYTES,
	TRANSFER_FRAMES_MAX = 64,	/* to one sendmsg */
};

/* ---- out ---- */

static size_t
collect(const struct lb_connection *connection, struct iovec *pieces, size_t *bytes)
{
	size_t count = 0, skip = connection->sent_bytes;

	*bytes = 0;
	for (struct operation *o = connection->unsent.first; o != NULL && count < TRANSFER_FRAMES_MAX; o = o->next) {
		pieces[count] = (struct iovec){ .iov_base = o->frame + skip, .iov_len = o->frame_bytes - skip };
		*bytes += pieces[count++].iov_len;
		skip = 0;
	}
	return count;
}

/* So many more bytes are outside. */
static void
advance(struct lb_connection *connection, size_t bytes)
{
	connection->transferred = true;
	connection->sent_bytes += bytes;
	while (connection->unsent.first != NULL && connection->sent_bytes >= connection->unsent.first->frame_bytes) {
		struct operation *operation = lb_operation_take_first(&connection->unsent);

		connection->sent_bytes -= operation->frame_bytes;
		operation->whole = true;
		if (operation->unordered)
			LIST_INSERT_HEAD(&connection->buckets[operation->id % CONNECTION_BUCKETS], operation, in_bucket);
		lb_operation_append(operation->kind == LB_FRAME_UNANSWERED ? &connection->left : &connection->unanswered,
		    operation);
	}
}

enum transfer_result
lb_transfer_send(struct lb_connection *connection)
{
	struct iovec pieces[TRANSFER_FRAMES_MAX];
	size_t bytes;
	struct msghdr message = { .msg_iov = pieces, .msg_iovlen = collect(connection, pieces, &bytes) };
	ssize_t sent = sendmsg(connection->fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);

	if (sent < 0)
		return errno == EINTR ? TRANSFER_MORE : errno == EAGAIN ? TRANSFER_WAIT : TRANSFER_ERRNO;
	advance(connection, (size_t)sent);
	/* After all bytes have been accounted for: a callback may end the connection, which asks what has left. */
	lb_operation_complete_left(connection);
	return (size_t)sent == bytes ? TRANSFER_MORE : TRANSFER_WAIT;
}

/* ---- in ---- */

/* The whole answer at the front is for an operation whose frame is still on its way: it waits for that. */
static bool
is_early(const struct lb_connection *connection)
{
	return connection->unanswered.first == NULL && connection->sent_bytes > 0;
}

static enum lb_code
refuse_answer(struct lb_error *cause, const char *what)
{
	return lb_error_set(cause, LB_BAD_ANSWER, NULL, -1, -1, "%s; is this a logbroker port?", what);
}

static enum lb_code
check_order(struct lb_connection *connection, const struct lb_answer *answer, int64_t bytes, struct lb_error *cause)
{
	bool early = is_early(connection);
	struct operation *due = early ? connection->unsent.first : connection->unanswered.first;

	if (due == NULL || due->kind == LB_FRAME_UNANSWERED ||
	    (early && (size_t)bytes < connection->input.end - connection->input.start))
		return refuse_answer(cause, "received an answer without a request");
	if (due->id != answer->correlation_id)
		return lb_error_set(cause, LB_BAD_ANSWER, NULL, -1, -1, "received the answer to request %" PRId32
		    " instead of %" PRId32 "; is this a logbroker port?", answer->correlation_id, due->id);
	return LB_OK;
}

static struct operation *
find_unordered(const struct lb_connection *connection, int32_t id)
{
	struct operation *operation = LIST_FIRST(&connection->buckets[(uint32_t)id % CONNECTION_BUCKETS]);

	while (operation != NULL && operation->id != id)
		operation = LIST_NEXT(operation, in_bucket);
	return operation;
}

static void
give_out(struct lb_connection *connection, struct operation *operation, const struct lb_answer *answer)
{
	lb_operation_remove(&connection->unanswered, operation);
	/* lose_connection also queues a half-sent request, which is in no bucket. */
	if (operation->unordered && operation->whole)
		LIST_REMOVE(operation, in_bucket);
	lb_operation_complete(operation, answer, NULL);
	if (operation->again) {
		operation->again = operation->whole = false;
		lb_operation_append(&connection->unsent, operation);
	} else {
		lb_operation_release(operation);
	}
}

/* The broker has executed the request with this id, and so every PRODUCE with ack none up to it. */
static void
confirm_through(struct lb_connection *connection, int32_t id)
{
	const struct operation *last = connection->unanswered.first;
	size_t count = 0;

	for (; last != NULL && last->kind == LB_FRAME_UNCONFIRMED && last->id != id; last = last->next)
		count++;
	if (last == NULL || last->id != id)
		return;
	for (count += last->kind == LB_FRAME_UNCONFIRMED; count > 0; count--)
		lb_operation_append(&connection->left, lb_operation_take_first(&connection->unanswered));
	lb_operation_complete_left(connection);
}

static void
mark_unexecuted(struct operation_queue *queue, const struct lb_closing *closing)
{
	for (struct operation *o = queue->first; o != NULL; o = o->next) {
		/* Ids count up and wrap at INT32_MAX. */
		uint32_t distance = ((uint32_t)o->id - (uint32_t)closing->last_executed) & INT32_MAX;

		if (distance > 0 && distance < INT32_MAX / 2)
			o->whole = false;
		o->too_large = closing->next_too_large && distance == 1;
	}
}

/* The input does not begin with an answer: it is the closing frame, or not this protocol. */
static enum lb_code
take_last_frame(struct lb_connection *connection, struct lb_error *cause)
{
	const struct connection_input *input = &connection->input;
	struct lb_closing closing;

	if (input->end - input->start >= 4 && memcmp(input->bytes + input->start, "HTTP", 4) == 0)
		return lb_error_set(cause, LB_BAD_ANSWER, NULL, -1, -1,
		    "this port speaks HTTP; use the logbroker port, which is listen in [broker] (9092 by default)");
	if (!connection->closing_asked || !lb_decode_closing(&closing, input->bytes + input->start, input->end - input->start))
		return refuse_answer(cause, "received data that is not a valid answer");
	confirm_through(connection, closing.last_executed);
	mark_unexecuted(&connection->unanswered, &closing);
	mark_unexecuted(&connection->unsent, &closing);
	return lb_error_set(cause, LB_LOST, NULL, -1, -1, "the broker closed the connection%s",
	    closing.next_too_large ? ": a request exceeds its max_frame_bytes" : "");
}

enum lb_code
lb_transfer_dispatch(struct lb_connection *connection, struct lb_error *cause)
{
	struct connection_input *input = &connection->input;

	while (connection->state == CONNECTION_OPEN && input->end > input->start) {
		struct operation *unordered;
		struct lb_answer answer;
		int64_t bytes = lb_decode_answer(&answer, input->bytes + input->start, input->end - input->start);

		if (bytes <= 0)
			return bytes < 0 ? take_last_frame(connection, cause) : LB_OK;
		confirm_through(connection, answer.correlation_id);
		unordered = find_unordered(connection, answer.correlation_id);
		if (unordered == NULL && check_order(connection, &answer, bytes, cause) != LB_OK)
			return LB_BAD_ANSWER;
		if (is_early(connection))
			break;
		input->answer_bytes = (size_t)bytes;
		give_out(connection, unordered != NULL ? unordered : connection->unanswered.first, &answer);
		input->start += input->answer_bytes;
		input->answer_bytes = 0;
		if (connection->rejection != NULL && connection->state == CONNECTION_OPEN)
			return refuse_answer(cause, connection->rejection);
	}
	return LB_OK;
}

void *
lb_connection_take_answer(struct lb_connection *connection, void *spare, size_t spare_bytes, size_t *taken_bytes)
{
	struct connection_input *input = &connection->input;
	size_t behind = input->start + input->answer_bytes;
	size_t rest = input->end - behind;
	void *taken = input->bytes;

	if (spare != NULL && spare_bytes < rest) {
		free(spare);
		spare = NULL;
	}
	if (spare == NULL && rest > 0) {
		spare_bytes = rest + TRANSFER_INPUT_FIRST_BYTES;
		spare = malloc(spare_bytes);
		if (spare == NULL)
			return NULL;
	}
	if (rest > 0)
		memcpy(spare, input->bytes + behind, rest);
	*taken_bytes = input->capacity;
	*input = (struct connection_input){ .bytes = spare, .capacity = spare != NULL ? spare_bytes : 0, .end = rest };
	return taken;
}

void
lb_connection_give_buffer(struct lb_connection *connection, void *memory, size_t bytes)
{
	struct connection_input *input = &connection->input;

	if (memory == NULL || input->start < input->end) {
		free(memory);
		return;
	}
	free(input->bytes);
	*input = (struct connection_input){ .bytes = memory, .capacity = bytes };
}

const uint8_t *
lb_connection_peek(const struct lb_connection *connection, size_t *bytes)
{
	*bytes = connection->input.end - connection->input.start;
	return *bytes > 0 ? connection->input.bytes + connection->input.start : NULL;
}

/* Room for an answer grows with what has come of it, never with what its length announces. */
static bool
make_room(struct connection_input *input)
{
	size_t larger = input->capacity == 0 ? TRANSFER_INPUT_FIRST_BYTES : input->capacity * 2;
	uint8_t *grown;

	if (input->start == input->end)
		input->start = input->end = 0;
	if (input->end < input->capacity)
		return true;
	if (input->start > 0) {
		memmove(input->bytes, input->bytes + input->start, input->end - input->start);
		input->end -= input->start;
		input->start = 0;
		return true;
	}
	if (larger > TRANSFER_INPUT_MAX_BYTES && input->capacity < TRANSFER_INPUT_MAX_BYTES)
		larger = TRANSFER_INPUT_MAX_BYTES;
	grown = realloc(input->bytes, larger);
	if (grown == NULL)
		return false;
	input->bytes = grown;
	input->capacity = larger;
	return true;
}

enum transfer_result
lb_transfer_receive(struct lb_connection *connection)
{
	struct connection_input *input = &connection->input;
	size_t room;
	ssize_t got;

	if (!make_room(input))
		return TRANSFER_NO_MEMORY;
	room = input->capacity - input->end;
	got = recv(connection->fd, input->bytes + input->end, room, MSG_DONTWAIT);
	if (got < 0)
		return errno == EINTR ? TRANSFER_MORE : errno == EAGAIN ? TRANSFER_WAIT : TRANSFER_ERRNO;
	if (got == 0)
		return TRANSFER_EOF;
	connection->transferred = connection->received = true;
	input->end += (size_t)got;
	return (size_t)got == room ? TRANSFER_MORE : TRANSFER_WAIT;
}
