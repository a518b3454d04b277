/* Reads and flushes the files that a list names. Reports errors and returns an enum tool_exit. */
#ifndef CLIENT_STORED_H
#define CLIENT_STORED_H

#include "client/tool/backup/catalog.h"
#include "client/tool/backup/records.h"

/*
 * Compares the file with its sum, and copies it unless `to` is NULL. `records` may be NULL. A damaged record in a file with
 * the right sum is reported, but is not an error.
 */
int stored_read_file(const struct folder *from, const struct catalog_file *file, const struct folder *to, struct records *records);

/* Compares all files with their sums, and names each damaged one. */
int stored_verify_dir(const struct folder *backup, const struct catalog_dir *dir);

enum stored_names { STORED_IN_BACKUP, STORED_IN_DATA };

/* Flushes the listed files and directories below `top`, and `top` itself. */
int stored_flush(const struct folder *top, const struct catalog *catalog, enum stored_names names);

#endif
