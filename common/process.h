/*
 * What a process inherits and must put in order before it does anything else: descriptors and their limit. Knows
 * nothing of brokers.
 */
#ifndef COMMON_PROCESS_H
#define COMMON_PROCESS_H

#include <stdbool.h>
#include <stdint.h>

/* Makes sure that 0, 1 and 2 are open (on /dev/null where not), so that no socket gets such a number. 0, or -1 after a message. */
int process_open_standard_descriptors(void);

/* Logs an error if /proc is not mounted. */
bool process_has_proc(void);

/* Raises the soft limit of descriptors to the hard one; returns the limit that counts now. */
int64_t process_raise_descriptor_limit(void);

#endif
