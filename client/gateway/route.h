/* Checks each request, and passes it to append.c, read.c or catalog.c. */
#ifndef GATEWAY_ROUTE_H
#define GATEWAY_ROUTE_H

#include "client/gateway/client.h"

extern const struct client_hooks route_hooks;

/* Ends the client's request if new rules forbid it. */
void route_check_again(struct client *client);

#endif
