/*
 * Stops the gateway gracefully. The gateway serves the connections that it has accepted, each for one more request, and ends within
 * drain_timeout. The caller has stopped accepting.
 */
#ifndef GATEWAY_DRAIN_H
#define GATEWAY_DRAIN_H

/* Sets site.stopping, and ends the event loop when the clients are served. A second call has no effect. */
void drain_begin(void);

#endif
