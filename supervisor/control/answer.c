/* See answer.h. */
#include "supervisor/control/answer.h"

#include <event2/buffer.h>

void
answer_page(struct http_request *request, int status, struct page *page)
{
	const char *type = http_wants_json(request) ? "application/json" : "text/plain; charset=utf-8";

	if (page->to == NULL || page_end(page) != 0)
		http_answer_text(request, status == ANSWER_DONE ? status : ANSWER_UNAVAILABLE, "no memory for the reply");
	else
		http_answer(request, status, type, page->to);
	if (page->to != NULL)
		evbuffer_free(page->to);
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
