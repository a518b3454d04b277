/* POST with ?expect, against a real broker. test_requests.c has its refusals, and test_failures.c a broker that fails. */
#include <stdio.h>
#include <string.h>

#include "tests/kit/rest.h"
#include "tests/kit/web.h"

static const struct broker_config config = { .gateway = "allow_origin = http://page\n", .broker = "max_frame_bytes = 1KiB\n",
	.in_memory = true };

START_TEST(a_mismatch_names_the_end_and_that_end_is_accepted)
{
	int fd = session_open(&config);
	struct web web = web_open();
	char line[WEB_TEXT_BYTES];

	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0?expect=0", NULL, "a\nb\n"), 204);
	/* The gateway has cached a description of the topic with end offset 0, and must not use it. */
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "c", 1, NULL), WIRE_OK);
	ck_assert_int_eq(web_ask(&web, "POST /topics/t/0?expect=2", "Origin: http://page\r\n", "late"), 409);
	ck_assert_int_eq(web_number(&web, "Stream-Next-Offset"), 3);
	ck_assert_ptr_nonnull(strstr(web.head, "Access-Control-Expose-Headers: Stream-Next-Offset,"));
	ck_assert_ptr_nonnull(strstr((char *)web.body.data,
	    "offset 2; its visible end is now 3; nothing was stored now. Read the record at that offset"));
	snprintf(line, sizeof(line), "POST /topics/t/0?ack=forced&expect=%.20s",
	    strstr(web.head, "Next-Offset: ") + strlen("Next-Offset: "));
	ck_assert_int_eq(web_ask(&web, line, NULL, "d"), 204);
	ck_assert_int_eq(web_number(&web, "Logbroker-First-Offset"), 3);
	ck_assert_int_eq(web_ask(&web, "GET /topics/t/0?expect=4", NULL, NULL), 400);
	ck_assert_int_eq(web_ask(&web, "GET /topics/t/0", NULL, NULL), 200);
	ck_assert_str_eq((char *)web.body.data, "a\nb\nc\nd\n");
	web_close(&web);
	session_close(fd);
}
END_TEST

/* A PRODUCE to "t" with a condition has 28 bytes, and 4 for each record. So 992 bytes fit as one record, and 988 as two. */
START_TEST(a_body_is_never_split)
{
	static const char record[] = "takes at most 992;", batch[] = "one batch of 996 bytes, counting 4 more for each; "
	    "nothing was stored, send fewer; max_frame_bytes sets that limit, up to 8 MiB";
	static const struct { const char *parameter; int first, second, status; const char *text; } rows[] = {
		{ "expect=0", 1001, 0, 413, record }, { "expect=0", 993, 0, 413, record },
		{ "", 1001, 0, 413, "takes at most 1000; nothing was stored; send smaller records" },
		{ "expect=0", 494, 495, 413, batch }, { "expect=0", 900, 900, 413, batch },
		{ "expect=0", 992, 0, 204, NULL }, { "expect=1", 494, 494, 204, NULL }, { "", 1000, 0, 204, NULL },
	};
	int fd = session_open(&config);
	char line[WEB_TEXT_BYTES], body[2048];

	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		snprintf(line, sizeof(line), "POST /topics/t/0?%s", rows[i].parameter);
		snprintf(body, sizeof(body), "%0*d\n%.*d", rows[i].first, 0, rows[i].second, 0);
		web_expect_answer(line, NULL, body, rows[i].status, rows[i].text);
	}
	ck_assert_int_eq(wire_high_watermark(fd, "t", 0), 4);
	session_close(fd);
}
END_TEST

/* All requests of a round are sent before any answer is read, so they share a connection to the broker. */
START_TEST(one_of_many_writers_wins_each_offset)
{
	enum { WRITERS = 16, ROUNDS = 20 };
	char line[WEB_TEXT_BYTES], winners[2 * ROUNDS + 1] = "";
	struct web webs[WRITERS];

	broker_start(&broker, &config);
	for (int i = 0; i < WRITERS; i++)
		webs[i] = web_open();
	for (int round = 0; round < ROUNDS; round++) {
		snprintf(line, sizeof(line), "POST /topics/t/0?expect=%d", round);
		for (int i = 0; i < WRITERS; i++)
			ck_assert_int_eq(web_send(&webs[(i + round) % WRITERS], line, NULL,
			    &(char){ (char)('a' + (i + round) % WRITERS) }, 1), 0);
		for (int i = 0; i < WRITERS; i++) {
			if (web_receive(&webs[i]) == 409)
				continue;
			ck_assert_int_eq(web_number(&webs[i], "Logbroker-First-Offset"), round);
			ck_assert_int_eq(strlen(winners), 2L * round);
			snprintf(winners + 2L * round, 3, "%c\n", 'a' + i);
		}
		ck_assert_int_eq(strlen(winners), 2L * round + 2);
	}
	ck_assert_int_eq(web_ask(&webs[0], "GET /topics/t/0", NULL, NULL), 200);
	ck_assert_str_eq((char *)webs[0].body.data, winners);
	for (int i = 0; i < WRITERS; i++)
		web_close(&webs[i]);
	session_end();
}
END_TEST

START_TEST(a_refusal_waits_until_its_cause_is_readable)
{
	struct web first, retry;

	procs_start_with_badsync(&broker,
	    &(struct broker_config){ .gateway = "", .log = "visibility = durable\n", .in_memory = true });
	procs_let_barriers(&broker, "hold");
	first = web_open();
	ck_assert_int_eq(web_send(&first, "POST /topics/t/0?expect=0&ack=forced", NULL, "a", 1), 0);
	procs_wait_held(&broker);
	retry = web_open();
	ck_assert_int_eq(web_send(&retry, "POST /topics/t/0?expect=0", NULL, "a", 1), 0);
	rest_await_programs();
	procs_let_barriers(&broker, "work");
	web_expect(&retry, 409, "offset 0; its visible end is now 1");
	web_close(&retry);
	web_expect(&first, 204, "Stream-Next-Offset: 00000000000000000001");
	web_close(&first);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_condition");
	TCase *condition = unit_add_case(suite, "condition", 120);

	tcase_add_test(condition, a_mismatch_names_the_end_and_that_end_is_accepted);
	tcase_add_test(condition, a_body_is_never_split);
	tcase_add_test(condition, one_of_many_writers_wins_each_offset);
	tcase_add_test(condition, a_refusal_waits_until_its_cause_is_readable);
	return broker_main(suite);
}
