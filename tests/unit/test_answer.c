/* Answers on the control socket. This file replaces http.c. */
#include "supervisor/control/answer.h"

#include <event2/buffer.h>

#include "tests/kit/unit.h"

enum { LISTING = 0 };

static const struct {
	int status;
	bool json, has_memory;
	const char *sent;
} rows[] = {
	{ 200, false, true, "200 text/plain; charset=utf-8 x" },
	{ 409, true, true, "409 application/json x" },
	{ 200, false, false, "200 no memory for the reply" },
	{ 409, false, false, "503 no memory for the reply" },
	{ LISTING, true, true, "200 text/plain; charset=utf-8 x" },
	{ LISTING, false, false, "503 no memory" },
};

struct http_request {
	bool json;
	char sent[64];
};

bool
http_wants_json(const struct http_request *request)
{
	return request->json;
}

void
http_answer(struct http_request *request, int status, const char *type, struct evbuffer *body)
{
	snprintf(request->sent, sizeof(request->sent), "%d %s %.*s", status, type, (int)evbuffer_get_length(body),
	    evbuffer_pullup(body, -1));
}

void
http_answer_text(struct http_request *request, int status, const char *text)
{
	snprintf(request->sent, sizeof(request->sent), "%d %s", status, text);
}

START_TEST(a_page_is_sent_or_the_lack_of_memory_is_reported)
{
	struct http_request request = { .json = rows[_i].json };
	struct page page = { .to = rows[_i].has_memory ? evbuffer_new() : NULL };

	page_put_text(&page, "x");
	if (rows[_i].status == LISTING)
		answer_listing(&request, &page);
	else
		answer_page(&request, rows[_i].status, &page);
	ck_assert_str_eq(request.sent, rows[_i].sent);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("answer");
	TCase *tests = unit_add_case(suite, "answer", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, a_page_is_sent_or_the_lack_of_memory_is_reported, 0, sizeof(rows) / sizeof(rows[0]));
	return unit_run(suite);
}
