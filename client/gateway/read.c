/*
 * See read.h. A reader fetches for itself until it reaches the end. Then it follows: it waits on the partition's uplink, where
 * one long FETCH serves all followers. A follower that cannot keep up fetches for itself again.
 */
#include "client/gateway/read.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "client/gateway/answer.h"
#include "client/gateway/catalog.h"
#include "client/gateway/render.h"
#include "client/gateway/site.h"

enum {
	ANSWER_BYTES = 1024 * 1024,
	SHORT_ANSWER_BYTES = BUFFER_SMALL_BYTES / 2,	/* while memory is short, or the queue is long */
	QUEUE_BYTES = 32 * ANSWER_BYTES,		/* asked of one worker, and not yet answered */
	RECORD_HEADER_BYTES = 8,
	FOLLOW_WAIT_MS = 10000,
	POLL_MS = 200,					/* for a partition that gets no connection of its own */
	CURSOR_EPOCH_S = 1728432000,
	CURSOR_INTERVAL_S = 20,
};

static void fetch_records(struct exchange *exchange);
static void follow_partition(struct exchange *exchange);

/* ---- answering ---- */

/* Clients echo the cursor. It must grow, so that a cache never sees the same URL twice. */
static int64_t
make_cursor(const struct query *query)
{
	int64_t interval = (clock_wall_ms() / 1000 - CURSOR_EPOCH_S) / CURSOR_INTERVAL_S;

	return MAX(interval, query->cursor + 1);
}

static const char *
find_content_type(const struct query *query)
{
	const char *own = site_find_topic(query->topic)->content_type;

	if (query->form == QUERY_JSON)
		return "application/json";
	if (query->form == query_form_of_type(own))
		return own;
	return query->form == FRAMING_LINES ? "text/plain" : query->form == FRAMING_JSONL ? "application/x-ndjson" :
	    "application/octet-stream";
}

static struct output *
begin_answer(struct exchange *exchange, int status, bool up_to_date)
{
	struct output *head = answer_begin(exchange->client, status);

	answer_put_offset(head, exchange->read.offset);
	if (status == 200)
		answer_put_type(head, find_content_type(&exchange->query));
	if (up_to_date)
		output_print(head, "Stream-Up-To-Date: true\r\n");
	if (exchange->query.live == QUERY_LONG_POLL)
		output_print(head, "Stream-Cursor: %" PRId64 "\r\n", make_cursor(&exchange->query));
	return head;
}

static void
end_long_poll(struct exchange *exchange)
{
	begin_answer(exchange, 204, true);
	answer_send(exchange->client, NULL);
	exchange_end(exchange);
}

static void
send_answer(struct exchange *exchange, const struct output *body, int64_t count, bool up_to_date)
{
	const char *known = http_header(exchange->client->http, "If-None-Match");
	char tag[64];
	bool unchanged;

	snprintf(tag, sizeof(tag), "\"%d:%" PRId64 ":%" PRId64 "\"", exchange->query.partition, exchange->read.offset - count,
	    exchange->read.offset);
	unchanged = known != NULL && strcmp(known, tag) == 0;
	output_print(begin_answer(exchange, unchanged ? 304 : 200, up_to_date), "ETag: %s\r\n", tag);
	answer_send(exchange->client, unchanged ? NULL : body);
	exchange_end(exchange);
}

/* Both events have the next offset as their id, so a client resumes correctly after either. */
static void
send_events(struct exchange *exchange, struct output *events, bool up_to_date)
{
	int64_t offset = exchange->read.offset;

	if (!exchange->read.streaming) {
		output_print(answer_begin(exchange->client, 200), "%s",
		    render_is_binary(exchange->query.form) ? "Stream-SSE-Data-Encoding: base64\r\n" : "");
		answer_begin_stream(exchange->client);
		exchange->read.streaming = true;
	}
	if (events->used > 0)
		output_print(events, "id: %020" PRId64 "\n\n", offset);
	output_print(events, "event: control\ndata: {\"streamNextOffset\":\"%020" PRId64 "\",\"streamCursor\":\"%" PRId64 "\"%s}\n"
	    "id: %020" PRId64 "\n\n", offset, make_cursor(&exchange->query), up_to_date ? ",\"upToDate\":true" : "", offset);
	if (!answer_send_chunk(exchange->client, events))
		exchange_dequeue(exchange);	/* paused until the client has drained */
	else if (!exchange->queued)
		(up_to_date ? follow_partition : fetch_records)(exchange);
}

static size_t
choose_answer_bytes(void)
{
	return buffer_fits(ANSWER_BYTES) ? ANSWER_BYTES : SHORT_ANSWER_BYTES;
}

/* `record` is the first to send, or has no data if there is none. */
static void
send_records(struct exchange *exchange, struct lb_walk *walk, struct lb_record *record, int64_t watermark)
{
	size_t limit = choose_answer_bytes();
	struct output *body = answer_begin_body();
	bool is_stream = exchange->query.live == QUERY_SSE;
	struct render render;

	if (record->data != NULL && !buffer_fits(MAX(limit, record->bytes))) {
		exchange->read.record_bytes = record->bytes;
		exchange_retry(exchange, BUFFER_USED_UP);
		return;
	}
	output_print(body, "%s", is_stream ? "event: data\n" : "");
	render = render_begin(&exchange->query, body);
	for (; record->data != NULL && (render.count == 0 || body->used + record->bytes <= limit); lb_walk_next(walk, record))
		render_record(&render, record);
	render_end(&render);
	exchange->read.offset += render.count;
	if (exchange->read.listed)
		exchange_note_reader(exchange, exchange->queued ? ROSTER_WAITING : ROSTER_ACTIVE);
	exchange->read.record_bytes = 0;
	site.board->records_read += render.count;
	if (is_stream)
		send_events(exchange, body, exchange->read.offset >= watermark);
	else
		send_answer(exchange, body, render.count, exchange->read.offset >= watermark);
}

/* The answer to a FETCH from `first`, which for a follower may be before its offset. */
static void
deliver_fetched(struct exchange *exchange, int64_t first, const struct lb_fetched *fetched)
{
	enum lb_walk_result result;
	struct lb_record record;
	struct lb_walk walk;

	lb_walk_begin(&walk, exchange->format, first, fetched->payload, fetched->payload_bytes);
	while ((result = lb_walk_next(&walk, &record)) == LB_WALK_RECORD && record.offset < exchange->read.offset)
		continue;
	/* Asking again would give the same part of the record. */
	if (result == LB_WALK_EXCEEDS && !exchange->queued && record.bytes + RECORD_HEADER_BYTES <= exchange->read.asked_bytes)
		result = LB_WALK_CORRUPT;
	if (result == LB_WALK_CORRUPT && record.offset == exchange->read.offset) {
		exchange_fail(exchange, 500, "the record at offset %" PRId64 " is damaged; run logbroker verify, or go on at the next offset",
		    record.offset);
	} else if (result == LB_WALK_CORRUPT || result == LB_WALK_EXCEEDS) {
		exchange->read.record_bytes = result == LB_WALK_EXCEEDS ? record.bytes : 0;
		exchange_dequeue(exchange);
		fetch_records(exchange);
	} else if (result == LB_WALK_RECORD || exchange->query.live == QUERY_ONCE) {
		send_records(exchange, &walk, &record, fetched->high_watermark);
	} else if (exchange->query.live == QUERY_SSE && !exchange->read.streaming) {
		send_events(exchange, answer_begin_body(), true);
	} else if (!exchange->queued) {
		follow_partition(exchange);
	}
}

/* ---- following ---- */

static void fetch_for_followers(int fd, short events, void *context);

/* After an error, each follower fetches for itself and meets the error there. */
static void
on_followed(void *context, const struct lb_fetched *fetched, const struct lb_error *error)
{
	struct uplink *link = context;

	(void)error;
	link->asking = false;
	if (fetched != NULL && uplink_enlarge(link, fetched->payload_bytes)) {
		uplink_wake(link, 0, fetch_for_followers);
		return;
	}
	for (struct exchange *exchange = TAILQ_FIRST(&link->waiting), *next; exchange != NULL; exchange = next) {
		next = TAILQ_NEXT(exchange, entry);
		exchange_renew(exchange);
		if (fetched != NULL)
			deliver_fetched(exchange, link->offset, fetched);
		else
			exchange_retry(exchange, "the broker does not answer");
	}
	uplink_wake(link, link->connection == NULL && fetched != NULL && fetched->payload_bytes == 0 ? POLL_MS : 0, fetch_for_followers);
}

static void
fetch_for_followers(int fd, short events, void *context)
{
	struct uplink *link = context, *way = link;
	struct lb_fetch fetch = { link->topic, link->number, INT64_MAX, 0, FOLLOW_WAIT_MS, 0 };
	struct exchange *exchange;

	(void)fd, (void)events;
	if (link->asking || TAILQ_EMPTY(&link->waiting))
		return;
	TAILQ_FOREACH(exchange, &link->waiting, entry)
		fetch.offset = MIN(fetch.offset, exchange->read.offset);
	fetch.max_bytes = uplink_size_fetch(link);
	link->offset = fetch.offset;
	link->asking = true;
	if (!uplink_may_follow(link)) {
		way = uplink_find(UPLINK_READ, "", TAILQ_FIRST(&link->waiting)->group);
		fetch.max_wait_ms = 0;
	}
	if (uplink_connect(way, NULL) == NULL || lb_connection_submit_fetch(way->connection, &fetch, on_followed, link, NULL) != LB_OK)
		on_followed(link, NULL, NULL);
}

static void
follow_partition(struct exchange *exchange)
{
	struct uplink *link = uplink_find(UPLINK_FOLLOW, exchange->query.topic, exchange->query.partition);

	/* The others have received newer records meanwhile. */
	if (link->asking && exchange->read.offset < link->offset) {
		fetch_records(exchange);
		return;
	}
	exchange_enqueue(exchange, link);
	exchange_note_reader(exchange, ROSTER_WAITING);
	exchange_wait(exchange, exchange->read.quiet_ns, end_long_poll);
	uplink_wake(link, 0, fetch_for_followers);
}

/* ---- fetching ---- */

static void
explain_range(struct exchange *exchange, const struct lb_metadata *metadata)
{
	const struct lb_partition_metadata *log = &metadata->topics->partitions[exchange->query.partition];
	int64_t offset = exchange->read.offset;

	if (log->high_watermark < 0) {
		exchange_take_error(exchange, &(struct lb_error){ .code = LB_STORAGE_FAILURE });
	} else if (offset >= log->log_start_offset) {
		exchange_fail(exchange, 416, "offset %" PRId64 " is beyond the end of the log, %" PRId64 "; it may belong to another log",
		    offset, log->high_watermark);
	} else if (exchange->query.offset == QUERY_LOG_START && !exchange->read.streaming) {
		exchange->read.offset = log->log_start_offset;
		fetch_records(exchange);
	} else {
		roster_note_overtaken(&exchange->client->ticket, exchange_number_partition(exchange), offset, false, clock_now_ns());
		exchange_fail(exchange, 410, "offset %" PRId64 " is gone; the log starts at %" PRId64, offset, log->log_start_offset);
	}
}

static void
on_fetched(void *context, const struct lb_fetched *fetched, const struct lb_error *error)
{
	struct exchange *exchange = context;

	exchange->link->unanswered_bytes -= exchange->read.asked_bytes;
	if (error == NULL)
		exchange->link->progress_ns = clock_now_ns();
	if (!exchange_resume(exchange))
		return;
	if (error == NULL) {
		exchange_note_reader(exchange, ROSTER_ACTIVE);
		deliver_fetched(exchange, exchange->read.offset, fetched);
	} else if (error->code == LB_OFFSET_OUT_OF_RANGE) {
		catalog_describe(exchange, true, explain_range);
	} else {
		exchange_take_error(exchange, error);
	}
}

/* A crowd of readers must not delay the others. So a long queue gets short answers, and large records have their own. */
static void
fetch_records(struct exchange *exchange)
{
	size_t record_bytes = exchange->read.record_bytes;
	bool is_large = record_bytes > BUFFER_SMALL_BYTES;
	struct uplink *link = is_large ? uplink_find(UPLINK_LARGE, "", exchange->group) :
	    uplink_choose(UPLINK_READ, exchange->group, exchange_number_partition(exchange), ANSWER_BYTES);
	size_t bytes = MAX(link->unanswered_bytes < QUEUE_BYTES ? choose_answer_bytes() : SHORT_ANSWER_BYTES,
	    record_bytes + RECORD_HEADER_BYTES);
	struct lb_fetch fetch = { exchange->query.topic, exchange->query.partition, exchange->read.offset, (int32_t)bytes, 0, 0 };
	struct lb_error error;

	if (is_large && !buffer_fits(link->unanswered_bytes + record_bytes)) {
		exchange_retry(exchange, BUFFER_USED_UP);
	} else if (exchange_called(exchange, uplink_connect(link, &error) == NULL ? error.code :
	    lb_connection_submit_fetch(link->connection, &fetch, on_fetched, exchange, &error), &error)) {
		exchange->link = link;
		exchange->read.asked_bytes = bytes;
		link->unanswered_bytes += bytes;
	}
}

static void
on_found(void *context, const struct lb_found *found, const struct lb_error *error)
{
	struct exchange *exchange = context;

	if (!exchange_resume(exchange))
		return;
	if (error != NULL) {
		exchange_take_error(exchange, error);
		return;
	}
	exchange->read.offset = found->lower;
	fetch_records(exchange);
}

static void
find_time(struct exchange *exchange)
{
	const struct query *query = &exchange->query;
	struct lb_error error;
	struct lb_connection *connection = uplink_connect(uplink_find(UPLINK_READ, "", exchange->group), &error);

	exchange_called(exchange, connection == NULL ? error.code :
	    lb_connection_submit_find(connection, query->topic, query->partition, query->since_ms, on_found, exchange, &error), &error);
}

static void
send_end(struct exchange *exchange, bool is_head)
{
	if (!is_head) {
		send_records(exchange, NULL, &(struct lb_record){ 0 }, exchange->read.offset);
		return;
	}
	begin_answer(exchange, 200, false);
	answer_send(exchange->client, NULL);
	exchange_end(exchange);
}

static void
take_topic(struct exchange *exchange, const struct lb_metadata *metadata)
{
	const struct query *query = &exchange->query;
	const struct lb_partition_metadata *log = &metadata->topics->partitions[query->partition];

	exchange->group = log->group;
	exchange->format = metadata->topics->record_format;
	if (exchange->read.offset >= 0) {
		fetch_records(exchange);
	} else if (log->high_watermark < 0) {
		exchange_take_error(exchange, &(struct lb_error){ .code = LB_STORAGE_FAILURE });
	} else if (query->offset == QUERY_LOG_START && query->since_ms >= 0) {
		find_time(exchange);
	} else {
		exchange->read.offset = query->offset == QUERY_NOW ? log->high_watermark : log->log_start_offset;
		if (query->offset == QUERY_NOW && query->live == QUERY_ONCE)
			send_end(exchange, strcmp(http_head(exchange->client->http)->method, "HEAD") == 0);
		else
			fetch_records(exchange);
	}
}

static void
attempt_reading(struct exchange *exchange)
{
	catalog_describe(exchange, exchange->read.offset < 0, take_topic);
}

void
read_begin(struct exchange *exchange)
{
	const struct query *query = &exchange->query;

	exchange->attempt = attempt_reading;
	exchange->read.offset = query->offset;
	exchange->read.quiet_ns = query->live == QUERY_SSE ? INT64_MAX : clock_now_ns() + SITE_MS(query->timeout_s * 1000);
	exchange->client->follows = query->live != QUERY_ONCE;
	site.board->followers += exchange->client->follows;
	attempt_reading(exchange);
}

void
read_keep_alive(struct exchange *exchange)
{
	if (exchange->read.streaming)
		answer_send_comment(exchange->client, "");
}

void
read_stop(struct exchange *exchange)
{
	if (exchange->query.live == QUERY_LONG_POLL && exchange->queued) {
		end_long_poll(exchange);
	} else if (exchange->query.live == QUERY_SSE) {
		/* A stream that has not begun gets no answer, because browsers do not retry after a 503. */
		if (exchange->read.streaming) {
			answer_send_comment(exchange->client, "the gateway is stopping");
			answer_send_chunk(exchange->client, answer_begin_body());
		}
		client_finish(exchange->client);
		exchange_end(exchange);
	}
}
