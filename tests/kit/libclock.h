/*
 * Controls the clock of liblogbroker in the test's own process. While it is held, no timeout, linger or backoff expires, however
 * long the machine stalls. The test's clock is not affected. Link with $(libclock_ldflags). Only one thread may move it.
 */
#ifndef TESTS_KIT_LIBCLOCK_H
#define TESTS_KIT_LIBCLOCK_H

void libclock_hold(void);
void libclock_resume(void);
/* Moves the clock, held or not. */
void libclock_advance(double ms);

#endif
