/* Finds the client with the most connections, for the log line about max_connections. */
#ifndef COMMON_PEERS_H
#define COMMON_PEERS_H

#include "common/access.h"
#include "common/service/endpoint.h"

enum { PEERS_TEXT_BYTES = 2 * ACCESS_TEXT_BYTES };

/* Sorts `peers`, writes "10.0.0.7 has 95" into `text`, of PEERS_TEXT_BYTES, and returns it. `count` is at least 1. */
const char *peers_name_busiest(struct access_entry *peers, size_t count, char *text);

/*
 * The same for up to `most` TCP connections to the endpoints' ports, in any process. Counts only those that it finds within
 * half a second. Returns NULL if it finds none.
 */
const char *peers_name_busiest_tcp(const struct endpoints *endpoints, size_t most, char *text);

#endif
