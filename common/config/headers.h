/* Checks values that stand for parts of HTTP requests: allow_origin, allow_host, ignore_parameters and content_type. */
#ifndef COMMON_HEADERS_H
#define COMMON_HEADERS_H

#include "common/config/values.h"

/*
 * `kind` is VALUE_ORIGINS, VALUE_HOSTS, VALUE_PARAMETERS or VALUE_MEDIA_TYPE. Returns NULL, or what is wrong. Then `word`, of
 * GATEWAY_TEXT_BYTES, holds the entry at fault.
 */
const char *headers_check(enum value_kind kind, const char *text, char *word);

#endif
