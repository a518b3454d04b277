/* `logbroker --complete WORD...`: the candidates for the scripts in etc/completion, from the tool's own tables. */
#ifndef CLIENT_COMPLETE_H
#define CLIENT_COMPLETE_H

#include "client/tool/cli/options.h"

/*
 * `words` are the arguments up to the cursor, without quotes: at least one, then NULL. Prints the candidates for the last
 * word, each as a line WORD, tab, DESCRIPTION. The line ":files", tab, PREFIX asks the shell to complete a file name after
 * that part of the word. Prints no errors, and exits if the broker does not answer in time.
 */
void complete_print(const struct verb *verbs, char *const *words);

#endif
