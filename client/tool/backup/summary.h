/* The output of backup and restore. */
#ifndef CLIENT_SUMMARY_H
#define CLIENT_SUMMARY_H

#include "client/tool/backup/catalog.h"
#include "client/tool/cli/options.h"

/* Prints the offsets of each log that the backup has a copy of. Returns an enum tool_exit. */
int summary_print(const struct catalog *catalog, enum options_output form);

/* Prints the ends of each topic on standard error, as a position for seek --at-most. Returns an enum tool_exit. */
int summary_print_positions(const struct catalog *catalog);

#endif
