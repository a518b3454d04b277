/* What an administrator does with a test's broker. Each function fails the test when it does not succeed. */
#ifndef TESTS_ADMIN_H
#define TESTS_ADMIN_H

#include "tests/kit/broker.h"

enum { ADMIN_WAIT_MS = 30000 };

/* Runs a shell command in the broker's directory. The programs under test are in PATH and use its control socket. */
void admin_run(const struct broker *broker, const char *command);

/* Waits until the HTTP page contains `text`. */
void admin_wait_page(const struct broker *broker, const char *path, const char *text);

/*
 * Starts a prepared broker with a NOTIFY_SOCKET in its directory, and at most one other variable. Returns the manager's end.
 * It needs `visibility = written`, because the directory may be in memory.
 */
int admin_start_unit(struct broker *broker);
/* Reads notifications until one contains `text`. */
void admin_wait_unit(int manager, const char *text);

/* The environment for a broker with tests/faults/stall_preload.c. */
const char *const *admin_stall_environment(void);

#endif
