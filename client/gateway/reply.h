/* Sends the answer to a read: headers, position, records and events. Calls no broker, and does not choose the next step. */
#ifndef GATEWAY_REPLY_H
#define GATEWAY_REPLY_H

#include "client/gateway/exchange.h"
#include "client/gateway/render.h"

/* Call it before a cursor moves past records. It fixes the end of a range, or sends the event that reports skipped records. */
void reply_prepare(struct exchange *exchange);

/* Continues the answer in the shared body, after the part that is held or sent. */
struct render reply_resume(struct exchange *exchange);

/* Keeps the rendered records until the next partition has its turn. */
void reply_hold(struct exchange *exchange, const struct render *render);

/* Sends the rendered records of a range as one chunk, and the head before the first. */
void reply_send_part(struct exchange *exchange, const struct render *render);

/* These answer, and end the exchange. */
void reply_send(struct exchange *exchange, struct render render);
void reply_send_held(struct exchange *exchange, int32_t partition);	/* The next read begins with that partition. */
void reply_send_head(struct exchange *exchange, int status, bool up_to_date);
void reply_send_offsets(struct exchange *exchange);
void reply_end_long_poll(struct exchange *exchange);
void reply_end_range(struct exchange *exchange);

/* These begin the event stream if necessary. `events` is empty or has a data event; a control event follows it. */
void reply_send_events(struct exchange *exchange, struct output *events);
void reply_send_comment(struct exchange *exchange, const char *text);

#endif
