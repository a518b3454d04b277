/* Helps tests whose threads append to topic "t" while the broker is disturbed. Both functions fail the test on an error. */
#ifndef TESTS_WRITERS_H
#define TESTS_WRITERS_H

/*
 * Waits until each of `count` writers has `more` new acknowledgements. `count_acks` returns a writer's total, or -1 if the
 * writer has given up; that ends the wait for this writer.
 */
void writers_wait_progress(int count, long (*count_acks)(int writer), long more, int deadline_ms);

/* Passes each record of the partition to `visit`, in order and as a string. */
void writers_visit_log(int fd, int partition, void (*visit)(const char *text));

#endif
