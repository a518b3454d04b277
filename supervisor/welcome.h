/* What --dev prints for the user: commands to paste into a shell, and the address of the live page. */
#ifndef SUPERVISOR_WELCOME_H
#define SUPERVISOR_WELCOME_H

#include <stdbool.h>
#include <stdio.h>

#include "common/config/settings.h"

/* True if the path needs no quotes. */
bool welcome_is_plain(const char *path);

/* Writes the text with '?' for each control character. */
void welcome_put_text(FILE *to, const char *text);

/* Prints to stdout. The last three are bound addresses; `gateway` may be NULL. The control socket's path must be plain. */
void welcome_print(const struct settings *settings, const char *directory, const char *address, const char *http,
    const char *gateway);

#endif
