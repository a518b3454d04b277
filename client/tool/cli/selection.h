/*
 * A selection is a list of partitions as text, such as "0,2,4": the value of -p, and the note beside a checkpoint.
 */
#ifndef CLIENT_SELECTION_H
#define CLIENT_SELECTION_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

/* Returns the next partition and moves *text past it; -1 at the end or at a mistake. */
int32_t selection_next(const char **text);
/* Returns the number of partitions; 0 if the text is malformed or names one twice. */
size_t selection_count(const char *text);
/* NULL selects every partition. */
bool selection_has(const char *text, int32_t partition);

#endif
