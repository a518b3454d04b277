/* A full disk for the recoveries of the power-cut tester. */
#ifndef TESTS_POWERCUT_FULL_H
#define TESTS_POWERCUT_FULL_H

#include <stdbool.h>

#include "worker/storage/partition.h"

/*
 * Changes the table of system calls until the caller restores it: no file can be created or grow.
 * `overwrites`: existing bytes can be written, unlike with copy on write. `partial`: half of the first refused write succeeds.
 */
void powercut_full_begin(bool overwrites, bool partial);

/* Runs retention to its end. Returns 0, or -1 if a segment that should go stays. */
int powercut_full_retire(struct partition *partition);

#endif
