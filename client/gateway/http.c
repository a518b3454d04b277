/* See http.h. The head is kept as strings in a row: the target, then names and values in turn. */
#include "client/gateway/http.h"

#include <http_parser.h>
#include <limits.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

struct http {
	http_parser parser;	/* first, so that a callback can cast it */
	struct http_head head;
	struct buffer strings;
	bool in_name, no_memory;
	char due;		/* CR or LF if that byte must come next, else 0 */
	enum http_event event;
};

static int
keep_text(struct http *http, const char *text, size_t size)
{
	/* The headers of a chunked body's trailer are dropped. */
	http->no_memory |= http->head.method == NULL && !buffer_append(&http->strings, text, size);
	return http->no_memory ? -1 : 0;
}

static int
end_string(struct http *http)
{
	while (http->strings.size > 0 && http->head.method == NULL &&
	    (http->strings.bytes[http->strings.size - 1] == ' ' || http->strings.bytes[http->strings.size - 1] == '\t'))
		http->strings.size--;
	return keep_text(http, "", 1);
}

static int
take_text(http_parser *parser, const char *text, size_t size, bool is_name)
{
	struct http *http = (struct http *)parser;

	if (is_name && memchr(text, ' ', size) != NULL)
		return -1;
	if (http->in_name != is_name && end_string(http) != 0)
		return -1;
	http->in_name = is_name;
	return keep_text(http, text, size);
}

static int
on_name(http_parser *parser, const char *text, size_t size)
{
	return take_text(parser, text, size, true);
}

static int
on_target_or_value(http_parser *parser, const char *text, size_t size)
{
	return take_text(parser, text, size, false);
}

static int
pause_with(http_parser *parser, enum http_event event)
{
	((struct http *)parser)->event = event;
	http_parser_pause(parser, 1);
	return 0;
}

/* A target may be a whole URL. Its host then replaces the header's, and is moved to the front to make room for a NUL. */
static void
find_host(struct http *http)
{
	char *url = (char *)http->strings.bytes;
	size_t scheme = strncasecmp(url, "http://", 7) == 0 ? 7 : strncasecmp(url, "https://", 8) == 0 ? 8 : 0;
	size_t size = strcspn(url + scheme, "/?");

	http->head.host = http_header(http, "Host");
	if (scheme == 0)
		return;
	http->head.target = url + scheme + size;
	memmove(url, url + scheme, size);
	url[size] = '\0';
	http->head.host = strchr(url, '@') != NULL ? strrchr(url, '@') + 1 : url;
}

static int
on_head(http_parser *parser)
{
	struct http *http = (struct http *)parser;
	int64_t length = parser->content_length > INT64_MAX ? INT64_MAX : (int64_t)parser->content_length;

	if (end_string(http) != 0)
		return -1;
	http->head = (struct http_head){ http_method_str(parser->method), (char *)http->strings.bytes, NULL,
		(parser->flags & F_CHUNKED) != 0 ? -1 : (parser->flags & F_CONTENTLENGTH) != 0 ? length : 0,
		parser->http_major == 0 || (parser->http_major == 1 && parser->http_minor == 0), http_should_keep_alive(parser) };
	find_host(http);
	return pause_with(parser, HTTP_GOT_HEAD);
}

static int
on_body(http_parser *parser, const char *piece, size_t size)
{
	struct http_input *input = parser->data;

	input->piece = piece;
	input->piece_bytes = size;
	return pause_with(parser, HTTP_GOT_BODY);
}

static int
on_end(http_parser *parser)
{
	return pause_with(parser, HTTP_GOT_END);
}

struct http *
http_new(void)
{
	struct http *http = calloc(1, sizeof(*http));

	http_parser_set_max_header_size(HTTP_HEAD_MAX_BYTES);
	if (http != NULL)
		http_reset(http);
	return http;
}

void
http_free(struct http *http)
{
	if (http != NULL)
		buffer_free(&http->strings);
	free(http);
}

void
http_reset(struct http *http)
{
	buffer_free(&http->strings);
	*http = (struct http){ 0 };
	http_parser_init(&http->parser, HTTP_REQUEST);
}

/*
 * Checks bytes that are not part of a body. The packaged parser is lenient: it skips line ends unseen and lets a NUL into a
 * value. A proxy could then see other requests or headers in the same bytes than the gateway.
 */
static bool
check_line_ends(struct http *http, const char *text, const char *end, bool in_chunks)
{
	for (; text < end; text++) {
		if (http->due != 0 ? *text != http->due : *text == '\0' || (*text == '\n' && in_chunks))
			return false;
		http->due = *text == '\r' ? '\n' : 0;
	}
	return true;
}

/* Checks what the parser has taken since `first`. At the end of a head it has seen the next byte too. */
static bool
check_taken(struct http *http, const struct http_input *input, const char *first, enum http_event event)
{
	if (event == HTTP_GOT_HEAD || http->head.method == NULL)
		return check_line_ends(http, first, input->next, false) && (event != HTTP_GOT_HEAD || *input->next == '\n');
	if (http->head.length >= 0)
		return true;
	if (event != HTTP_GOT_BODY)
		return check_line_ends(http, first, input->next, true);
	if (!check_line_ends(http, first, input->piece, true))
		return false;
	http->due = http->parser.content_length == 0 ? '\r' : 0;
	return check_line_ends(http, input->piece + input->piece_bytes, input->next, true);
}

enum http_event
http_parse(struct http *http, struct http_input *input)
{
	static const http_parser_settings callbacks = { .on_url = on_target_or_value, .on_header_field = on_name,
		.on_header_value = on_target_or_value, .on_headers_complete = on_head, .on_body = on_body,
		.on_message_complete = on_end };
	const char *first = input->next;
	size_t taken;

	if (input->left == 0)
		return HTTP_GOT_NOTHING;
	http->parser.data = input;
	http->event = HTTP_GOT_NOTHING;
	taken = http_parser_execute(&http->parser, &callbacks, input->next, input->left);
	input->next += taken;
	input->left -= taken;
	if (http->parser.http_errno == HPE_OK || http->parser.http_errno == HPE_PAUSED) {
		http_parser_pause(&http->parser, 0);
		if (check_taken(http, input, first, http->event))
			return http->event;
		input->status = 400;
		input->piece = "a NUL byte, or a line that does not end in CR LF";
		return HTTP_GOT_ERROR;
	}
	input->status = http->no_memory ? 503 : http->parser.http_errno == HPE_HEADER_OVERFLOW ? 431 : 400;
	input->piece = http->parser.http_errno == HPE_CB_header_field ? "a space in a header's name" :
	    http_errno_description(http->parser.http_errno);
	return HTTP_GOT_ERROR;
}

const struct http_head *
http_head(const struct http *http)
{
	return &http->head;
}

const char *
http_header(const struct http *http, const char *name)
{
	const char *at = http->head.target, *end = at == NULL ? NULL : (char *)http->strings.bytes + http->strings.size;

	for (bool is_name = false, found = false; at != end; at += strlen(at) + 1, is_name = !is_name) {
		if (found)
			return at;
		found = is_name && strcasecmp(at, name) == 0;
	}
	return NULL;
}

const char *
http_reason(int status)
{
	return http_status_str((enum http_status)status);
}
