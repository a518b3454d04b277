/* See dating.h. */
#include "client/tool/dating.h"

#include <sys/param.h>

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "client/tool/verb.h"
#include "common/clock.h"

enum {
	PAUSE_MS = 250,		/* between attempts; also limits how much of a suspension (Ctrl-Z) counts as waiting */
	GRACE_MS = 1000,	/* for a new connection after a silent one */
	REPORT_MS = 1000,	/* a shorter outage is routine */
	MARKS_MIN = 64,
	REQUEST_NS = 50000,	/* a generous estimate of the work for one request */
};

/* One answer. Records before its first mark have been removed. */
struct window {
	struct lb_time_mark *marks;
	int32_t count, passed;
	int64_t end_offset;
};

struct dating_partition {
	struct dating *dating;
	struct lb_connection **connection;
	struct window current, next;
	bool asking;		/* for `next` */
	bool asked;		/* at least once */
	bool needed;		/* the request is for a batch that has arrived, so its failure counts */
};

static const struct lb_error no_memory = { .code = LB_NO_MEMORY, .text = "out of memory" };

void
dating_reset(struct dating *dating)
{
	for (int i = 0; i < DATING_CONNECTIONS; i++) {
		lb_connection_free(dating->connections[i]);
		dating->connections[i] = NULL;
	}
	for (int32_t i = 0; i < dating->partition_count; i++) {
		free(dating->partitions[i].current.marks);
		free(dating->partitions[i].next.marks);
	}
	free(dating->partitions);
	dating->partitions = NULL;
	dating->partition_count = 0;
	dating->error.code = LB_OK;
}

/* Returns false if the reader must end. */
static bool
wait_briefly(struct dating *dating, struct lb_wants wants)
{
	struct pollfd fds[] = { { wants.fd, wants.events, 0 }, { dating->output->fd, 0, 0 }, { tool_stop_fd(), POLLIN, 0 } };
	int64_t began_ns = clock_now_ns(), waited_ms;

	poll(fds, 3, wants.timeout_ms < 0 ? PAUSE_MS : MIN(wants.timeout_ms, PAUSE_MS));
	dating->waited_ns += clock_now_ns() - began_ns;
	waited_ms = (clock_now_ns() - began_ns) / CLOCK_NS_PER_MS;
	if (dating->outage_ms >= 0 && dating->options->timeout_ms != OPTIONS_TIMEOUT_OFF_MS)
		dating->outage_ms += MIN(waited_ms, PAUSE_MS);
	return fds[1].revents == 0 && fds[2].revents == 0;
}

static bool
is_overdue(const struct dating *dating)
{
	return dating->outage_ms >= dating->options->timeout_ms + GRACE_MS;
}

/* Returns true if the answer has arrived and nothing has failed. */
static bool
await_answer(struct dating *dating, struct lb_connection *connection, const bool *pending)
{
	while (*pending && !is_overdue(dating) && wait_briefly(dating, lb_source_wants(lb_connection_source(connection))))
		lb_source_process(lb_connection_source(connection));
	return !*pending && dating->error.code == LB_OK;
}

static bool
open_connection(const struct dating *dating, struct lb_connection **connection, struct lb_error *error)
{
	struct lb_connection_options how = lb_connection_defaults();
	int timeout_ms = dating->options->timeout_ms;

	how.timeout_ms = timeout_ms == OPTIONS_TIMEOUT_OFF_MS ? OPTIONS_TIMEOUT_MS : timeout_ms;
	if (lb_connection_open(connection, dating->options->address, &how, error) != LB_OK)
		return false;
	lb_connection_limit_silence(*connection);
	lb_connection_end_when_mute(*connection);
	return true;
}

static void
take_metadata(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct dating *dating = context;
	const struct lb_topic_metadata *topic = error == NULL ? lb_metadata_find(metadata, dating->topic) : NULL;

	dating->describing = false;
	dating->partitions = topic != NULL ? calloc((size_t)topic->partition_count, sizeof(*dating->partitions)) : NULL;
	dating->partition_count = dating->partitions != NULL ? topic->partition_count : 0;
	if (dating->partitions == NULL)
		dating->error = error != NULL ? *error : no_memory;
	for (int32_t i = 0; i < dating->partition_count; i++) {
		dating->partitions[i].dating = dating;
		dating->partitions[i].connection = &dating->connections[(uint32_t)topic->partitions[i].group % DATING_CONNECTIONS];
	}
	lb_metadata_free(metadata);
}

/* Learns each partition's worker, so that no connection has to move between workers. */
static bool
describe_topic(struct dating *dating, int32_t partition)
{
	struct lb_connection *connection;

	dating_reset(dating);
	if (!open_connection(dating, &connection, &dating->error))
		return false;
	dating->describing = lb_connection_submit_describe(connection, &dating->topic, 1, take_metadata, dating, &dating->error) == LB_OK;
	if (await_answer(dating, connection, &dating->describing) && partition >= dating->partition_count)
		dating->error = (struct lb_error){ .code = LB_UNKNOWN_TOPIC_OR_PARTITION, .text = "the topic has lost partitions" };
	*(partition < dating->partition_count ? dating->partitions[partition].connection : dating->connections) = connection;
	return partition < dating->partition_count;
}

static void
take_marks(void *context, const struct lb_times *times, const struct lb_time_mark *marks, const struct lb_error *error)
{
	struct dating_partition *partition = context;
	struct lb_time_mark *copy;

	partition->asking = false;
	if (error != NULL) {
		if (error->code != LB_OFFSET_OUT_OF_RANGE && partition->needed)
			partition->dating->error = *error;
	} else if ((copy = reallocarray(partition->next.marks, (size_t)times->mark_count + 1, sizeof(*marks))) == NULL) {
		partition->dating->error = no_memory;
	} else {
		memcpy(copy, marks, (size_t)times->mark_count * sizeof(*marks));
		partition->next = (struct window){ copy, times->mark_count, 0, times->end_offset };
	}
}

/* The marks of all partitions together get a quarter as much memory as the records. */
static void
ask_for_marks(struct dating *dating, int32_t number, int64_t offset)
{
	struct dating_partition *partition = &dating->partitions[number];
	size_t memory = dating->options->memory_bytes > 0 ? dating->options->memory_bytes : LB_SUBSCRIPTION_MEMORY_DEFAULT_BYTES;
	size_t share = memory / 4 / (size_t)dating->partition_count / (2 * sizeof(struct lb_time_mark));
	struct lb_error *error = partition->needed ? &dating->error : NULL;

	partition->asked = true;
	if (*partition->connection == NULL && !open_connection(dating, partition->connection, error))
		return;
	partition->asking = lb_connection_submit_times(*partition->connection, dating->topic, number, offset,
	    (int32_t)MIN(MAX(share, MARKS_MIN), LB_TIMES_MAX_MARKS), take_marks, partition, error) == LB_OK;
	lb_source_process(lb_connection_source(*partition->connection));
}

/* Sends and receives on all connections, without waiting. */
static void
process_connections(struct dating *dating)
{
	for (int i = 0; i < DATING_CONNECTIONS; i++)
		if (dating->connections[i] != NULL)
			lb_source_process(lb_connection_source(dating->connections[i]));
}

/*
 * Asks for the newest marks of all other partitions, so that their batches do not wait one round trip each. A partition with
 * many unused marks is in a backlog, and keeps them.
 */
static void
ask_for_others(struct dating *dating, int32_t number)
{
	dating->waited_ns = 0;
	process_connections(dating);
	for (int32_t i = 0; i < dating->partition_count; i++) {
		struct dating_partition *other = &dating->partitions[i];
		int64_t position = lb_subscription_position(dating->subscription, i);

		if (i == number || position < 0 || other->asking || other->next.count >= MARKS_MIN)
			continue;
		other->needed = false;
		ask_for_marks(dating, i, MAX(position, other->current.end_offset));
	}
}

/* Asking for all partitions pays once the batches that arrived together have waited longer than those requests take. */
static bool
has_waited_long(const struct dating *dating)
{
	return dating->waited_ns >= (int64_t)dating->partition_count * REQUEST_NS;
}

/* After success, the partition's next window covers the offset, unless the log ends before it. */
static bool
try_window(struct dating *dating, int32_t number, int64_t offset)
{
	struct dating_partition *partition;
	bool asks_all;

	if (number >= dating->partition_count && !describe_topic(dating, number))
		return false;
	partition = &dating->partitions[number];
	partition->needed = true;
	asks_all = !partition->asked || has_waited_long(dating);
	if (!await_answer(dating, *partition->connection, &partition->asking))
		return false;
	if (partition->next.end_offset <= offset)
		ask_for_marks(dating, number, offset);
	if (offset == INT64_MAX)
		partition->asked = false;	/* the check of the broker gets no marks */
	else if (asks_all && partition->asking)
		ask_for_others(dating, number);
	return await_answer(dating, *partition->connection, &partition->asking) ||
	    (offset == INT64_MAX && dating->error.code == LB_STORAGE_FAILURE);	/* that broker knows the request */
}

static bool
report_failure(struct dating *dating, const struct lb_error *error)
{
	verb_report_times_failure(dating->options, error);
	if (error->code == LB_LOST)
		tool_say("--times needs one more connection for each worker, so check the broker's max_connections");
	dating->result = error->code == LB_LOST ? TOOL_TIMEOUT : tool_exit_code(error->code);
	return false;
}

/* Repeats try_window during an outage. */
static bool
load_window(struct dating *dating, int32_t number, int64_t offset)
{
	struct lb_error cause = { .code = LB_OK };

	dating->outage_ms = -1;
	for (int attempt = 0; !try_window(dating, number, offset); attempt++) {
		int code = dating->error.code;

		if (code != LB_OK)
			cause = dating->error;
		if (is_overdue(dating))
			return report_failure(dating, &cause);
		if (code == LB_OK)
			return false;
		if (code != LB_LOST && code != LB_CANNOT_CONNECT && code != LB_TIMED_OUT && code != LB_STORAGE_FAILURE)
			return report_failure(dating, &cause);
		if (attempt == REPORT_MS / PAUSE_MS)
			tool_say("waiting for the broker: %s", cause.text);
		dating->outage_ms = MAX(dating->outage_ms, code == LB_TIMED_OUT ? dating->options->timeout_ms : 0);
		dating_reset(dating);
		if (attempt > 0 && !wait_briefly(dating, (struct lb_wants){ .fd = -1, .timeout_ms = PAUSE_MS }))
			return false;
	}
	dating->error.code = LB_OK;
	return true;
}

/* No log has this offset, so the broker answers without reading a file. */
bool
dating_check_broker(struct dating *dating, int32_t partition)
{
	return dating->result == TOOL_DONE && load_window(dating, partition, INT64_MAX);
}

static bool
advance_window(struct dating *dating, const struct lb_batch *batch, int64_t offset)
{
	struct dating_partition *partition;

	if (!load_window(dating, batch->partition, offset))
		return false;
	partition = &dating->partitions[batch->partition];
	free(partition->current.marks);
	partition->current = partition->next;
	partition->next = (struct window){ 0 };
	if (partition->current.end_offset <= offset) {	/* a crash has removed the batch */
		partition->current.count = 0;
		partition->current.end_offset = batch->next_offset;
	} else if (partition->current.end_offset < batch->high_watermark) {
		ask_for_marks(dating, batch->partition, partition->current.end_offset);
	}
	return true;
}

bool
dating_stamp(struct dating *dating, const struct lb_batch *batch, int64_t offset, struct dating_stamp *stamp)
{
	struct window *window;

	if ((batch->partition >= dating->partition_count || offset >= dating->partitions[batch->partition].current.end_offset) &&
	    !advance_window(dating, batch, offset))
		return false;
	window = &dating->partitions[batch->partition].current;
	while (window->passed < window->count && window->marks[window->passed].offset <= offset)
		window->passed++;
	stamp->end_offset = window->passed < window->count ? window->marks[window->passed].offset : window->end_offset;
	stamp->known = moment_format_mark(stamp->text, window->passed > 0 ? window->marks[window->passed - 1].time_ms : -1);
	return true;
}
