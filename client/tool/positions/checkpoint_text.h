/*
 * The names and the text of a checkpoint's files. Locks and replaces nothing.
 * Functions that return int return an enum tool_exit, after a message if they fail.
 */
#ifndef CLIENT_CHECKPOINT_TEXT_H
#define CLIENT_CHECKPOINT_TEXT_H

#include <limits.h>
#include <stdio.h>

#include "client/tool/positions/checkpoint.h"

/* Names the file with this ending. Returns false, with errno, if the name is too long. */
bool checkpoint_text_name_beside(char name[PATH_MAX], const struct checkpoint *checkpoint, const char *ending);

/* Reads the positions from `fd`, which stays the caller's. Refuses those of another topic, unless `topic` is NULL. */
int checkpoint_text_read(struct checkpoint *checkpoint, int fd, const char *topic);
/* These read FILE.partitions, FILE.fingerprints and FILE.since, if they exist. */
int checkpoint_text_read_selection(struct checkpoint *checkpoint);
int checkpoint_text_read_fingerprints(struct checkpoint *checkpoint, struct tool_reason *reason);
int checkpoint_text_read_since(struct checkpoint *checkpoint);
/* Reports errno for the checkpoint's path. */
int checkpoint_text_say_unreadable(const struct checkpoint *checkpoint);

void checkpoint_text_print_positions(FILE *file, const struct checkpoint *checkpoint);
void checkpoint_text_print_selection(FILE *file, const struct checkpoint *checkpoint);
void checkpoint_text_print_fingerprints(FILE *file, const struct checkpoint *checkpoint);
void checkpoint_text_print_since(FILE *file, const struct checkpoint *checkpoint);

#endif
