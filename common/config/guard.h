/* Checks Origin and Host against the lists in broker.ini, so that foreign web pages cannot use the broker. Has no state. */
#ifndef COMMON_GUARD_H
#define COMMON_GUARD_H

#include <stdbool.h>

/* A format that takes the Host. */
#define GUARD_HOST_REFUSAL "Host '%.100s' is refused; use localhost or an IP address, or add the name to allow_host in broker.ini"

/* Ignores case. "*" in the list matches only itself. */
bool guard_is_listed(const char *list, const char *word);

bool guard_allows_origin(const char *allow_origin, const char *origin);

/* Returns true if the connection has arrived on a loopback address, or if that is unknown. */
bool guard_is_on_loopback(int socket_fd);

/*
 * With DNS rebinding, a page could read without an Origin, but it must send its own name as the Host. So this allows IP addresses,
 * names that cannot be registered, and the listed names. `host` may have a port; NULL is a request without a Host.
 */
bool guard_allows_host(const char *allow_host, const char *host);

#endif
