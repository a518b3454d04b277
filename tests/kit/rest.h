/*
 * Measures a process while it sleeps. A running broker holds descriptors for a moment, for example two copies of its channel
 * before each receive. A count that includes them is never reached again.
 */
#ifndef TESTS_KIT_REST_H
#define TESTS_KIT_REST_H

#include <sys/types.h>

/* Repeats `measure` until no thread of the process has run during it. Measures the caller, or a process that never rests, as is. */
int rest_measure(pid_t pid, int (*measure)(pid_t));

#endif
