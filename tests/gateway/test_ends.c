/* The end that a link remembers, in orders of events that a client cannot force. The loop never runs, so no broker is needed. */
#include <event2/event.h>

#include "client/gateway/follow.h"
#include "client/gateway/site.h"
#include "tests/kit/unit.h"

#define COUNT(rows) ((int)(sizeof(rows) / sizeof((rows)[0])))

static struct place place = { .offset = 5, .bytes = 4, .crc = 1 };
static struct cursor cursor;
static struct exchange exchange = {
	.query = { .topic = "t", .timeout_s = 10 },
	.read = { .kind = READ_LONG_POLL, .cursors = &cursor, .count = 1 },
};

static void
open_site(void)
{
	static struct gateway_rules rules = { .max_connections = 100 };
	static struct client client;

	site.rules = &rules;
	site.base = site_check(event_base_new());
	exchange.client = &client;
}

static void
close_site(void)
{
	uplink_free_all();
	event_base_free(site.base);
}

/* One poll reaches the end in the state `check`. Then the next poll begins at the same place. */
static void
poll_twice(enum cursor_check check)
{
	cursor = (struct cursor){ .exchange = &exchange, .place = &place, .check = check, .watermark = place.offset };
	follow_note_end(&cursor);
	cursor.check = CURSOR_UNCHECKED;
	cursor.watermark = -1;
	follow_recall_ends(&exchange);
}

START_TEST(an_unchecked_place_is_not_remembered)
{
	poll_twice(CURSOR_UNCHECKED);
	ck_assert(cursor_needs_check(&cursor));
}
END_TEST

/* What the link learns while the poll waits for another partition. */
static const struct {
	struct place end;
	bool knows_end, follows;
} later_ends[] = {
	{ { .offset = 5, .bytes = 4, .crc = 1 }, .knows_end = true, .follows = true },
	{ { .offset = 5, .bytes = 4, .crc = 1 }, .knows_end = false },
	{ { .offset = 4, .bytes = 4, .crc = 1 }, .knows_end = true },
	{ { .offset = 5, .bytes = 3, .crc = 1 }, .knows_end = true },
	{ { .offset = 5, .bytes = 4, .crc = 2 }, .knows_end = true },
};

START_TEST(a_place_is_checked_again_if_the_end_has_changed)
{
	struct uplink *link = uplink_find(UPLINK_FOLLOW, "t", 0);

	poll_twice(CURSOR_TRUSTED);
	ck_assert(!cursor_needs_check(&cursor));
	link->end = later_ends[_i].end;
	link->knows_end = later_ends[_i].knows_end;
	follow_partition(&cursor, clock_now_ns());
	ck_assert_int_eq(cursor_is_following(&cursor), later_ends[_i].follows);
	ck_assert_int_eq(cursor_needs_check(&cursor), !later_ends[_i].follows);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_ends");
	TCase *ends = unit_add_case(suite, "ends", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(ends, open_site, close_site);
	tcase_add_test(ends, an_unchecked_place_is_not_remembered);
	tcase_add_loop_test(ends, a_place_is_checked_again_if_the_end_has_changed, 0, COUNT(later_ends));
	return unit_run(suite);
}
