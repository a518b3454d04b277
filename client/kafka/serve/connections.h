/* Client sockets: frames, the order of answers, timeouts and closing. */
#ifndef CLIENT_KAFKA_SERVE_CONNECTIONS_H
#define CLIENT_KAFKA_SERVE_CONNECTIONS_H

#include <stdint.h>

/* Takes over a non-blocking socket. */
void connections_add(int fd);
int64_t connections_count(void);
/* Executes waiting requests again, after the access rules have changed. */
void connections_wake(void);
/* Answers the executed and held requests, then closes each connection. */
void connections_stop(void);

#endif
