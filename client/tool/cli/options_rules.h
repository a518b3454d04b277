/* Which options of `logbroker` need or exclude each other, and how many operands they leave. */
#ifndef CLIENT_OPTIONS_RULES_H
#define CLIENT_OPTIONS_RULES_H

#include "client/tool/cli/options.h"

/*
 * Returns OPTIONS_RUN, or reports the first broken rule and returns OPTIONS_WRONG. Call it before the missing values are
 * filled in, such as the address and the timeout, because the rules ask whether they were given.
 */
enum options_wish options_check_rules(const struct verb *verb, const struct options *options);

#endif
