/* See answer.h. */
#include "supervisor/control/answer.h"

#include <event2/buffer.h>

static const char text_type[] = "text/plain; charset=utf-8";

/* Frees the page's buffer. Returns false, and sends nothing, if memory ran out. */
static bool
send_page(struct http_request *request, int status, const char *type, struct page *page)
{
	bool complete = page_end(page) == 0;

	if (complete)
		http_answer(request, status, type, page->to);
	if (page->to != NULL)
		evbuffer_free(page->to);
	return complete;
}

void
answer_page(struct http_request *request, int status, struct page *page)
{
	if (!send_page(request, status, http_wants_json(request) ? "application/json" : text_type, page))
		http_answer_text(request, status == ANSWER_DONE ? status : ANSWER_UNAVAILABLE, "no memory for the reply");
}

void
answer_listing(struct http_request *request, struct page *page)
{
	if (!send_page(request, ANSWER_DONE, text_type, page))
		http_answer_text(request, ANSWER_UNAVAILABLE, "no memory");
}

void
answer_refusal(struct http_request *request, int status, const char *why)
{
	struct page page = { .to = evbuffer_new() };

	if (!http_wants_json(request)) {
		page_print(&page, "%s\n", why);
	} else {
		page_put_text(&page, "{\"done\":false,\"why\":");
		page_put_json(&page, why);
		page_put_text(&page, "}\n");
	}
	answer_page(request, status, &page);
}
