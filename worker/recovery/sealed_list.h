/*
 * Reads the sealed.list of format 1, so that a conversion need not read the segments.
 *
 *   header   8 bytes "lbsealed" | int32 version 1 | CRC-32C                     integers are big-endian
 *   entry    int64 base | int64 end | int64 bytes | int64 last append, ms | CRC-32C
 *
 * An entry replaces earlier ones that end after its base. An entry without bytes notes a log start.
 */
#ifndef WORKER_SEALED_LIST_H
#define WORKER_SEALED_LIST_H

#include "worker/storage/manifest.h"

/*
 * Adds the valid and readable prefix of the file to the empty `list`. Sets active_base to the highest offset that it shows
 * to have been reached. Returns 0, or -1 with errno if memory or descriptors are short; free `list` in both cases.
 */
int sealed_list_read(int dir_fd, struct manifest *list);

#endif
