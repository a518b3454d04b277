/* The part of the settings that loggateway needs, in the form of common/gateway.h. */
#ifndef COMMON_GATEWAY_RULES_H
#define COMMON_GATEWAY_RULES_H

#include "common/config/settings.h"
#include "common/gateway.h"

/* Unused bytes of the result are zero. The caller frees it. Returns NULL if memory is out. */
struct gateway_rules *gateway_rules_build(const struct settings *settings);

#endif
