/*
 * The tests' own HTTP/1.1 client, for the gateway. It shares no code with the product. Functions that receive return the
 * status, or a negative WIRE_ value. Only those named expect or require fail the test, so threads may use the others.
 */
#ifndef TESTS_WEB_H
#define TESTS_WEB_H

#include "tests/kit/clockhold.h"
#include "tests/kit/session.h"

enum { WEB_HEAD_BYTES = 4096, WEB_TEXT_BYTES = 512 };

/* One connection. It begins as { .fd = socket }. */
struct web {
	int fd;
	struct wire_bytes input;	/* received, but not parsed */
	bool chunked;
	/* The last answer: */
	int status;
	char head[WEB_HEAD_BYTES];
	struct wire_bytes body;		/* followed by a NUL; of an event stream, the part that is not parsed yet */
};

struct web_event {
	char name[WEB_TEXT_BYTES];	/* ":" for a comment, whose text is the data */
	int64_t id;
	char id_text[WEB_HEAD_BYTES];
	struct wire_bytes data;		/* followed by a NUL; the caller frees it after the last event */
};

/* Connects to the session's gateway. */
struct web web_open(void);
void web_close(struct web *web);

/*
 * `line` is "METHOD target". `headers` are whole lines or NULL, and may replace Host. Content-Length is added unless the body
 * is NULL or the headers describe it. Returns 0 or a WIRE_ value.
 */
int web_send(struct web *web, const char *line, const char *headers, const void *body, size_t size);

/* Receives one answer. For a chunked answer, and after HEAD, only the head is received. */
int web_receive(struct web *web);
int web_receive_head(struct web *web);

/* The first appends one chunk to the body, and returns like web_next_event. The second appends all chunks, and returns 0. */
int web_receive_chunk(struct web *web);
int web_receive_chunks(struct web *web);

/* Sends a request whose body is a string or NULL, and receives the answer. */
int web_ask(struct web *web, const char *line, const char *headers, const char *body);

/* Returns the number in that header of the last answer, or -1. */
int64_t web_number(const struct web *web, const char *name);

/* Parses the next event as a browser does. Returns 1, 0 after the last chunk, or a WIRE_ value. */
int web_next_any_event(struct web *web, struct web_event *event);
/* The same, but it skips the keep-alive comments, which any stream can get on a busy machine. */
int web_next_event(struct web *web, struct web_event *event);

/*
 * Moves the held clock until input arrives, and returns by how many ms. The clock moves only while the programs sleep, so neither
 * a stall nor long work causes a timeout.
 */
int web_require_input(const struct web *web);
/* Checks the status, and that the head or the body contains `text`, unless that is NULL. */
void web_expect(struct web *web, int status, const char *text);
/* Sends a request on a new connection, and checks the answer like web_expect. */
void web_expect_answer(const char *line, const char *headers, const char *body, int status, const char *text);
/* Checks the next event. Its data must equal `data`; for other events than "data", contain it. */
void web_expect_event(struct web *web, const char *name, int64_t id, const char *data);
/* Opens an event stream. */
struct web web_require_stream(const char *line, const char *headers);

/* Appends the bytes as one gzip member. */
void web_put_gzip(struct wire_bytes *to, const void *bytes, size_t size);

#endif
