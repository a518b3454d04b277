/* See trimming.h. */
#include "supervisor/control/trimming.h"

#include <event2/buffer.h>
#include <event2/event.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "common/log.h"
#include "common/number.h"
#include "common/roster.h"
#include "supervisor/control/answer.h"
#include "supervisor/status/status.h"

enum { TEXT_BYTES = 512 };

struct part {
	struct child *child;
	pid_t pid;		/* of the worker that has yet to answer; 0: no answer is pending */
	struct message_trimmed answer;
	struct evbuffer *readers;	/* the answer's text about readers that would lose records; NULL: none */
};

struct trimming {
	const struct status *status;
	struct event *timer;
	struct http_request *request;	/* NULL: idle */
	char name[TEXT_BYTES];		/* TOPIC[/PARTITION] */
	const struct topic *topic;
	struct message_trim order;
	int32_t first, count, owed;	/* partitions */
	struct part *parts;
};

/* ---- The answer ---- */

static void
explain_failure(const struct message_trimmed *answer, char *why)
{
	static const char *const texts[MESSAGE_TRIM_OUTCOMES][2] = {
		[MESSAGE_TRIM_INTERRUPTED] = {
		    "its worker is down, stopping or being replaced, so --apply may have done only a part",
		    "repeat the command when logbroker status shows the worker serving" },
		[MESSAGE_TRIM_CLOSED] = { "the partition is closed", "the broker's log says why" },
		[MESSAGE_TRIM_FAILED] = { "the partition is read-only after a disk error",
		    "check the disk, and repeat the command when the partition is open again" },
		[MESSAGE_TRIM_ERROR] = { "cannot find the segments", "check memory and the limit on open files" },
		[MESSAGE_TRIM_NOT_SEALED] = { "the active segment stays, because it cannot be sealed",
		    "free some space or inodes, for example by trimming another topic, then repeat the command" },
		[MESSAGE_TRIM_NOT_REMOVED] = {
		    "cannot flush the new log start or remove the files, so a restart may bring records back",
		    "check the disk and the broker's log, then repeat the command" },
		[MESSAGE_TRIM_NOT_WIPED] = {
		    "the records are removed, but copies may stay in a journal that is damaged, undeletable or still needed",
		    "delete worker-*.journal.damaged in data_dir, or do what the broker's log says; then repeat the command" },
		[MESSAGE_TRIM_NOT_SWEPT] = {
		    "the records are removed, but copies may stay in a journal until each of its partitions has written its index",
		    "free more space or inodes, then repeat the command" },
	};

	if (answer->outcome == MESSAGE_TRIM_BEYOND_END)
		snprintf(why, TEXT_BYTES,
		    "the offset is beyond the end, %" PRId64 "; use --all for all records, or @SECONDS for a time", answer->end);
	else
		snprintf(why, TEXT_BYTES, "%s%s%s; %s", texts[answer->outcome][0], answer->error != 0 ? ": " : "",
		    answer->error != 0 ? strerror(answer->error) : "", texts[answer->outcome][1]);
}

/* Returns false if memory is out. */
static bool
add_reader(const struct trimming *t, struct part *part, const struct roster_entry *reader, bool json)
{
	const struct message_trimmed *a = &part->answer;
	int64_t lost = a->new_start - MAX(reader->position, a->old_start);
	const char *separator = part->readers != NULL ? "," : "";
	char peer[ACCESS_TEXT_BYTES], pid[PAGE_NUMBER_BYTES];

	if (lost <= 0)
		return true;
	if (part->readers == NULL && (part->readers = evbuffer_new()) == NULL)
		return false;
	roster_describe(&reader->peer, peer);
	if (reader->peer.pid != 0)
		snprintf(pid, sizeof(pid), json ? "%d" : " (pid %d)", (int)reader->peer.pid);
	else
		snprintf(pid, sizeof(pid), "%s", json ? "null" : "");
	if (json)
		return evbuffer_add_printf(part->readers,
		    "%s{\"client\":\"%s\",\"pid\":%s,\"position\":%" PRId64 ",\"loses\":%" PRId64 "}",
		    separator, peer, pid, reader->position, lost) > 0;
	return evbuffer_add_printf(part->readers,
	    "%s/%d: reader %s%s at offset %" PRId64 " would lose up to %" PRId64 " record%s\n",
	    t->topic->name, (int)a->partition, peer, pid, reader->position, lost, lost == 1 ? "" : "s") > 0;
}

/*
 * Finds the affected readers of all partitions in one pass. Only a preview lists them: after a trim, the overtaken readers may
 * have disconnected.
 */
static void
find_readers(struct page *page, const struct trimming *t, bool json)
{
	int64_t now_ns = clock_now_ns();
	struct roster_entry entry;

	for (uint32_t cursor = 0; roster_next(&cursor, now_ns, &entry);) {
		int32_t i = entry.partition - t->topic->first_number - t->first;

		if (entry.role == ROSTER_READER && i >= 0 && i < t->count && t->parts[i].answer.outcome == MESSAGE_TRIM_DONE)
			page->failed |= !add_reader(t, &t->parts[i], &entry, json);
	}
}

static void
put_readers(struct page *page, const struct trimming *t, const struct message_trimmed *a)
{
	struct evbuffer *readers = t->parts[a->partition - t->first].readers;

	if (readers == NULL)
		return;
	page->failed |= page_end(page) != 0 || evbuffer_add_buffer(page->to, readers) != 0;
	evbuffer_free(readers);
}

/* Returns the first record that stays only because the clock has stepped, or -1. */
static int64_t
find_unaged(const struct message_trimmed *a)
{
	int64_t first = MAX(a->limit, a->old_start);

	return a->outcome == MESSAGE_TRIM_DONE && first < a->dated_limit ? first : -1;
}

static void
put_unaged(struct page *page, const struct trimming *t, const struct message_trimmed *a)
{
	if (find_unaged(a) != -1)
		page_print(page, "%s/%d: offsets %" PRId64 " to %" PRId64 " have earlier dates but stay, because sleep, a clock "
		    "step or a stop of over a week ages no record; to include them, run: logbroker trim %s/%d --before %" PRId64
		    "\n", t->topic->name, (int)a->partition, find_unaged(a), a->dated_limit - 1, t->topic->name, (int)a->partition,
		    a->dated_limit);
}

static void
put_part_text(struct page *page, const struct trimming *t, const struct message_trimmed *a, const char *why)
{
	page_print(page, "%s/%d: ", t->topic->name, (int)a->partition);
	if (a->new_start > a->old_start)
		page_print(page, "%s offsets %" PRId64 " to %" PRId64 " (%" PRId64 " segment%s, %" PRId64 " bytes); ",
		    t->order.apply ? "removed" : "would remove", a->old_start, a->new_start - 1, a->segments,
		    a->segments == 1 ? "" : "s", a->bytes);
	else if (why == NULL)
		page_put_text(page, "nothing to remove; ");
	if (why != NULL)
		page_print(page, "%s\n", why);
	else if (a->new_start < a->limit)
		page_print(page, "offsets %" PRId64 " to %" PRId64 " stay, because their segment also has later records%s\n",
		    a->new_start, a->limit - 1,
		    a->new_start == a->old_start ? " (use --all, or set segment_age for finer trims)" : "");
	else
		page_print(page, "the log %s at offset %" PRId64 "\n", t->order.apply ? "starts" : "would start", a->new_start);
	put_unaged(page, t, a);
	put_readers(page, t, a);
}

static void
put_part_json(struct page *page, const struct trimming *t, const struct message_trimmed *a, const char *why)
{
	page_print(page, "%s{\"topic\":\"%s\",\"partition\":%d,\"done\":%s", a->partition == t->first ? "" : ",", t->topic->name,
	    (int)a->partition, why == NULL ? "true" : "false");
	if (why == NULL || a->new_start > a->old_start)
		page_print(page, ",\"limit\":%" PRId64 ",\"old_start\":%" PRId64 ",\"new_start\":%" PRId64 ",\"segments\":%" PRId64
		    ",\"bytes\":%" PRId64, a->limit, a->old_start, a->new_start, a->segments, a->bytes);
	if (find_unaged(a) != -1)
		page_print(page, ",\"dated_limit\":%" PRId64, a->dated_limit);
	if (why != NULL) {
		page_put_text(page, ",\"why\":");
		page_put_json(page, why);
	} else if (!t->order.apply) {
		page_put_text(page, ",\"readers\":[");
		put_readers(page, t, a);
		page_put_text(page, "]");
	}
	page_put_text(page, "}");
}

/* Returns the HTTP status, and logs an applied trim. */
static int
sum_up(const struct trimming *t)
{
	uint64_t segments = 0, bytes = 0;
	int32_t failed = 0;
	bool progress = false;

	for (const struct part *part = t->parts; part < t->parts + t->count; part++) {
		const struct message_trimmed *a = &part->answer;

		segments += (uint64_t)a->segments;
		bytes += (uint64_t)a->bytes;
		failed += a->outcome != MESSAGE_TRIM_DONE;
		progress |= a->outcome == MESSAGE_TRIM_DONE || a->outcome == MESSAGE_TRIM_NOT_WIPED ||
		    a->outcome == MESSAGE_TRIM_NOT_SWEPT || (a->outcome == MESSAGE_TRIM_NOT_SEALED && a->segments > 0);
	}
	if (t->order.apply)
		log_info("trim of %s: removed %" PRIu64 " segment%s with %" PRIu64 " bytes; %d of %d partition%s done", t->name,
		    segments, segments == 1 ? "" : "s", bytes, (int)(t->count - failed), (int)t->count, t->count == 1 ? "" : "s");
	if (t->parts[0].answer.outcome == MESSAGE_TRIM_BEYOND_END)
		return ANSWER_RANGE;
	return failed == 0 ? ANSWER_DONE : progress ? ANSWER_PARTLY : ANSWER_FAILED;
}

static void
answer_request(struct trimming *t)
{
	struct page page = { .to = evbuffer_new() };
	bool json = http_wants_json(t->request), unlisted = !t->order.apply && roster_is_incomplete(clock_now_ns());
	int status = sum_up(t);
	char why[TEXT_BYTES];

	if (!t->order.apply)
		find_readers(&page, t, json);
	if (json)
		page_print(&page, "{\"done\":%s,\"apply\":%s,\"partitions\":[", status == ANSWER_DONE ? "true" : "false",
		    t->order.apply ? "true" : "false");
	for (const struct part *part = t->parts; part < t->parts + t->count; part++) {
		bool failed = part->answer.outcome != MESSAGE_TRIM_DONE;

		if (failed)
			explain_failure(&part->answer, why);
		(json ? put_part_json : put_part_text)(&page, t, &part->answer, failed ? why : NULL);
	}
	if (json)
		page_print(&page, "]%s}\n", unlisted ? ",\"readers_incomplete\":true" : "");
	else if (!t->order.apply)
		page_print(&page, "%sreaders that are not connected, or have read ahead of their checkpoint, may lose records "
		    "too; see topics --checkpoint\nnothing was changed; --apply removes the records for good\n",
		    unlisted ? "the broker has too many clients to list them all\n" : "");
	else if (status == ANSWER_PARTLY)
		page_put_text(&page, "the trim is only partly done; repeating it is safe\n");
	answer_page(t->request, status, &page);
	t->request = NULL;
	free(t->parts);
	evtimer_del(t->timer);
}

/* ---- The workers ---- */

static void
take_answer(void *context, struct child *child, const struct message_trimmed *answer)
{
	struct trimming *t = context;
	struct part *part;

	if (t->request == NULL || answer->partition < t->first || answer->partition - t->first >= t->count)
		return;
	part = &t->parts[answer->partition - t->first];
	if (part->child != child || part->pid == 0)
		return;
	part->answer = *answer;
	part->pid = 0;
	if (--t->owed == 0)
		event_active(t->timer, EV_TIMEOUT, 0);
}

static void
check_workers(evutil_socket_t fd, short what, void *context)
{
	struct trimming *t = context;

	(void)fd;
	(void)what;
	for (struct part *part = t->parts; part < t->parts + t->count; part++) {
		if (part->pid != 0 && (!child_serving(part->child) || child_pid(part->child) != part->pid)) {
			part->pid = 0;
			t->owed--;
		}
	}
	if (t->owed == 0)
		answer_request(t);
}

static void
ask_workers(struct trimming *t)
{
	const struct topics *topics = t->status->topics;

	for (int32_t i = 0; i < t->count; i++) {
		struct part *part = &t->parts[i];

		part->answer = (struct message_trimmed){ .partition = t->first + i, .outcome = MESSAGE_TRIM_INTERRUPTED };
		part->child = crew_child(t->status->crew, topics_group(topics, t->topic, t->first + i));
		t->order.slot = topics_slot(topics, t->topic, t->first + i);
		if (child_request_trim(part->child, &t->order, take_answer, t) == 0)
			part->pid = child_pid(part->child);
		t->owed += part->pid != 0;
	}
}

/* ---- The request ---- */

/* Returns false unless the query has exactly one limit, and that is valid. */
static bool
read_order(const struct http_request *request, struct message_trim *order)
{
	static const char *const names[] = { [MESSAGE_TRIM_OFFSET] = "offset", [MESSAGE_TRIM_TIME] = "time_ms",
		[MESSAGE_TRIM_ALL] = "all" };
	char value[TEXT_BYTES];
	int given = 0;

	*order = (struct message_trim){ .apply = http_number(request, "apply") == 1 };
	for (int32_t kind = 0; kind <= MESSAGE_TRIM_ALL; kind++) {
		if (!http_text(request, names[kind], value, sizeof(value)))
			continue;
		order->kind = kind;
		order->before = number_parse(value, INT64_MAX - 1);
		given++;
	}
	return given == 1 && (order->kind == MESSAGE_TRIM_ALL ? order->before == 1 : order->before >= 0);
}

/* Returns false if t->name names no partition. */
static bool
find_partitions(struct trimming *t)
{
	size_t length = strcspn(t->name, "/");
	bool whole = t->name[length] == '\0';
	int64_t first = whole ? 0 : number_parse(t->name + length + 1, INT32_MAX);

	t->topic = topics_find(t->status->topics, (struct codec_name){ t->name, length });
	if (t->topic == NULL || first < 0 || first >= t->topic->partition_count)
		return false;
	t->first = (int32_t)first;
	t->count = whole ? t->topic->partition_count : 1;
	return true;
}

static void
refuse_name(const struct trimming *t, struct http_request *request)
{
	int length = (int)strspn(t->name, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-/");
	char text[2 * TEXT_BYTES];

	snprintf(text, sizeof(text), "unknown topic or partition '%.*s'; logbroker topics lists them", length, t->name);
	answer_refusal(request, ANSWER_NOT_FOUND, text);
}

void
trimming_begin(struct trimming *t, struct http_request *request)
{
	static const struct timeval interval = { 0, 50 * 1000 };

	if (t->request != NULL) {
		answer_refusal(request, ANSWER_BUSY, "busy: another trim is running; repeat the command later");
	} else if (!http_text(request, "topic", t->name, sizeof(t->name)) || !read_order(request, &t->order)) {
		answer_refusal(request, ANSWER_WRONG,
		    "the query needs topic=TOPIC[/PARTITION] and one of offset=N, time_ms=N and all=1");
	} else if (!find_partitions(t)) {
		refuse_name(t, request);
	} else if (t->order.kind == MESSAGE_TRIM_OFFSET && t->count > 1) {
		answer_refusal(request, ANSWER_WRONG,
		    "each partition has its own offsets; name one as TOPIC/PARTITION, or give a time");
	} else if (t->order.kind == MESSAGE_TRIM_TIME && t->order.before > clock_wall_ms()) {
		answer_refusal(request, ANSWER_WRONG,
		    "the time is in the future; 14:05 means today, and --all removes all records");
	} else if (evtimer_add(t->timer, &interval) != 0 || (t->parts = calloc((size_t)t->count, sizeof(*t->parts))) == NULL) {
		evtimer_del(t->timer);
		answer_refusal(request, ANSWER_UNAVAILABLE, "no memory");
	} else {
		t->request = request;
		ask_workers(t);
	}
}

struct trimming *
trimming_new(struct event_base *base, const struct status *status)
{
	struct trimming *t = calloc(1, sizeof(*t));

	if (t == NULL)
		return NULL;
	t->status = status;
	t->timer = event_new(base, -1, EV_PERSIST, check_workers, t);
	if (t->timer != NULL)
		return t;
	free(t);
	return NULL;
}

void
trimming_free(struct trimming *t)
{
	if (t == NULL)
		return;
	if (t->request != NULL)
		answer_request(t);
	event_free(t->timer);
	free(t);
}
