/* A seeded sequence of appends, trims and reads of every kind. Each record arrives once, or is counted as skipped. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "tests/gateway/topic_kit.h"
#include "tests/kit/admin.h"

enum { PARTITIONS = 5 };
enum form { LINES, NUL, LEN32, NONE, BINARY, JSONL, ARRAY, FORM_COUNT };

static uint32_t state;
static bool trims;
static struct wire_bytes unread[PARTITIONS];	/* the records that are due, as lines */
static int64_t next_offsets[PARTITIONS], log_ends[PARTITIONS];
static int64_t missed, skipped;			/* records, as counted by the test and by the gateway */
static char own_places[PARTITIONS][64];		/* the place after the last record of each partition, as a client makes it */

static uint32_t
choose_below(uint32_t limit)
{
	return unit_random(&state) % limit;
}

/* A record is a JSON number: 1, its partition, its serial number and zeros, then ".5". */
static void
append_randomly(void)
{
	static const uint32_t max_zeros[] = { 1, 1, 100, 100, 100, 9 * KIB, 100 * KIB, 700 * KIB };
	static int serial;
	int partition = (int)choose_below(PARTITIONS);
	struct wire_bytes body = { 0 };

	for (uint32_t count = 1 + choose_below(12); count > 0; count--) {
		const char *head = format_text("1%d%d", partition, serial++);
		size_t zeros = choose_below(60) == 0 ? MIB + KIB : choose_below(max_zeros[choose_below(8)]);

		wire_put(&body, head, strlen(head));
		wire_put(&body, make_record('0', zeros), zeros);
		wire_put(&body, ".5\n", 4);
		body.length--;
		log_ends[partition]++;
	}
	append_text(partition, (char *)body.data);
	wire_put(&unread[partition], body.data, body.length);
	wire_bytes_free(&body);
}

static void
drop_unread(int partition)
{
	struct wire_bytes *lines = &unread[partition];
	size_t bytes = (size_t)((uint8_t *)memchr(lines->data, '\n', lines->length) - lines->data) + 1;

	memmove(lines->data, lines->data + bytes, lines->length -= bytes);
	next_offsets[partition]++;
}

static void
trim_randomly(void)
{
	int partition = (int)choose_below(PARTITIONS);

	admin_run(&broker, format_text("logbroker trim t/%d --all --apply >/dev/null", partition));
	for (; next_offsets[partition] < log_ends[partition]; missed++)
		drop_unread(partition);
}

/* Returns the end of the text, which must be at `at`. */
static const char *
pass_text(const char *at, const char *text)
{
	if (strncmp(at, text, strlen(text)) != 0)
		ck_abort_msg("expected %s at %.80s", text, at);
	return at + strlen(text);
}

static uint64_t
get_number(const char *at, int size)
{
	uint64_t number = 0;

	for (int i = 0; i < size; i++)
		number = number << 8 | (uint8_t)at[i];
	return number;
}

/* `head` is NULL unless the framing is binary. The gateway checks the CRC when it gets the place back. */
static void
note_place(int partition, const char *head, size_t bytes)
{
	if (head != NULL)
		ck_assert(get_number(head, 4) == (uint64_t)partition &&
		    get_number(head + 4, 8) == (uint64_t)next_offsets[partition] && get_number(head + 16, 4) == bytes);
	snprintf(own_places[partition], sizeof(own_places[0]), "%d:%lld%.30s", partition, (long long)next_offsets[partition] + 1,
	    head != NULL ? format_text(":%zu:%08x", bytes, (unsigned)get_number(head + 12, 4)) : "");
}

static void
take_records(const struct wire_bytes *body, enum form form)
{
	const char *at = (char *)body->data, *end = at + body->length - (form == ARRAY);

	for (at += form == ARRAY; at < end; at += form != LEN32 && form != NONE && form != BINARY) {
		const char *record = form == JSONL ? strstr(at, "d\":\"") + 4 : at + (form == LEN32 ? 4 : form == BINARY ? 20 : 0);
		size_t bytes = strcspn(record, ".") + 2;
		int partition = record[1] - '0';

		ck_assert(record[0] == '1' && partition >= 0 && partition < PARTITIONS);
		if (form == JSONL)
			pass_text(at, format_text("{\"topic\":\"t\",\"partition\":%d,\"offset\":%lld,", partition,
			    (long long)next_offsets[partition]));
		ck_assert_msg(unread[partition].length > bytes && memcmp(unread[partition].data, record, bytes) == 0,
		    "offset %lld of partition %d is not %.20s", (long long)next_offsets[partition], partition, record);
		note_place(partition, form == BINARY ? at : NULL, bytes);
		drop_unread(partition);
		at = pass_text(record + bytes, form == JSONL ? "\"}" : "");
	}
}

static void
read_events(const char *parameters, enum form form)
{
	struct web stream = web_require_stream(format_text("GET /topics/t/records?live=sse&%s", parameters),
	    format_text("Last-Event-ID: %s\r\n", position));
	struct web_event event = { 0 };
	const char *count;

	do {
		ck_assert_int_eq(web_next_event(&stream, &event), 1);
		if (strcmp(event.name, "data") == 0)
			take_records(&event.data, form);
		else if ((count = strstr((char *)event.data.data, "\"skipped\":")) != NULL)
			skipped += strtol(strchr(count, ':') + 1, NULL, 10);
		if (event.id >= 0)
			memcpy(position, event.id_text, sizeof(position));
		if (choose_below(8) == 0)
			append_randomly();
	} while (strstr((char *)event.data.data, "upToDate") == NULL && choose_below(6) != 0);
	wire_bytes_free(&event.data);
	web_close(&stream);
}

enum way { PLAIN, LONG_POLL, EVENTS, UNTIL_NOW, UNTIL_THEN, WAY_COUNT };

static int64_t
count_unread(uint32_t subset)
{
	int64_t count = 0;

	for (int i = 0; i < PARTITIONS; i++)
		if (subset == 0 || subset & 1U << i)
			count += log_ends[i] - next_offsets[i];
	return count;
}

/* Records that are appended after the head of a range are not part of it. */
static void
read_answer(const char *parameters, enum form form, enum way way)
{
	static const char *const ways[WAY_COUNT] =
	    { "", "live=long-poll&timeout=0", "live=long-poll&timeout=0", "until=now", "until=1s" };
	int64_t before = 0;

	web_ask(&web, format_text("GET /topics/t/records?offset=%s&%s&%s", position[0] != '\0' ? position : "-1", parameters,
	    ways[way]), NULL, NULL);
	ck_assert_msg(web.status == 200 || (web.status == 204 && strstr(ways[way], "poll") != NULL), "%s%.300s",
	    web.head, web.body.data);
	keep_position(&web);
	skipped += MAX(web_number(&web, "Logbroker-Skipped"), 0);
	for (int i = 0; i < PARTITIONS; i++)
		before += log_ends[i];
	if (way >= UNTIL_NOW) {
		append_randomly();
		ck_assert_int_eq(web_receive_chunks(&web), 0);
	}
	if (web.status == 200)
		take_records(&web.body, form);
	if (way == UNTIL_NOW && strstr(parameters, "partitions=") == NULL) {
		for (int i = 0; i < PARTITIONS; i++)
			before -= next_offsets[i];
		ck_assert_int_eq(before, 0);
	}
}

/* When an answer reaches its limit or size, the gateway skips the other partitions, and need not mark it as up to date. */
static void
read_limited(const char *parameters, enum form form, enum way way, uint32_t subset)
{
	uint32_t limit = choose_below(choose_below(3) == 0 ? 40 : 4);
	int64_t due = count_unread(subset), count;
	char limited[2 * WEB_TEXT_BYTES];

	snprintf(limited, sizeof(limited), "%s&limit=%u", parameters, limit);
	read_answer(limited, form, way);
	count = due - count_unread(subset);
	ck_assert_int_le(count, limit);
	ck_assert(count > 0 || limit == 0 || due == 0);
	if (strstr(web.head, "Stream-Up-To-Date") != NULL)
		ck_assert_int_eq(count, due);
	else
		ck_assert(count == limit || count < due || web.body.length + 4 * (size_t)KIB > MIB);
}

/* Replaces the position with a plain one. The records alone do not show a skip, so with trims it comes from the gateway. */
static void
make_position_plain(void)
{
	uint32_t first = choose_below(PARTITIONS);
	size_t size = 0;

	if (trims || (position[0] != '\0' && choose_below(3) == 0)) {
		const char *line = expect_request(format_text("GET /topics/t/offsets?on_gap=earliest&offset=%s", position), 200);

		ck_assert_int_eq(sscanf(line, "%4000s", position), 1);
		skipped += MAX(web_number(&web, "Logbroker-Skipped"), 0);
		return;
	}
	for (uint32_t i = first; i < first + PARTITIONS; i++)
		if (own_places[i % PARTITIONS][0] != '\0')
			size += (size_t)snprintf(position + size, sizeof(position) - size, "%s%s", size > 0 ? "," : "",
			    own_places[i % PARTITIONS]);
}

/* Returns true if the answer is up to date. */
static bool
read_randomly(bool is_last)
{
	static const char *const framings[FORM_COUNT] =
	    { "framing=lines", "framing=nul", "framing=len32", "framing=none", "framing=binary", "framing=jsonl", "" };
	enum form form = choose_below(FORM_COUNT);
	uint32_t subset = is_last || choose_below(2) == 0 ? 0 : choose_below(1 << PARTITIONS);
	enum way way = is_last ? PLAIN : choose_below(WAY_COUNT);
	char parameters[WEB_TEXT_BYTES], before[WEB_HEAD_BYTES];
	int size = snprintf(parameters, sizeof(parameters), "%s%s%s", framings[form], trims ? "&on_gap=earliest" : "",
	    subset != 0 ? "&partitions=" : "");

	for (int i = 0; i < PARTITIONS; i++)
		if (subset & 1U << i)
			size += snprintf(parameters + size, sizeof(parameters) - (size_t)size, "%d%s", i,
			    subset >> i > 1 ? "," : "");
	memcpy(before, position, sizeof(before));
	if (choose_below(3) == 0) {
		make_position_plain();
		before[20] = '\0';	/* Only the sum of the offsets must still grow, because untouched places may be missing. */
	}
	if (way == EVENTS && (form == LINES || form >= JSONL))
		read_events(parameters, form);
	else if (way < UNTIL_NOW && choose_below(3) != 0)
		read_limited(parameters, form, way, subset);
	else
		read_answer(parameters, form, way);
	ck_assert_str_ge(position, before);
	return strstr(web.head, "Stream-Up-To-Date") != NULL;
}

/* With trims, the reader first takes a position: without one, removed records do not count as skipped. */
START_TEST(any_sequence_of_reads_returns_each_record_once)
{
	trims = _i >= 2;
	state = (uint32_t)broker_seed(tcase_name()) | 1;
	start_empty(&(struct broker_config){ .gateway = "", .topics = "t = 5\n", .in_memory = true,
	    .log = _i % 2 == 0 ? "content_type = application/json\nsegment_bytes = 2MiB\n" :
	    "content_type = application/json\nrecord_format = plain\n" });
	if (trims)
		read_topic(_i % 2 == 0 ? "" : "limit=0", 200);
	for (int step = 0; step < 150 * broker_scale(); step++) {
		if (choose_below(3) == 0)
			append_randomly();
		else if (trims && choose_below(6) == 0)
			trim_randomly();
		else
			read_randomly(false);
	}
	while (!read_randomly(true))
		continue;
	for (int i = 0; i < PARTITIONS; i++) {
		ck_assert_int_eq(next_offsets[i], log_ends[i]);
		wire_bytes_free(&unread[i]);
	}
	ck_assert_int_eq(skipped, missed);
	end_test();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_random_reads");
	TCase *reads = unit_add_case(suite, "reads", 120 * broker_scale());

	tcase_add_loop_test(reads, any_sequence_of_reads_returns_each_record_once, 0, 4);
	return broker_main(suite);
}
