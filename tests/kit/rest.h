/* Waits until the programs under test sleep. */
#ifndef TESTS_KIT_REST_H
#define TESTS_KIT_REST_H

#include <sys/types.h>

/*
 * Repeats `measure` until no thread of the process has run during it. The caller and an ever-busy process are measured as is.
 * A running broker holds descriptors for a moment. A count that includes them is never reached again.
 */
int rest_measure(pid_t pid, int (*measure)(pid_t));

/*
 * Waits until the caller's other threads and the main threads of all its descendants sleep at the same time. A write or a signal
 * wakes its receiver before the call returns, so each program has then taken all the input that it wants. A frozen or held program
 * counts as asleep. The wait also ends if the programs keep waking up, or if one thread stays busy for a few seconds.
 */
void rest_await_programs(void);

#endif
