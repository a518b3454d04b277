/* Undoes what web pages and word processors do to a line of broker.ini: special spaces, invisible marks, curly quotes. */
#ifndef COMMON_TYPOGRAPHY_H
#define COMMON_TYPOGRAPHY_H

/* Returns the first typographic character in the text, or NULL. */
char *typography_find(char *text);

/* Replaces each typographic character with its ASCII form, or removes it. The text does not grow. */
void typography_undo(char *text);

#endif
