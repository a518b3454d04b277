/* Compares a broker address with the addresses that a broker on this machine listens on. Connects to none of them. */
#ifndef CLIENT_LISTENERS_H
#define CLIENT_LISTENERS_H

#include <stdbool.h>

/* `paths` is the answer to GET /paths. The result is false for a host name that does not resolve within a second. */
bool listeners_include(const char *paths, const char *address);

#endif
