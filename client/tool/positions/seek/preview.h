/* Shows the moves of seek before any of them is written. */
#ifndef CLIENT_SEEK_PREVIEW_H
#define CLIENT_SEEK_PREVIEW_H

#include "client/tool/positions/seek/moves.h"

/* Prints the moves on standard output, and with --apply how to undo them on standard error. Returns an enum tool_exit. */
int preview_print(const struct moves *moves, const struct options *options);

#endif
