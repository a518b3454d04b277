/* The syntax of HTTP/1 requests. Only this module knows the parser library. It knows no sockets and no URLs. */
#ifndef GATEWAY_HTTP_H
#define GATEWAY_HTTP_H

#include "client/gateway/buffer.h"

enum { HTTP_HEAD_MAX_BYTES = 64 * 1024 };

struct http;

/* Valid from HTTP_GOT_HEAD until http_reset. */
struct http_head {
	const char *method, *target;	/* the target has no scheme and no host */
	const char *host;	/* from the target, else from the header; may be NULL */
	int64_t length;		/* of the body; -1: chunked */
	bool is_1_0, keep_alive, is_post;
};

enum http_event { HTTP_GOT_NOTHING, HTTP_GOT_HEAD, HTTP_GOT_BODY, HTTP_GOT_END, HTTP_GOT_ERROR };

struct http_input {
	const char *next;
	size_t left;
	const char *piece;	/* HTTP_GOT_BODY: a part of the body. HTTP_GOT_ERROR: a sentence */
	size_t piece_bytes;
	int status;		/* HTTP_GOT_ERROR: for the answer */
};

/* NULL if memory is out. */
struct http *http_new(void);
void http_free(struct http *http);

/* Prepares for the next request. */
void http_reset(struct http *http);

/* Parses the input, and stops at the next event. Call it until the input is used up and the result is HTTP_GOT_NOTHING. */
enum http_event http_parse(struct http *http, struct http_input *input);

/* The method is NULL while the head is incomplete. */
const struct http_head *http_head(const struct http *http);

/* Returns the first value of that header, or NULL. */
const char *http_header(const struct http *http, const char *name);

const char *http_reason(int status);

#endif
