/* The notation of one address in broker.ini: host:port, [v6]:port or unix:/path. Resolves no names. */
#ifndef COMMON_ADDRESS_H
#define COMMON_ADDRESS_H

#include "common/config/settings.h"

/*
 * Parses `length` bytes. Returns NULL, or what is wrong with them. In both cases the caller frees address->text, which holds
 * the other strings too; it is NULL if memory is out.
 */
const char *address_parse(const char *text, size_t length, struct settings_address *address);

/* Would both bind to the same place? Port 0 never collides. */
bool address_collides(const struct settings_address *a, const struct settings_address *b);

void address_free_list(struct settings_address *list, int count);

#endif
