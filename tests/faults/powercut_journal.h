/* The power-cut tester's support for journals. */
#ifndef TESTS_POWERCUT_JOURNAL_H
#define TESTS_POWERCUT_JOURNAL_H

#include "tests/faults/powercut_image.h"
#include "worker/recovery/open.h"

enum { POWERCUT_NEIGHBOURS_MAX = 7 };	/* partitions of the topic u */

/* A journal that is being created counts too. */
bool powercut_journal_exists(const struct image *image);

/*
 * partition_open with the journals of the data directory. Another worker starts first, opens the logs of u and removes the
 * journals that it finds obsolete, as after a change of `workers`.
 */
void powercut_journal_open(int data_fd, const char *name, const struct partition_settings *settings, struct partition_known known,
    struct partition_opened *opened);

#endif
