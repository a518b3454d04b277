/*
 * A TLS tunnel to the session's broker, as a gateway sees it: the near end acknowledges at once, and the handshakes take two
 * round trips. The tunnel runs in the caller's thread, by the held clock (clockhold.h).
 */
#ifndef TESTS_GATEWAY_TUNNEL_H
#define TESTS_GATEWAY_TUNNEL_H

#include "tests/kit/session.h"

enum { TUNNEL_STEP_MS = 75, TUNNEL_SLOTS = 16, TUNNEL_CONNECTIONS_MAX = 32 };

struct tunnel_connection {
	int fds[2];					/* to the gateway and to the broker; -1 after the end */
	struct wire_bytes slots[2][TUNNEL_SLOTS];	/* bytes from fds[i], by the step in which they arrive */
	int first_step;					/* after the handshakes */
	bool is_unanswered;
	bool is_stuck;					/* set it to discard requests */
};

struct tunnel {
	char address[2 * BROKER_PATH_BYTES];
	int listener, step, delay_steps;
	struct tunnel_connection connections[TUNNEL_CONNECTIONS_MAX];
	int count;
	int dropped;	/* connections that the gateway closed before their answer */
};

/* `round_trip_ms` is a multiple of two steps. */
void tunnel_open(struct tunnel *tunnel, int round_trip_ms, bool is_unix);
/* Moves the bytes that are due. Call it each time the clock has advanced by TUNNEL_STEP_MS. */
void tunnel_step(struct tunnel *tunnel);
void tunnel_close(struct tunnel *tunnel);

#endif
