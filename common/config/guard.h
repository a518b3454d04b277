/* Checks Origin and Host against the lists in broker.ini, so that foreign web pages cannot use the broker. Has no state. */
#ifndef COMMON_GUARD_H
#define COMMON_GUARD_H

#include <stdbool.h>

/* A format that takes the Host. */
#define GUARD_HOST_REFUSAL \
	"Host '%.100s' is refused, because check_host = always; use an IP address, or add the name to allow_host in broker.ini"

/* Ignores case. "*" in the list matches only itself. */
bool guard_is_listed(const char *list, const char *word);

bool guard_allows_origin(const char *allow_origin, const char *origin);

/*
 * Allows localhost, loopback addresses and the listed names; with `any_address`, also every other IP address. With DNS rebinding,
 * a page could read without an Origin, but it must send its own name as the Host.
 */
bool guard_allows_host(const char *allow_host, const char *host, bool any_address);

#endif
