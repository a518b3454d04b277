/*
 * The connections of HTTP clients: reading requests, sending answers, and timeouts. A connection has one request at a time.
 * A client is freed only from the event loop, never inside a call to this module.
 */
#ifndef GATEWAY_CLIENT_H
#define GATEWAY_CLIENT_H

#include <sys/queue.h>
#include <sys/uio.h>

#include "client/gateway/http.h"
#include "common/access.h"
#include "common/roster.h"
#include "common/silence.h"

enum client_state {
	CLIENT_IDLE,		/* between requests */
	CLIENT_RECEIVING,
	CLIENT_BUSY,		/* the request is complete, the answer is not */
	CLIENT_ANSWERED,	/* the rest of the answer waits for the socket */
	CLIENT_LINGERING,	/* discards input until the client closes, because a reset could destroy the answer */
	CLIENT_BROKEN,
};

struct client {
	LIST_ENTRY(client) entry;
	struct event *reading, *writing;
	struct access_peer peer;
	struct roster_ticket ticket;
	struct http *http;
	struct exchange *exchange;	/* the current request; opaque to this module */
	enum client_state state;
	bool on_loopback;		/* the client has connected to a loopback address */
	bool surplus;			/* see client_mark_surplus */
	bool keep_alive;
	bool hung_up;			/* the client has closed at least its sending side */
	bool follows;			/* the answer waits for new records; EOF from the client cancels it */
	struct buffer pipelined;	/* input after the current request */
	struct buffer unsent;
	size_t sent_bytes;		/* how much of `unsent` has been sent */
	struct silence silence;
	int queued_bytes;		/* the socket's send queue at the last sweep */
	int64_t active_ns;
};

/* Callbacks for the events of a request. None is called after client_finish, until the next request. */
struct client_hooks {
	void (*head)(struct client *client);
	void (*body)(struct client *client, const char *bytes, size_t size);
	void (*end)(struct client *client);
	void (*refuse)(struct client *client, int status, const char *why);	/* must answer */
	void (*drained)(struct client *client);		/* the socket has accepted all the data that client_send had kept */
	void (*silent)(struct client *client);		/* a busy client has been sent nothing for 15 s */
	void (*gone)(struct client *client);
};

extern const struct client_hooks *client_hooks;

/* Takes over an accepted socket. */
void client_add(int fd);
int64_t client_count(void);

/* Counts a refusal. The connection closes after its answer, and no longer counts toward max_connections. Call it once. */
void client_mark_surplus(struct client *client);

void client_visit(void (*visit)(struct client *client));

/* Sends what the socket takes, and keeps the rest. Returns true if nothing is left. */
bool client_send(struct client *client, struct iovec *pieces, int count);

/* Returns true if the connection stays open after the answer. It does not if a part of the request is unread. */
bool client_will_stay(const struct client *client);

/* Marks the answer as complete. The next request is read after the answer has been sent. */
void client_finish(struct client *client);

/* Applies the timeouts. Call it every second. */
void client_sweep(void);

void client_close_all(void);

#endif
