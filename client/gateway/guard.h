/* Checks Origin and Host against the lists in broker.ini, so that foreign web pages cannot use the gateway. Has no state. */
#ifndef GATEWAY_GUARD_H
#define GATEWAY_GUARD_H

#include <stdbool.h>

/* Ignores case. "*" in the list matches only itself. */
bool guard_is_listed(const char *list, const char *word);

bool guard_allows_origin(const char *allow_origin, const char *origin);

/* Checks the Host of a request to a loopback address. With DNS rebinding, a page could read from there without an Origin. */
bool guard_allows_host(const char *allow_host, const char *host);

#endif
