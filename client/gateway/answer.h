/* Writes answers: their heads, error texts, and the chunks of a stream. Does not end the exchange. */
#ifndef GATEWAY_ANSWER_H
#define GATEWAY_ANSWER_H

#include "client/gateway/client.h"
#include "client/shared/output.h"

/* Each answer to a POST that has certainly stored nothing has this header. A proxy's own 503 lacks it. */
#define ANSWER_NOT_STORED "Logbroker-Stored: no\r\n"

/* Begins an answer. Both buffers are shared by all clients, so it must be sent before another one begins. */
struct output *answer_begin(const struct client *client, int status);
struct output *answer_begin_events(const struct client *client);
struct output *answer_begin_body(void);

void answer_put_offset(struct output *head, int64_t next_offset);

/* Adds charset=utf-8 to a type of text that names no charset. */
void answer_put_type(struct output *head, const char *type);

/* Ends the head, sends it with `body`, and finishes the request. `body` is NULL if there is none, not even an empty one. */
void answer_send(struct client *client, const struct output *body);

/* Ends and sends the head of an answer whose body follows in chunks. */
void answer_begin_stream(struct client *client);

/* Returns true if the socket has taken all of it. An empty chunk ends the stream normally. */
bool answer_send_chunk(struct client *client, const struct output *chunk);

/* Sends a chunk of an answer that must not look complete if it is truncated. An empty part ends the answer normally. */
void answer_send_part(struct client *client, const struct output *part, bool is_first);

/* Finishes the request without the last chunk, so that the client sees a failure. */
void answer_cut_stream(struct client *client);

void answer_send_comment(struct client *client, const char *text);

/* Logs "METHOD PATH from CLIENT `verb` STATUS: `text`" at a limited rate. */
void answer_log_error(const struct client *client, int status, const char *verb, const char *text);

/*
 * Sends `text` as one line of plain text, and logs it. `next_offset` and `partition` are for headers; -1: none.
 * A POST that may have stored a record must get 502.
 */
void answer_send_error(struct client *client, int status, const char *text, int64_t next_offset, int32_t partition);

/* Adds a header with a number that is not negative, padded with zeros to 1 to 20 digits. */
void answer_put_number(struct output *to, const char *name, int64_t number, int digits);

/* Frees the shared buffers, which a large answer may have enlarged. */
void answer_free_buffers(void);

#endif
