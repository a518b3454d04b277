/* What the unit tests share: golden vectors, seeds, running a suite. */
#ifndef TESTS_UNIT_H
#define TESTS_UNIT_H

#include <check.h>
#include <stddef.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/types.h>

enum { UNIT_TIMEOUT_S = 60 };

/* A file of tests/vectors in the source tree. */
FILE *unit_open_vectors(const char *name);

/* Decodes `length` hexadecimal digits; returns the number of bytes. */
size_t unit_from_hex(const char *hex, size_t length, uint8_t *to);

/* The seed of this run, from UNIT_SEED or the clock, and a small generator: the same numbers for the same seed. */
uint32_t unit_seed(void);
uint32_t unit_random(uint32_t *state);

/* Of exhaustive tables every n-th entry is tried, of random rounds as many fewer: LOGBROKER_TEST_SAMPLE, or 1. Only where
 * another run tries all. */
int unit_sample(void);
/* Returns the first row to try, from 0 to `every` - 1. ./runtests derives LOGBROKER_TEST_START from the commit. */
int unit_sample_start(int every);

/* Points TMPDIR at /dev/shm if that has room. A container's 64 MB are too few for tests that run side by side. */
void unit_work_in_memory(void);

/*
 * fork(), which fails the test on an error. The child must not assert the result itself: even a true assertion allocates, and
 * another thread may have held a lock of the sanitizer's allocator during the fork.
 */
pid_t unit_fork(void);

/* Descriptors that are open in this process. */
int unit_open_descriptors(void);

/* Reports that the running test or a part of it cannot run here. Prints one line per test, which ./runtests counts. */
void unit_skip(const char *reason);

/* Adds a test case to the suite. The timeout applies to each of its tests. */
TCase *unit_add_case(Suite *suite, const char *name, double timeout_s);

/*
 * Check can only select whole cases. With LOGBROKER_TEST_ONLY=NAME, these macros add that test alone, to its first case.
 * With LOGBROKER_TEST_OMIT=" NAME NAME ", they leave those tests out, and add the others only to their first case.
 */
void unit_add_test(TCase *tcase, const TTest *test, int first, int end);
#undef tcase_add_test
#undef tcase_add_loop_test
#define tcase_add_test(tcase, test) unit_add_test(tcase, test, 0, 1)
#define tcase_add_loop_test(tcase, test, first, end) unit_add_test(tcase, test, first, end)

/* Runs a suite, frees it; returns the exit status. Prints the seed when something has failed. */
int unit_run(Suite *suite);

#endif
