/*
 * Simulates systemd for the session's broker: it keeps the descriptors that the supervisor stores, passes them to the next start,
 * and sends SIGTERM to all processes at once. Each function fails the test on an error.
 */
#ifndef TESTS_GATEWAY_MANAGER_H
#define TESTS_GATEWAY_MANAGER_H

#include <stdbool.h>
#include <sys/types.h>

/* Enters a network namespace and prepares the broker's directory. Returns false if it has skipped the test. */
bool manager_begin(void);

/* Writes broker.ini with these addresses. `gateway` may be "off". `rest` follows the line of the topic "t". */
void manager_configure(const char *listen, const char *gateway, const char *rest);

/* Returns 0 after READY=1, or the exit status of a start that has failed. `option` may be NULL. */
int manager_start(const char *option);

/* Ends the processes and keeps the store, as in the first half of a restart. */
void manager_stop(void);

/* Closes the sockets that were shut down, as systemd does at any moment. Returns how many are left. */
int manager_count_stored(void);

/* Closes the stored sockets, as after "systemctl stop". */
void manager_release(void);

#endif
