/* The options of `logbroker`: their names, help texts and values. options.c and the shell completion read this table. */
#ifndef CLIENT_OPTIONS_TABLE_H
#define CLIENT_OPTIONS_TABLE_H

#include "client/tool/cli/options.h"

enum { OPTIONS_ROWS_MAX = 128, OPTIONS_BATCH_RECORDS_MAX = 1000000 };

enum option_type {
	OPTION_BUILT_IN,	/* options_read handles it */
	OPTION_FLAG,		/* a bool; the option takes no value */
	OPTION_TEXT,		/* any string */
	OPTION_NONEMPTY,	/* a string that is not empty */
	OPTION_POSITIVE,	/* an int32_t from 1 to `max` */
	OPTION_SETTER,		/* `set` checks and stores the value */
	OPTION_REPEATED,	/* `set` adds the value to a list */
};

/* How an option is stored. The table's macros fill it in, and check the field's type. */
struct option_target {
	enum option_type type;
	int32_t max;
	size_t field;		/* an offset in struct options */
	const char *problem;	/* the message for a bad value: "must be ..." */
	const char *(*set)(struct options *options, const char *value);
};

/* Several options may have one name, for different verbs. */
struct option {
	const char *name;	/* with its dashes: one before a letter, two before a word */
	const char *argument;	/* NULL: takes none */
	unsigned verbs;
	struct option_target target;
	const char *const *keywords;	/* NULL, or a list that ends with NULL; the setter may refuse some */
	const char *help;
};

/* Iterates over the options of `verb` (NULL: those allowed before the verb). Pass NULL first; returns NULL at the end. */
const struct option *options_next(const struct verb *verb, const struct option *previous);

/* Finds the option in `text`, preferably one of `verb`. *attached becomes the value in the same word, or NULL. */
const struct option *options_find(const char *text, const struct verb *verb, const char **attached);

/* Returns "--broker" for -b, or the option's own name if it has no other. */
const char *options_find_long_name(const struct option *option);

/* Returns the index of the first row with this option's name. It is below OPTIONS_ROWS_MAX. */
size_t options_find_first_row(const struct option *option);

/* Returns true if the option is allowed before the verb. */
bool options_is_for_all(const struct option *option);

/* Stores the value, which is NULL for a flag. Returns NULL, or what is wrong with the value. */
const char *options_set(const struct option *option, const char *value, struct options *options);

/* Like options_set for -p N. */
const char *options_set_partition(struct options *options, const char *value);

#endif
