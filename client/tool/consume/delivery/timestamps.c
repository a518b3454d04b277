/* See timestamps.h. */
#include "client/tool/consume/delivery/timestamps.h"

#include <sys/param.h>

#include <poll.h>
#include <stdlib.h>
#include <string.h>

#include "client/tool/cli/verb.h"
#include "common/clock.h"

enum {
	PAUSE_MS = 250,		/* between attempts; also limits how much of a suspension (Ctrl-Z) counts as waiting */
	GRACE_MS = 1000,	/* extra time to replace a silent connection */
	REPORT_MS = 1000,	/* a shorter outage is not reported */
	MARKS_MIN = 64,
	REQUEST_NS = 50000,	/* a generous estimate of the work for one request */
};

/* The marks of one answer. Records before its first mark have been removed. */
struct window {
	struct lb_time_mark *marks;
	int32_t count, passed;
	int64_t end_offset;
};

struct timestamps_partition {
	struct timestamps *timestamps;
	struct lb_connection **connection;
	struct window current, next;
	bool asking;		/* a request for `next` is in flight */
	bool asked;		/* marks have been requested at least once */
	bool needed;		/* the request is for a batch that has arrived, so its failure counts */
};

static const struct lb_error no_memory = { .code = LB_NO_MEMORY, .text = "out of memory" };

void
timestamps_reset(struct timestamps *timestamps)
{
	for (int i = 0; i < TIMESTAMPS_CONNECTIONS; i++) {
		lb_connection_free(timestamps->connections[i]);
		timestamps->connections[i] = NULL;
	}
	for (int32_t i = 0; i < timestamps->partition_count; i++) {
		free(timestamps->partitions[i].current.marks);
		free(timestamps->partitions[i].next.marks);
	}
	free(timestamps->partitions);
	timestamps->partitions = NULL;
	timestamps->partition_count = 0;
	timestamps->error.code = LB_OK;
}

/* Returns false if the reader must end. */
static bool
wait_briefly(struct timestamps *timestamps, struct lb_wants wants)
{
	struct pollfd fds[] = { { wants.fd, wants.events, 0 }, { timestamps->output->fd, 0, 0 }, { tool_stop_fd(), POLLIN, 0 } };
	int64_t began_ns = clock_now_ns(), waited_ms;

	poll(fds, 3, wants.timeout_ms < 0 ? PAUSE_MS : MIN(wants.timeout_ms, PAUSE_MS));
	timestamps->waited_ns += clock_now_ns() - began_ns;
	waited_ms = (clock_now_ns() - began_ns) / CLOCK_NS_PER_MS;
	if (timestamps->outage_ms >= 0 && timestamps->options->timeout_ms != OPTIONS_TIMEOUT_OFF_MS)
		timestamps->outage_ms += MIN(waited_ms, PAUSE_MS);
	return fds[1].revents == 0 && fds[2].revents == 0;
}

static bool
is_overdue(const struct timestamps *timestamps)
{
	return timestamps->outage_ms >= timestamps->options->timeout_ms + GRACE_MS;
}

/* Returns true if the answer has arrived and nothing has failed. */
static bool
await_answer(struct timestamps *timestamps, struct lb_connection *connection, const bool *pending)
{
	while (*pending && !is_overdue(timestamps) && wait_briefly(timestamps, lb_source_wants(lb_connection_source(connection))))
		lb_source_process(lb_connection_source(connection));
	return !*pending && timestamps->error.code == LB_OK;
}

static bool
open_connection(const struct timestamps *timestamps, struct lb_connection **connection, struct lb_error *error)
{
	struct lb_connection_options how = lb_connection_defaults();
	int timeout_ms = timestamps->options->timeout_ms;

	how.timeout_ms = timeout_ms == OPTIONS_TIMEOUT_OFF_MS ? OPTIONS_TIMEOUT_MS : timeout_ms;
	if (lb_connection_open(connection, timestamps->options->address, &how, error) != LB_OK)
		return false;
	lb_connection_limit_silence(*connection);
	lb_connection_end_when_mute(*connection);
	return true;
}

static void
take_metadata(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct timestamps *timestamps = context;
	const struct lb_topic_metadata *topic = error == NULL ? lb_metadata_find(metadata, timestamps->topic) : NULL;

	timestamps->describing = false;
	timestamps->partitions = topic != NULL ? calloc((size_t)topic->partition_count, sizeof(*timestamps->partitions)) : NULL;
	timestamps->partition_count = timestamps->partitions != NULL ? topic->partition_count : 0;
	if (timestamps->partitions == NULL)
		timestamps->error = error != NULL ? *error : no_memory;
	for (int32_t i = 0; i < timestamps->partition_count; i++) {
		timestamps->partitions[i].timestamps = timestamps;
		timestamps->partitions[i].connection =
		    &timestamps->connections[(uint32_t)topic->partitions[i].group % TIMESTAMPS_CONNECTIONS];
	}
	lb_metadata_free(metadata);
}

/* Learns each partition's worker, so that no connection has to move between workers. */
static bool
describe_topic(struct timestamps *timestamps, int32_t partition)
{
	struct lb_connection *connection;

	timestamps_reset(timestamps);
	if (!open_connection(timestamps, &connection, &timestamps->error))
		return false;
	timestamps->describing = lb_connection_submit_describe(connection, &timestamps->topic, 1, take_metadata, timestamps,
	    &timestamps->error) == LB_OK;
	if (await_answer(timestamps, connection, &timestamps->describing) && partition >= timestamps->partition_count)
		timestamps->error = (struct lb_error){ .code = LB_UNKNOWN_TOPIC_OR_PARTITION,
		    .text = "the topic has lost partitions" };
	*(partition < timestamps->partition_count ? timestamps->partitions[partition].connection : timestamps->connections) =
	    connection;
	return partition < timestamps->partition_count;
}

static void
take_marks(void *context, const struct lb_times *times, const struct lb_time_mark *marks, const struct lb_error *error)
{
	struct timestamps_partition *partition = context;
	struct lb_time_mark *copy;

	partition->asking = false;
	if (error != NULL) {
		if (error->code != LB_OFFSET_OUT_OF_RANGE && partition->needed)
			partition->timestamps->error = *error;
	} else if ((copy = reallocarray(partition->next.marks, (size_t)times->mark_count + 1, sizeof(*marks))) == NULL) {
		partition->timestamps->error = no_memory;
	} else {
		memcpy(copy, marks, (size_t)times->mark_count * sizeof(*marks));
		partition->next = (struct window){ copy, times->mark_count, 0, times->end_offset };
	}
}

/* The marks of all partitions together get a quarter as much memory as the records. */
static void
ask_for_marks(struct timestamps *timestamps, int32_t number, int64_t offset)
{
	struct timestamps_partition *partition = &timestamps->partitions[number];
	size_t memory = timestamps->options->memory_bytes > 0 ? timestamps->options->memory_bytes :
	    LB_SUBSCRIPTION_MEMORY_DEFAULT_BYTES;
	size_t share = memory / 4 / (size_t)timestamps->partition_count / (2 * sizeof(struct lb_time_mark));
	struct lb_error *error = partition->needed ? &timestamps->error : NULL;

	partition->asked = true;
	if (*partition->connection == NULL && !open_connection(timestamps, partition->connection, error))
		return;
	partition->asking = lb_connection_submit_times(*partition->connection, timestamps->topic, number, offset,
	    (int32_t)MIN(MAX(share, MARKS_MIN), LB_TIMES_MAX_MARKS), take_marks, partition, error) == LB_OK;
	lb_source_process(lb_connection_source(*partition->connection));
}

/* Sends and receives on all connections, without waiting. */
static void
process_connections(struct timestamps *timestamps)
{
	for (int i = 0; i < TIMESTAMPS_CONNECTIONS; i++)
		if (timestamps->connections[i] != NULL)
			lb_source_process(lb_connection_source(timestamps->connections[i]));
}

/*
 * Asks for the newest marks of all other partitions, so that their batches do not wait one round trip each. A partition with
 * many unused marks is in a backlog, and keeps them.
 */
static void
ask_for_others(struct timestamps *timestamps, int32_t number)
{
	timestamps->waited_ns = 0;
	process_connections(timestamps);
	for (int32_t i = 0; i < timestamps->partition_count; i++) {
		struct timestamps_partition *other = &timestamps->partitions[i];
		int64_t position = lb_subscription_position(timestamps->subscription, i);

		if (i == number || position < 0 || other->asking || other->next.count >= MARKS_MIN)
			continue;
		other->needed = false;
		ask_for_marks(timestamps, i, MAX(position, other->current.end_offset));
	}
}

/* Asking for all partitions is cheaper once the batches of this loop turn have waited longer than those requests would take. */
static bool
has_waited_long(const struct timestamps *timestamps)
{
	return timestamps->waited_ns >= (int64_t)timestamps->partition_count * REQUEST_NS;
}

/* After success, the partition's next window covers the offset, unless the log ends before it. */
static bool
try_window(struct timestamps *timestamps, int32_t number, int64_t offset)
{
	struct timestamps_partition *partition;
	bool asks_all;

	if (number >= timestamps->partition_count && !describe_topic(timestamps, number))
		return false;
	partition = &timestamps->partitions[number];
	partition->needed = true;
	asks_all = !partition->asked || has_waited_long(timestamps);
	if (!await_answer(timestamps, *partition->connection, &partition->asking))
		return false;
	if (partition->next.end_offset <= offset)
		ask_for_marks(timestamps, number, offset);
	if (offset == INT64_MAX)
		partition->asked = false;	/* this request only checks for support and returns no marks */
	else if (asks_all && partition->asking)
		ask_for_others(timestamps, number);
	/* In the check for support, STORAGE_FAILURE also shows that the broker knows the request. */
	return await_answer(timestamps, *partition->connection, &partition->asking) ||
	    (offset == INT64_MAX && timestamps->error.code == LB_STORAGE_FAILURE);
}

static bool
report_failure(struct timestamps *timestamps, const struct lb_error *error)
{
	verb_report_times_failure(timestamps->options, error);
	if (error->code == LB_LOST)
		tool_say("--times needs one more connection for each worker, so check the broker's max_connections");
	timestamps->result = error->code == LB_LOST ? TOOL_TIMEOUT : tool_exit_code(error->code);
	return false;
}

/* Repeats try_window during an outage. */
static bool
load_window(struct timestamps *timestamps, int32_t number, int64_t offset)
{
	struct lb_error cause = { .code = LB_OK };

	timestamps->outage_ms = -1;
	for (int attempt = 0; !try_window(timestamps, number, offset); attempt++) {
		int code = timestamps->error.code;

		if (code != LB_OK)
			cause = timestamps->error;
		if (is_overdue(timestamps))
			return report_failure(timestamps, &cause);
		if (code == LB_OK)
			return false;
		if (code != LB_LOST && code != LB_CANNOT_CONNECT && code != LB_TIMED_OUT && code != LB_STORAGE_FAILURE)
			return report_failure(timestamps, &cause);
		if (attempt == REPORT_MS / PAUSE_MS)
			tool_say("waiting for the broker: %s", cause.text);
		timestamps->outage_ms = MAX(timestamps->outage_ms, code == LB_TIMED_OUT ? timestamps->options->timeout_ms : 0);
		timestamps_reset(timestamps);
		if (attempt > 0 && !wait_briefly(timestamps, (struct lb_wants){ .fd = -1, .timeout_ms = PAUSE_MS }))
			return false;
	}
	timestamps->error.code = LB_OK;
	return true;
}

/* No log has the offset INT64_MAX, so the broker answers without reading a file. */
bool
timestamps_check_broker(struct timestamps *timestamps, int32_t partition)
{
	return timestamps->result == TOOL_DONE && load_window(timestamps, partition, INT64_MAX);
}

static bool
advance_window(struct timestamps *timestamps, const struct lb_batch *batch, int64_t offset)
{
	struct timestamps_partition *partition;

	if (!load_window(timestamps, batch->partition, offset))
		return false;
	partition = &timestamps->partitions[batch->partition];
	free(partition->current.marks);
	partition->current = partition->next;
	partition->next = (struct window){ 0 };
	if (partition->current.end_offset <= offset) {	/* a crash has removed the batch */
		partition->current.count = 0;
		partition->current.end_offset = batch->next_offset;
	} else if (partition->current.end_offset < batch->high_watermark) {
		ask_for_marks(timestamps, batch->partition, partition->current.end_offset);
	}
	return true;
}

bool
timestamps_get(struct timestamps *timestamps, const struct lb_batch *batch, int64_t offset, struct timestamp *stamp)
{
	struct window *window;

	if ((batch->partition >= timestamps->partition_count ||
	    offset >= timestamps->partitions[batch->partition].current.end_offset) &&
	    !advance_window(timestamps, batch, offset))
		return false;
	window = &timestamps->partitions[batch->partition].current;
	while (window->passed < window->count && window->marks[window->passed].offset <= offset)
		window->passed++;
	stamp->end_offset = window->passed < window->count ? window->marks[window->passed].offset : window->end_offset;
	stamp->known = moment_format_mark(stamp->text, window->passed > 0 ? window->marks[window->passed - 1].time_ms : -1);
	return true;
}

/* After an outage, other records may have the offsets whose times were fetched ahead. */
void
timestamps_end_turn(struct timestamps *timestamps, size_t unreadable)
{
	size_t troubles = unreadable;

	if (lb_subscription_waiting(timestamps->subscription, unreadable, NULL) != LB_OK)
		troubles++;
	if (troubles != timestamps->troubles)
		timestamps_reset(timestamps);
	timestamps->troubles = troubles;
	timestamps->waited_ns = 0;
}
