/* Answers to commands on the control socket, as text or JSON. */
#ifndef SUPERVISOR_ANSWER_H
#define SUPERVISOR_ANSWER_H

#include "supervisor/status/http.h"
#include "supervisor/status/page.h"

enum {
	ANSWER_DONE = 200,
	ANSWER_PARTLY = 207,
	ANSWER_WRONG = 400,
	ANSWER_NOT_FOUND = 404,
	ANSWER_BUSY = 409,
	ANSWER_RANGE = 416,
	ANSWER_FAILED = 500,
	ANSWER_UNAVAILABLE = 503,
};

/* Sends the page and frees its buffer. If memory ran out, the answer says so instead. */
void answer_page(struct http_request *request, int status, struct page *page);
/* The same for a listing: it is always text, and a lack of memory is a failure. */
void answer_listing(struct http_request *request, struct page *page);
void answer_refusal(struct http_request *request, int status, const char *why);

#endif
