/* See drain.h. */
#include "client/gateway/drain.h"

#include <sys/param.h>

#include <event2/event.h>

#include "client/gateway/read.h"
#include "client/gateway/site.h"

enum {
	CHECK_MS = 10,
	NEXT_REQUEST_MS = 250,		/* A client that has had an answer gets this long to send again, or to close. */
	FIRST_REQUEST_MS = 1000,	/* A new client gets this long to begin its request. */
	RANGE_MS = 1000,		/* A read with until is cut off after this time, because new clients are waiting. */
	STALL_MS = 2000,		/* A request or an answer without progress for this long is abandoned. */
	MARGIN_MS = 500,		/* Last answers are sent this long before the supervisor's kill at drain_timeout. */
};

static int64_t began_ns, deadline_ns;
static bool waits;	/* The current check has found a client to wait for. */

static void check_clients(evutil_socket_t fd, short what, void *unused);

/* Nothing is stored before a request is complete. */
static void
give_up_request(struct client *client)
{
	struct exchange *exchange = client->exchange != NULL ? client->exchange : exchange_new(client);
	bool may_store = exchange->attempt != NULL && exchange->append.body.buffer.size > 0;

	if (may_store)
		exchange_fail(exchange, 502, "the gateway stopped before the broker confirmed the append, "
		    "so a retry may store records twice");
	else
		exchange_fail(exchange, 503, "the gateway is stopping");
}

static bool
is_worth_waiting(const struct client *client, int64_t now_ns)
{
	switch (client->state) {
	case CLIENT_BUSY:
		return true;
	case CLIENT_RECEIVING:
	case CLIENT_ANSWERED:
		return now_ns < MAX(client->active_ns, began_ns) + SITE_MS(STALL_MS);
	case CLIENT_IDLE:
		return now_ns < client->active_ns + SITE_MS(client->keep_alive ? NEXT_REQUEST_MS : FIRST_REQUEST_MS);
	case CLIENT_LINGERING:
		return now_ns < client->active_ns + SITE_MS(NEXT_REQUEST_MS);
	default:
		return false;
	}
}

static void
check_client(struct client *client)
{
	int64_t now_ns = clock_now_ns();

	if (client->state == CLIENT_BUSY && (!query_is_range(&client->exchange->query) || now_ns >= began_ns + SITE_MS(RANGE_MS)))
		read_stop(client->exchange);
	if ((client->state == CLIENT_BUSY || client->state == CLIENT_RECEIVING) &&
	    (now_ns >= deadline_ns || !is_worth_waiting(client, now_ns)))
		give_up_request(client);
	waits |= now_ns < deadline_ns && is_worth_waiting(client, now_ns);
}

/* The timer has the priority of the clients' events, so input that has arrived is read before each check. */
static void
schedule_check(void)
{
	if (event_base_once(site.base, -1, EV_TIMEOUT, check_clients, NULL, &(struct timeval){ .tv_usec = CHECK_MS * 1000L }) != 0)
		site_check(NULL);
}

static void
check_clients(evutil_socket_t fd, short what, void *unused)
{
	(void)fd, (void)what, (void)unused;
	waits = false;
	client_visit(check_client);
	if (waits)
		schedule_check();
	else
		event_base_loopbreak(site.base);
}

void
drain_begin(void)
{
	int64_t timeout_ms = site.rules != NULL ? site.rules->drain_timeout_ms : 0;

	if (site.stopping)
		return;
	site.stopping = true;
	began_ns = clock_now_ns();
	deadline_ns = began_ns + SITE_MS(timeout_ms - MIN(timeout_ms / 4, MARGIN_MS));
	schedule_check();
}
