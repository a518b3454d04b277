/* Prepares a path for a shell command that a message prints. */
#ifndef COMMON_QUOTE_H
#define COMMON_QUOTE_H

/*
 * Returns the text that a shell reads as `path` if it stands between single quotes. It has no control character, because a log
 * line would replace that. The caller frees it. Returns nullptr without memory.
 */
char *quote_escape(const char *path);

#endif
