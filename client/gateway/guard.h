/* Keeps web pages away from the gateway: the checks of Origin and Host, against lists from broker.ini. Pure. */
#ifndef GATEWAY_GUARD_H
#define GATEWAY_GUARD_H

#include <stdbool.h>

/* Ignores case. "*" in the list matches only itself. */
bool guard_is_listed(const char *list, const char *word);

bool guard_allows_origin(const char *allow_origin, const char *origin);

/* For a request to a loopback address. A page can point its own name there, and then needs no Origin to read. */
bool guard_allows_host(const char *allow_host, const char *host);

#endif
