/* See web.h. */
#include "tests/kit/web.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "tests/kit/runtool.h"

struct web
web_open(void)
{
	return (struct web){ .fd = session_connect_gateway() };
}

void
web_close(struct web *web)
{
	close(web->fd);
	wire_bytes_free(&web->input);
	wire_bytes_free(&web->body);
	*web = (struct web){ .fd = -1 };
}

/* Keeps a NUL after the bytes. */
static void
put_terminated(struct wire_bytes *to, const void *bytes, size_t size)
{
	wire_put(to, bytes, size);
	wire_put_i8(to, 0);
	to->length--;
}

static void
put_text(struct wire_bytes *to, const char *text)
{
	put_terminated(to, text, strlen(text));
}

static void
drop_first(struct wire_bytes *bytes, size_t size)
{
	bytes->length -= size;
	memmove(bytes->data, bytes->data + size, bytes->length + 1);
}

int
web_send(struct web *web, const char *line, const char *headers, const void *body, size_t size)
{
	struct wire_bytes request = { 0 };
	char length[64];
	int result;

	headers = headers != NULL ? headers : "";
	snprintf(length, sizeof(length), "Content-Length: %zu\r\n", size);
	put_text(&request, line);
	put_text(&request, strstr(line, " HTTP/") != NULL ? "\r\n" : " HTTP/1.1\r\n");
	put_text(&request, strstr(headers, "Host:") != NULL ? "" : "Host: localhost\r\n");
	put_text(&request, headers);
	put_text(&request,
	    body == NULL || strstr(headers, "Content-Length") != NULL || strstr(headers, "Transfer-") != NULL ? "" : length);
	put_text(&request, "\r\n");
	if (body != NULL)
		wire_put(&request, body, size);
	result = wire_send(web->fd, request.data, request.length);
	wire_bytes_free(&request);
	return result;
}

/* The functions that wait return 0 or a WIRE_ value. */
static int
wait_bytes(struct web *web, size_t size)
{
	while (web->input.length < size) {
		char piece[64 * 1024];
		long n = wire_receive(web->fd, piece, sizeof(piece), WIRE_DEADLINE_MS);

		if (n < 0)
			return (int)n;
		put_terminated(&web->input, piece, (size_t)n);
	}
	return 0;
}

/* Sets *size to the length of the input up to and including `end`. */
static int
wait_text(struct web *web, const char *end, size_t *size)
{
	const uint8_t *found = NULL;
	int result = wait_bytes(web, 1);

	while (result == 0 && (found = memmem(web->input.data, web->input.length, end, strlen(end))) == NULL)
		result = wait_bytes(web, web->input.length + 1);
	*size = found != NULL ? (size_t)(found - web->input.data) + strlen(end) : 0;
	return result;
}

static int
wait_body(struct web *web, size_t size)
{
	int result = wait_bytes(web, size);

	if (result == 0) {
		put_terminated(&web->body, web->input.data, size);
		drop_first(&web->input, size);
	}
	return result;
}

int
web_receive_head(struct web *web)
{
	size_t size;
	int result = wait_text(web, "\r\n\r\n", &size);

	web->body.length = 0;
	put_text(&web->body, "");
	web->head[0] = '\0';
	if (result != 0)
		return web->status = result;
	if (size >= sizeof(web->head) || strncmp((char *)web->input.data, "HTTP/1.1 ", 9) != 0)
		return web->status = WIRE_MALFORMED;
	snprintf(web->head, sizeof(web->head), "%.*s", (int)size, web->input.data);
	drop_first(&web->input, size);
	web->chunked = strstr(web->head, "\r\nTransfer-Encoding: chunked\r\n") != NULL;
	return web->status = (int)strtol(web->head + 9, NULL, 10);
}

int
web_receive(struct web *web)
{
	int result = 0;

	if (web_receive_head(web) > 0 && web_number(web, "Content-Length") > 0)
		result = wait_body(web, (size_t)web_number(web, "Content-Length"));
	return result != 0 ? web->status = result : web->status;
}

int
web_ask(struct web *web, const char *line, const char *headers, const char *body)
{
	int result = web_send(web, line, headers, body, body != NULL ? strlen(body) : 0);

	if (result != 0)
		return web->status = result;
	return strncmp(line, "HEAD ", 5) == 0 ? web_receive_head(web) : web_receive(web);
}

int64_t
web_number(const struct web *web, const char *name)
{
	char start[WEB_TEXT_BYTES];
	int size = snprintf(start, sizeof(start), "\r\n%s: ", name);
	const char *found = strstr(web->head, start);

	return found != NULL ? strtoll(found + size, NULL, 10) : -1;
}

int
web_receive_chunk(struct web *web)
{
	size_t line_size = 0, size;
	int result = web->chunked ? wait_text(web, "\r\n", &line_size) : wait_bytes(web, 1);

	if (result != 0)
		return result;
	size = web->chunked ? strtoul((char *)web->input.data, NULL, 16) : web->input.length;
	drop_first(&web->input, line_size);
	if ((result = wait_body(web, size)) != 0 || (web->chunked && (result = wait_bytes(web, 2)) != 0))
		return result;
	if (web->chunked && memcmp(web->input.data, "\r\n", 2) != 0)
		return WIRE_MALFORMED;
	drop_first(&web->input, web->chunked ? 2 : 0);
	return size > 0;
}

int
web_receive_chunks(struct web *web)
{
	int result;

	while ((result = web_receive_chunk(web)) == 1)
		continue;
	return result;
}

/* A browser also ends a line at a CR, so none may occur. */
static bool
take_field(struct web_event *event, const char *line, size_t size)
{
	size_t name_size = strcspn(line, ":\n"), skipped = name_size + 1 + (line[name_size + 1] == ' ');

	if (line[name_size] != ':' || memchr(line, '\r', size) != NULL)
		return false;
	if (name_size == 0)
		snprintf(event->name, sizeof(event->name), ":");
	if (name_size == 0 || strncmp(line, "data:", 5) == 0)
		put_terminated(&event->data, line + skipped, size + 1 - skipped);
	else if (strncmp(line, "event:", 6) == 0)
		snprintf(event->name, sizeof(event->name), "%.*s", (int)(size - skipped), line + skipped);
	else if (strncmp(line, "id:", 3) == 0)
		event->id =
		    strtoll(memcpy(event->id_text, line + skipped, MIN(size - skipped, sizeof(event->id_text) - 1)), NULL, 10);
	else
		return false;
	return true;
}

int
web_next_any_event(struct web *web, struct web_event *event)
{
	const char *line, *last;
	int result;

	while ((last = memmem(web->body.data, web->body.length, "\n\n", 2)) == NULL)
		if ((result = web_receive_chunk(web)) != 1)
			return result;
	*event = (struct web_event){ .id = -1, .data = event->data };
	event->data.length = 0;
	for (line = (char *)web->body.data; line < last; line = (char *)rawmemchr(line, '\n') + 1)
		if (!take_field(event, line, (size_t)((char *)rawmemchr(line, '\n') - line)))
			return WIRE_MALFORMED;
	if (event->data.length == 0)
		return WIRE_MALFORMED;
	event->data.data[--event->data.length] = '\0';
	drop_first(&web->body, (size_t)(last + 2 - (char *)web->body.data));
	return 1;
}

/* A stream that has not begun says why it waits. */
static bool
is_keep_alive(const struct web_event *event)
{
	const char *text = (char *)event->data.data;

	return strcmp(event->name, ":") == 0 &&
	    (*text == '\0' || strstr(text, "does not answer") != NULL || strstr(text, "memory is in use") != NULL);
}

int
web_next_event(struct web *web, struct web_event *event)
{
	int result;

	do
		result = web_next_any_event(web, event);
	while (result == 1 && is_keep_alive(event));
	return result;
}

int
web_require_input(const struct web *web)
{
	enum { STEP_MS = 50 };
	int waited_ms = 0;

	for (; web->input.length == 0 && wire_silent(web->fd, STEP_MS); waited_ms += STEP_MS) {
		ck_assert_int_lt(waited_ms, WIRE_DEADLINE_MS);
		clockhold_advance(STEP_MS);
	}
	return waited_ms;
}

static void
expect_received(const struct web *web, const char *request, int status, const char *text)
{
	const char *body = web->body.data != NULL ? (char *)web->body.data : "";

	ck_assert_msg(web->status == status && (text == NULL || strstr(web->head, text) != NULL || strstr(body, text) != NULL),
	    "%.200s: expected %d with '%s', got %d:\n%s%.400s", request, status, text != NULL ? text : "",
	    web->status, web->head, body);
}

void
web_expect(struct web *web, int status, const char *text)
{
	web_receive(web);
	expect_received(web, "the request", status, text);
}

void
web_expect_answer(const char *line, const char *headers, const char *body, int status, const char *text)
{
	struct web web = web_open();

	web_ask(&web, line, headers, body);
	expect_received(&web, line, status, text);
	web_close(&web);
}

void
web_expect_event(struct web *web, const char *name, int64_t id, const char *data)
{
	struct web_event event = { 0 };
	const char *got;

	do {
		ck_assert_int_eq(web_next_any_event(web, &event), 1);
		got = (char *)event.data.data;
	} while (is_keep_alive(&event) && (strcmp(name, ":") != 0 || strstr(got, data) == NULL));
	ck_assert_msg(strcmp(event.name, name) == 0 && event.id == id &&
	    (strcmp(name, "data") == 0 ? strcmp(got, data) == 0 : strstr(got, data) != NULL),
	    "expected %s %lld '%.300s', got %s %lld '%.300s'", name, (long long)id, data, event.name, (long long)event.id, got);
	wire_bytes_free(&event.data);
}

struct web
web_require_stream(const char *line, const char *headers)
{
	struct web web = web_open();

	web_ask(&web, line, headers, NULL);
	expect_received(&web, line, 200, "Content-Type: text/event-stream");
	return web;
}

void
web_put_gzip(struct wire_bytes *to, const void *bytes, size_t size)
{
	struct run run = { 0 };
	int input = run_file(bytes, size);

	run_start_program(&run, "/bin/gzip", "-c", input, -1);
	run_end(&run);
	ck_assert_int_eq(run.code, 0);
	wire_put(to, run.out, run.out_bytes);
	run_free(&run);
	close(input);
}
