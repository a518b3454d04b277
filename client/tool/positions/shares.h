/*
 * The directory that the processes of a library's consumer share; see logbroker-libraries(3). The file "topic" has the
 * topic's name and the number of partitions that have a file. Each of those files begins with its place in the plain form.
 */
#ifndef CLIENT_SHARES_H
#define CLIENT_SHARES_H

#include "client/tool/positions/checkpoint.h"

bool shares_is_directory(const char *path);

/* Like checkpoint_read without a topic. It takes no lock. follower_resolve sets the places that are times. */
int shares_read(struct checkpoint *checkpoint, const char *path);

/* Overwrites and flushes a partition's locked file, as a library does. Returns 0, or -1 with errno. */
int shares_write(int fd, const struct place *place);

/*
 * Creates the files of `places`, which ascend and which the directory lacked at shares_read. Lower partitions without a file get
 * offset 0, as from a library. The caller holds the lock for adding files. Reports a failure, and returns an enum tool_exit.
 */
int shares_add(const struct checkpoint *checkpoint, const struct place *places, int count);

#endif
