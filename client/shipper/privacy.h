/* Keeps the journal out of a topic that every client may read. */
#ifndef SHIPPER_PRIVACY_H
#define SHIPPER_PRIVACY_H

#include "client/shipper/target.h"

/* Returns if the open target's topic has a rule for readers. Otherwise prints the lines to add, and exits. */
void privacy_require_rule(const struct target *target);

#endif
