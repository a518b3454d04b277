/* See guard.h. */
#include "common/config/guard.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>

#include "common/config/values.h"

enum { NAME_BYTES = 256 };

bool
guard_is_listed(const char *list, const char *word)
{
	size_t size;

	for (; (size = value_find_word(&list)) > 0; list += size)
		if (strlen(word) == size && strncasecmp(list, word, size) == 0)
			return true;
	return false;
}

bool
guard_allows_origin(const char *allow_origin, const char *origin)
{
	return guard_is_listed(allow_origin, "*") || guard_is_listed(allow_origin, origin);
}

static bool
is_address(const char *name)
{
	char inner[INET6_ADDRSTRLEN], end;
	struct in6_addr address;

	if (sscanf(name, "[%45[^]]%c", inner, &end) == 2 && end == ']')
		return inet_pton(AF_INET6, inner, &address) == 1;
	return inet_pton(AF_INET, name, &address) == 1;
}

bool
guard_allows_host(const char *allow_host, const char *host, bool any_address)
{
	size_t size = host[0] == '[' ? strcspn(host, "]") + 1 : strcspn(host, ":");
	char name[NAME_BYTES];
	struct in_addr address;

	if (size >= sizeof(name))
		return false;
	memcpy(name, host, size);
	name[size] = '\0';
	if (any_address && is_address(name))
		return true;
	if (inet_pton(AF_INET, name, &address) == 1 && ntohl(address.s_addr) >> 24 == IN_LOOPBACKNET)
		return true;
	return guard_is_listed("localhost localhost. [::1]", name) || guard_is_listed(allow_host, name);
}
