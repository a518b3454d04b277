/* Finds the file that a symbolic link names, so that a save replaces that file and keeps the link. Opens no file. */
#ifndef CLIENT_LINKS_H
#define CLIENT_LINKS_H

#include <stdbool.h>

/*
 * Sets *target if the path is a link; the caller frees it. The target need not exist, so another user could make root create any
 * file: if it `saves`, root follows such a link only into a directory of that user.
 * Reports a failure, and returns an enum tool_exit.
 */
int links_follow(const char *path, bool saves, char **target);

#endif
