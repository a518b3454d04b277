/* The table of options.c, for shell completion. */
#ifndef CLIENT_OPTIONS_TABLE_H
#define CLIENT_OPTIONS_TABLE_H

#include "client/tool/options.h"

/* Several options may have one name, for different verbs. */
struct option {
	const char *name;	/* with its dashes: one before a letter, two before a word */
	const char *argument;	/* NULL: takes none */
	unsigned verbs;
	const char *(*set)(struct options *options, const char *value);		/* NULL: read_option handles it */
	const char *const *keywords;	/* NULL, or a list that ends with NULL; the setter may refuse some */
	const char *help;
};

/* Iterates over the options of `verb` (NULL: those allowed before the verb). Pass NULL first; returns NULL at the end. */
const struct option *options_next(const struct verb *verb, const struct option *previous);

/* Finds the option in `text`, preferably one of `verb`. *attached becomes the value in the same word, or NULL. */
const struct option *options_find(const char *text, const struct verb *verb, const char **attached);

const struct verb *options_find_verb(const struct verb *verbs, const char *name);

/* Without -b, takes the address from the environment or the default. */
void options_choose_address(struct options *options);

#endif
