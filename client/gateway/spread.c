/*
 * See spread.h. A client repeats a failed request whole, perhaps for an hour. While one partition is bad, these rules keep the
 * retries from storing the other shares again:
 *
 *   - No part begins while a needed partition is not open.
 *   - A part that fails, or waits for a second, marks its partition. One marked partition goes first, alone.
 *   - If that first part was slow and the client has hung up, the other shares are dropped.
 */
#include "client/gateway/spread.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/gateway/answer.h"
#include "client/gateway/append.h"
#include "client/gateway/catalog.h"
#include "client/gateway/keys.h"
#include "client/gateway/site.h"
#include "common/array.h"

enum {
	PARTS_MAX = 128,	/* A request runs this many parts at once. */
	PARTS_CROWDED = 8,	/* This lower limit applies while all parts together fill PARTS_PERCENT of the budget. */
	PARTS_PERCENT = 10,
	PART_BYTES = sizeof(struct exchange) + 512,	/* A part also has a timer and a call to the broker. */
	LATE_MS = 1000,
	MARK_MS = 60000,	/* A success clears only marks older than this, because a full disk still accepts small records. */
	TAG_ROUNDS = 64,
};

/* Each partition has a mark, at its number in the roster. A reload keeps the marks. */
static struct mark {
	int64_t time_ns;	/* The time of the last failure, or of the request's start for a late part; 0: no mark. */
	size_t bytes;		/* The size of the smallest marked share. */
} *marks;
static size_t mark_count;

static int32_t tag_round;	/* see choose_link_tag */
static int64_t running_parts;	/* of all requests */

static void send_shares(struct exchange *exchange);

static struct mark *
find_mark(int32_t number)
{
	size_t old_count = mark_count;

	if (array_reserve(&marks, &mark_count, (size_t)number + 1, sizeof(*marks)) != 0)
		site_check(NULL);
	while (old_count < mark_count)
		marks[old_count++] = (struct mark){ 0 };
	return &marks[number];
}

void
spread_free_marks(void)
{
	free(marks);
}

static void
mark_partition(const struct exchange *part, int64_t time_ns)
{
	struct mark *mark = find_mark(exchange_number_partition(part));
	size_t bytes = part->append.body.buffer.size;

	*mark = (struct mark){ MAX(mark->time_ns, time_ns), mark->time_ns != 0 ? MIN(mark->bytes, bytes) : bytes };
}

static void
clear_old_mark(const struct exchange *part)
{
	struct mark *mark = find_mark(exchange_number_partition(part));

	if (mark->time_ns != 0 && clock_now_ns() > mark->time_ns + SITE_MS(MARK_MS))
		mark->time_ns = 0;
}

/* The client may give up and retry long before these parts fail. */
static void
mark_late_parts(struct exchange *exchange)
{
	struct exchange *part;

	LIST_FOREACH(part, &exchange->spread.parts, sibling)
		mark_partition(part, exchange->spread.began_ns);
	if (exchange->spread.next > 0)
		tag_round = (tag_round + 1) % TAG_ROUNDS;
}

/*
 * The parts of a topic share one link to each worker, under a number that no partition has. The number changes after a part was
 * late, so that further requests do not wait on the same link.
 */
static int32_t
choose_link_tag(const struct exchange *exchange)
{
	return -1 - (exchange_number_topic(exchange) * TAG_ROUNDS + tag_round);
}

static struct keys_share *
get_share(const struct exchange *exchange, int32_t partition)
{
	return (struct keys_share *)(void *)exchange->spread.shares.bytes + partition;
}

static int32_t
count_shares(const struct exchange *exchange)
{
	return (int32_t)(exchange->spread.shares.size / sizeof(struct keys_share));
}

/* The request continues from the event loop, because a part may end inside begin_part. */
static void
end_part(struct exchange *part)
{
	struct exchange *exchange = part->parent;

	if (part->append.stored == part->append.body.record_count) {
		clear_old_mark(part);
		exchange_renew(exchange);
	} else {
		mark_partition(part, exchange->spread.status != 0 ? clock_now_ns() : exchange->spread.began_ns);
	}
	exchange->append.stored += part->append.stored;
	exchange->spread.part_count--;
	running_parts--;
	LIST_REMOVE(part, sibling);
	buffer_count(-PART_BYTES);
	part->append.body.buffer = (struct buffer){ 0 };
	exchange_continue(exchange, send_shares);
}

static void
end_all_parts(struct exchange *exchange)
{
	while (!LIST_EMPTY(&exchange->spread.parts))
		exchange_end(LIST_FIRST(&exchange->spread.parts));
}

/* With a `link_tag` of 0, the part uses its partition's own link. */
static void
begin_part(struct exchange *exchange, int32_t partition, int32_t link_tag)
{
	struct keys_share *share = get_share(exchange, partition);
	struct exchange *part = exchange_new_part(exchange);

	part->query.partition = partition;
	part->append.body = keys_view_share(&exchange->append.body, share);
	part->append.link_tag = link_tag;
	part->attempt = append_attempt;
	part->on_end = end_part;
	share->record_count = 0;
	exchange->spread.part_count++;
	running_parts++;
	LIST_INSERT_HEAD(&exchange->spread.parts, part, sibling);
	buffer_count(PART_BYTES);
	append_attempt(part);
}

/*
 * A part can be a hundred times as large as its records, and the library keeps the memory of its call until the link closes.
 * So parts must not fill the budget. Each request still gets a few, because the others may all wait for a stalled worker.
 */
static bool
may_begin_part(const struct exchange *exchange)
{
	bool is_crowded = running_parts * PART_BYTES >= site.rules->buffer_bytes * PARTS_PERCENT / 100;
	int count = exchange->spread.part_count, limit = is_crowded ? PARTS_CROWDED : PARTS_MAX;

	return exchange->spread.status == 0 && (count == 0 || (count < limit && buffer_fits(PART_BYTES)));
}

/* A frozen partition may recover after the client has given up. The request must not store its other shares then. */
static bool
is_abandoned(const struct exchange *exchange)
{
	return exchange->client->hung_up && exchange->spread.next == 0 && exchange->spread.status == 0 &&
	    exchange->append.stored < exchange->append.body.record_count &&
	    clock_now_ns() > exchange->spread.began_ns + SITE_MS(LATE_MS);
}

static void
answer_request(struct exchange *exchange)
{
	struct output *head;

	if (exchange->spread.status != 0) {
		exchange_fail(exchange, exchange->spread.status, "%s", exchange->spread.why);
		return;
	}
	head = answer_begin(exchange->client, 204);
	if (exchange->append.stored == 0)
		output_print(head, ANSWER_NOT_STORED);
	answer_send(exchange->client, NULL);
	exchange_end(exchange);
}

static void
send_shares(struct exchange *exchange)
{
	if (is_abandoned(exchange)) {
		exchange_fail(exchange, 502, "the client closed the connection while a partition was slow");
		return;
	}
	exchange_wait(exchange, clock_now_ns() + SITE_MS(LATE_MS), mark_late_parts);
	for (; exchange->spread.next < count_shares(exchange) && may_begin_part(exchange); exchange->spread.next++)
		if (get_share(exchange, exchange->spread.next)->record_count > 0)
			begin_part(exchange, exchange->spread.next, choose_link_tag(exchange));
	if (exchange->spread.part_count == 0)
		answer_request(exchange);
}

/* Returns false if it has answered or will try again. */
static bool
sort_body(struct exchange *exchange, const struct lb_topic_metadata *topic)
{
	const struct query *query = &exchange->query;
	bool is_json = query->form == QUERY_JSON || query_form_of_type(site_find_topic(query->topic)->content_type) == QUERY_JSON;
	const struct keys_rules rules = { .delimiter = &query->key, .needs_json = query->has_delimiter && is_json,
		.max_record_bytes = append_find_limit(exchange, topic), .partition_count = topic->partition_count };
	size_t bytes = (size_t)topic->partition_count * sizeof(struct keys_share);
	char problem[QUERY_PROBLEM_BYTES];
	int status = 503;

	if (rules.max_record_bytes == 0)
		return false;
	if (buffer_reserve(&exchange->spread.shares, bytes))
		status = keys_sort(&exchange->append.body, &rules, get_share(exchange, 0), problem);
	exchange_note_progress(exchange);	/* A slow processor can need seconds for a large body. */
	if (status == 0)
		exchange->spread.shares.size = bytes;
	else if (status == 503)
		exchange_retry(exchange, BUFFER_USED_UP);
	else
		exchange_fail(exchange, status, "%s; nothing was stored%s", problem, body_advise(&exchange->append.body, status));
	return status == 0;
}

/* Returns false if it has answered or will try again. */
static bool
check_partitions(struct exchange *exchange, const struct lb_topic_metadata *topic)
{
	static char why[80];	/* This is static because exchange_retry keeps the pointer. */

	for (int32_t i = 0; i < count_shares(exchange); i++) {
		if (get_share(exchange, i)->record_count > 0 && lb_metadata_status(topic, i) != LB_PARTITION_OPEN) {
			snprintf(why, sizeof(why), "the broker cannot use partition %d; see its log", i);
			exchange_retry(exchange, why);
			return false;
		}
	}
	return true;
}

/*
 * Returns the needed partition with the newest mark, or -1. A share that is smaller than all that have failed there may fit into
 * a full disk, so it ranks last. Of equal marks the lowest partition wins, because the others were sent after it.
 */
static int32_t
choose_first_share(const struct exchange *exchange)
{
	int32_t first_number = exchange_number_topic(exchange), best = -1;
	int64_t best_rank = 0;

	for (int32_t i = 0; i < count_shares(exchange); i++) {
		const struct keys_share *share = get_share(exchange, i);
		const struct mark *mark = find_mark(first_number + i);
		int64_t rank = share->bytes >= mark->bytes ? mark->time_ns : MIN(mark->time_ns, 1);

		if (share->record_count > 0 && rank > best_rank) {
			best_rank = rank;
			best = i;
		}
	}
	return best;
}

static void
take_topic(struct exchange *exchange, const struct lb_metadata *metadata)
{
	int32_t first;

	if ((count_shares(exchange) == 0 && !sort_body(exchange, metadata->topics)) ||
	    !check_partitions(exchange, metadata->topics))
		return;
	exchange->spread.began_ns = clock_now_ns();
	exchange->on_end = end_all_parts;
	first = choose_first_share(exchange);
	if (first < 0) {
		send_shares(exchange);
		return;
	}
	exchange_wait(exchange, clock_now_ns() + SITE_MS(LATE_MS), mark_late_parts);
	begin_part(exchange, first, 0);
}

void
spread_attempt(struct exchange *exchange)
{
	catalog_describe(exchange, false, take_topic);
}
