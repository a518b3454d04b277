/* See http.h. The head is kept as strings in a row: the target, then names and values in turn. */
#include "client/gateway/http.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#ifdef HAVE_LLHTTP
#include <llhttp.h>
typedef llhttp_t http_parser;
typedef llhttp_settings_t http_parser_settings;
#define F_CONTENTLENGTH F_CONTENT_LENGTH
#define http_method_str llhttp_method_name
#define http_should_keep_alive llhttp_should_keep_alive
#else
#include <http_parser.h>
#endif

enum { TLS_HANDSHAKE = 0x16, INITIALS = 32 /* modulo this, a letter is the same in both cases */ };

struct http {
	http_parser parser;	/* must be the first member: callbacks cast its address to struct http */
	const http_parser_settings *callbacks;	/* for http-parser */
	const char *problem;
	struct http_head head;
	struct buffer strings;
	uint32_t name_sizes[INITIALS];	/* for each first letter of the headers' names, a bit for each size */
	bool in_name, no_memory;
	bool has_line;		/* for llhttp: the request line has ended */
	char last;		/* for llhttp: the last byte outside the data of a body */
	size_t other_bytes;	/* bytes parsed since the last event */
	char expected;		/* CR or LF if that byte must come next, else 0 */
	enum http_event event;
};

static bool
is_blank(int byte)
{
	return byte == ' ' || byte == '\t';
}

/*
 * Adapters for the two parser libraries. run_parser returns the number of bytes taken, and sets http->problem after an error.
 * http-parser pauses before the last byte of a head or a body, llhttp after it. So only llhttp can have an event left when the
 * input is used up.
 */

#ifdef HAVE_LLHTTP
enum { PAUSES_EARLY = false };

static void
start_parser(http_parser *parser, const http_parser_settings *callbacks)
{
	llhttp_init(parser, HTTP_REQUEST, callbacks);
	parser->lenient_flags = LENIENT_VERSION | LENIENT_TRANSFER_ENCODING;	/* see has_clear_length */
}

static int
pause_with(http_parser *parser, enum http_event event)
{
	((struct http *)parser)->event = event;
	return HPE_PAUSED;
}

static size_t
feed_parser(struct http *http, const char *text, size_t size)
{
	llhttp_errno_t error = llhttp_execute(&http->parser, text, size);

	if (error == HPE_PAUSED)
		llhttp_resume(&http->parser);
	else if (error != HPE_OK && http->problem == NULL)
		http->problem = llhttp_get_error_reason(&http->parser);
	return error == HPE_PAUSED ? (size_t)(llhttp_get_error_pos(&http->parser) - text) : size;
}

static bool
is_raw(char byte)
{
	return (unsigned char)byte >= 0x80 || byte == '\t' || byte == '\f';
}

/* Returns the size of the header lines up to the next bare LF, a folded line or the end of the head. */
static size_t
measure_plain_lines(const char *text, size_t left)
{
	const char *end = text + left, *lf;

	for (const char *line = text; (lf = memchr(line, '\n', (size_t)(end - line))) != NULL; line = lf + 1) {
		if (lf > text && lf[-1] != '\r')
			return (size_t)(lf - text);
		if (lf == line + 1 || lf + 1 == end || is_blank(lf[1]))
			return (size_t)(lf + 1 - text);
	}
	return left;
}

/*
 * Passes a piece of the head to llhttp, and works around its strict syntax. A bare LF is passed as CR LF. A raw byte in the
 * target is passed as a letter, and restored afterwards. Folded header lines are allowed.
 */
static size_t
feed_head(struct http *http, const char *text, size_t left)
{
	size_t size = 1, kept = http->strings.size;

	if (*text == '\n') {
		if (http->last != '\r')
			feed_parser(http, "\r", 1);
		http->has_line = kept > 0;
	}
	if (http->last == '\n' && is_blank(*text) && kept > 0 && memchr(http->strings.bytes, '\0', kept) != NULL) {
		llhttp_set_lenient_headers(&http->parser, 1);
		feed_parser(http, text, 1);
		llhttp_set_lenient_headers(&http->parser, 0);
	} else if (http->has_line) {
		size = feed_parser(http, text, measure_plain_lines(text, left));
	} else if (is_raw(*text) && kept > 0) {
		feed_parser(http, "x", 1);
		if (http->strings.size > kept)
			http->strings.bytes[kept] = (uint8_t)*text;
	} else {
		while (size < left && text[size] != '\n' && !is_raw(text[size]))
			size++;
		size = feed_parser(http, text, size);
	}
	http->last = text[size - 1];
	return size;
}

/* llhttp is stricter than http-parser, but must accept the same requests. So this also hides chunk extensions from it. */
static size_t
run_parser(struct http *http, const char *text, size_t size)
{
	size_t plain = 1;

	if (size > 0 && http->head.method == NULL)
		return feed_head(http, text, size);
	if (size == 0 || http->head.length >= 0 || (http->parser.content_length > 0 && http->last == '\n'))
		return feed_parser(http, text, size);
	if ((http->parser.flags & F_TRAILING) != 0)	/* a trailer has no chunk extensions */
		return feed_parser(http, text, size);
	if (*text != '\r' && (http->last == ';' || ((*text == ';' || *text == ' ') && isxdigit((unsigned char)http->last)))) {
		http->last = ';';
		return 1;
	}
	while (plain < size && text[plain - 1] != '\n' && text[plain] != ';' && text[plain] != ' ')
		plain++;
	size = feed_parser(http, text, plain);
	http->last = size > 0 ? text[size - 1] : http->last;
	return size;
}
#else
enum { PAUSES_EARLY = true };

static void
start_parser(http_parser *parser, const http_parser_settings *callbacks)
{
	http_parser_init(parser, HTTP_REQUEST);
	((struct http *)parser)->callbacks = callbacks;
}

static int
pause_with(http_parser *parser, enum http_event event)
{
	((struct http *)parser)->event = event;
	http_parser_pause(parser, 1);
	return 0;
}

static size_t
run_parser(struct http *http, const char *text, size_t size)
{
	size_t taken = size > 0 ? http_parser_execute(&http->parser, http->callbacks, text, size) : 0;

	if (http->parser.http_errno == HPE_PAUSED)
		http_parser_pause(&http->parser, 0);
	else if (http->parser.http_errno != HPE_OK && http->problem == NULL)
		http->problem = http_errno_description(http->parser.http_errno);
	return taken;
}
#endif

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
	while (http->strings.size > 0 && http->head.method == NULL && is_blank(http->strings.bytes[http->strings.size - 1]))
		http->strings.size--;
	return keep_text(http, "", 1);
}

static int
take_text(http_parser *parser, const char *text, size_t size, bool is_name)
{
	struct http *http = (struct http *)parser;

	if (is_name && memchr(text, ' ', size) != NULL) {
		http->problem = "a space in a header's name";
		return -1;
	}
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

/*
 * Sets head.host. If the target is a whole URL, its host overrides the Host header. That host is moved to the start of the
 * buffer, to make room for a NUL after it.
 */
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

/* Most look-ups are for headers that are absent, and this lets http_header skip their search. */
static void
note_names(struct http *http)
{
	const char *at = http->head.target, *end = at + http->strings.size;
	size_t size;

	for (bool is_name = false; at != end; at += size + 1, is_name = !is_name) {
		size = strlen(at);
		if (is_name)
			http->name_sizes[(uint8_t)*at % INITIALS] |= 1U << size % 32;
	}
}

/*
 * With Transfer-Encoding, the last coding must be "chunked", and Content-Length must be absent. llhttp's own check is off, because
 * it also refuses a repeated "Transfer-Encoding: chunked", as when a program and its HTTP library both add that header.
 */
static bool
has_clear_length(const struct http *http)
{
	const char *codings = http_header(http, "Transfer-Encoding");

	return codings == NULL ||
	    ((http->parser.flags & (F_CHUNKED | F_CONTENTLENGTH)) == F_CHUNKED && strncasecmp(codings, "chunked,", 8) != 0);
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
		parser->http_major == 0 || (parser->http_major == 1 && parser->http_minor == 0), http_should_keep_alive(parser),
		parser->method == HTTP_POST };
	note_names(http);
	find_host(http);
	if (!has_clear_length(http))
		http->problem = "an invalid Transfer-Encoding";
	else if (strcmp(http->head.method, "QUERY") == 0)	/* only llhttp knows this method */
		http->problem = "invalid HTTP method";
	return http->problem != NULL ? -1 : pause_with(parser, HTTP_GOT_HEAD);
}

static int
on_body(http_parser *parser, const char *piece, size_t size)
{
	struct http_input *input = parser->data;

	if (size == 0)
		return 0;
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
	static const http_parser_settings callbacks = { .on_url = on_target_or_value, .on_header_field = on_name,
		.on_header_value = on_target_or_value, .on_headers_complete = on_head, .on_body = on_body,
		.on_message_complete = on_end };

	buffer_free(&http->strings);
	*http = (struct http){ 0 };
	start_parser(&http->parser, &callbacks);
}

/*
 * Checks bytes that are not part of a body. The parsers are lenient: they skip line ends unseen and let a NUL into a
 * value. A proxy and the gateway could then parse the same bytes as different requests or headers.
 */
static bool
check_line_ends(struct http *http, const char *text, const char *end, bool in_chunks)
{
	while (text < end) {
		const char *found = memchr(text, '\r', (size_t)(end - text)), *next = found != NULL ? found + 1 : end;

		if (http->expected != 0 && *text++ != http->expected)
			return false;
		if (memchr(text, '\0', (size_t)(next - text)) != NULL)
			return false;
		if (in_chunks && memchr(text, '\n', (size_t)(next - text)) != NULL)
			return false;
		http->expected = found != NULL ? '\n' : 0;
		text = next;
	}
	return true;
}

/* Checks what the parser has taken since `first`. At the end of a head, http-parser has seen the next byte too. */
static bool
check_taken(struct http *http, const struct http_input *input, const char *first, enum http_event event)
{
	if (event == HTTP_GOT_HEAD || http->head.method == NULL)
		return check_line_ends(http, first, input->next, false) &&
		    (event != HTTP_GOT_HEAD || !PAUSES_EARLY || *input->next == '\n');
	if (http->head.length >= 0)
		return true;
	if (event != HTTP_GOT_BODY)
		return check_line_ends(http, first, input->next, true);
	if (!check_line_ends(http, first, input->piece, true))
		return false;
	http->expected = http->parser.content_length == 0 ? '\r' : 0;
	return check_line_ends(http, input->piece + input->piece_bytes, input->next, true);
}

enum http_event
http_parse(struct http *http, struct http_input *input)
{
	const char *first = input->next;
	size_t taken;

	http->parser.data = input;
	http->event = HTTP_GOT_NOTHING;
	taken = run_parser(http, first, input->left);
	input->next += taken;
	input->left -= taken;
	http->other_bytes += http->event == HTTP_GOT_BODY ? 0 : taken;
	if (http->problem == NULL && !check_taken(http, input, first, http->event))
		http->problem = "a NUL byte, or a line that does not end in CR LF";
	if (http->problem == NULL && http->other_bytes <= HTTP_HEAD_MAX_BYTES) {
		http->other_bytes = http->event == HTTP_GOT_NOTHING ? http->other_bytes : 0;
		return http->event;
	}
	input->status = http->no_memory ? 503 : http->other_bytes > HTTP_HEAD_MAX_BYTES ? 431 : 400;
	input->piece = http->strings.size == 0 && *first == TLS_HANDSHAKE ? "it is TLS; use http://, or put a proxy in front" :
	    http->problem;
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
	uint32_t sizes = http->name_sizes[(uint8_t)*name % INITIALS];
	const char *at = http->head.target, *end;

	if (sizes == 0 || (sizes & 1U << strlen(name) % 32) == 0)
		return NULL;
	end = (char *)http->strings.bytes + http->strings.size;
	for (bool is_name = false, found = false; at != end; at += strlen(at) + 1, is_name = !is_name) {
		if (found)
			return at;
		found = is_name && (*at - *name) % INITIALS == 0 && strcasecmp(at, name) == 0;
	}
	return NULL;
}

const char *
http_reason(int status)
{
	/* The supervisor's gateway_answers_total lists the same codes. */
	static const char *const reasons[] = {
		[200] = "OK", [204] = "No Content", [304] = "Not Modified", [400] = "Bad Request", [403] = "Forbidden",
		[404] = "Not Found", [405] = "Method Not Allowed", [408] = "Request Timeout", [409] = "Conflict", [410] = "Gone",
		[412] = "Precondition Failed", [413] = "Payload Too Large", [415] = "Unsupported Media Type",
		[416] = "Range Not Satisfiable", [431] = "Request Header Fields Too Large", [500] = "Internal Server Error",
		[501] = "Not Implemented", [502] = "Bad Gateway", [503] = "Service Unavailable",
	};

	return (size_t)status < sizeof(reasons) / sizeof(reasons[0]) && reasons[status] != NULL ? reasons[status] : "";
}
