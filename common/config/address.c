/* Parses and compares addresses; see address.h. */
#include "common/config/address.h"

#include <arpa/inet.h>
#include <stdlib.h>
#include <string.h>

#include "common/config/values.h"
#include "common/number.h"

static const char *
parse_port(char *text, struct settings_address *address)
{
	const char *end = text;

	if (*text == '\0')
		return "names no port";
	if (number_take(&end, 65535) < 0 && end > text)
		return "has a port above 65535";
	while (text[0] == '0' && text + 1 < end)
		text++;
	address->port = text;
	return *end != '\0' ? "has a port that is not a number" : NULL;
}

/* A zone ("%eth0") may follow the address. */
static const char *
parse_v6(char *text, struct settings_address *address)
{
	char *end = strchr(text, ']'), bare[INET6_ADDRSTRLEN];
	int length = (int)strcspn(text, "%]");
	struct in6_addr v6;

	if (end == NULL || end[1] != ':')
		return "is not [v6]:port";
	*end = '\0';
	address->host = text;
	if (snprintf(bare, sizeof(bare), "%.*s", length, text) >= (int)sizeof(bare) || strcmp(text + length, "%") == 0 ||
	    inet_pton(AF_INET6, bare, &v6) != 1)
		return "is not an IPv6 address";
	return parse_port(end + 2, address);
}

/* A host of only digits and dots must be a complete IPv4 address: "127.1" is refused. */
static const char *
parse_host_port(char *text, struct settings_address *address)
{
	char *colon = strrchr(text, ':');
	struct in_addr v4;

	if (colon == NULL)
		return "names no port";
	*colon = '\0';
	address->host = text;
	if (*text == '\0')
		return "names no host (0.0.0.0 is every IPv4 address, [::] every IPv6 address)";
	if (strchr(text, ':') != NULL)
		return "has more than one ':' (put an IPv6 address in brackets: [::1]:9092)";
	if (text[strspn(text, "0123456789.")] == '\0' && inet_pton(AF_INET, text, &v4) != 1)
		return "is not an IPv4 address";
	if (text[strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789.-_")] != '\0')
		return "has a host name with characters other than A-Z a-z 0-9 . - _";
	return parse_port(colon + 1, address);
}

const char *
address_parse(const char *text, size_t length, struct settings_address *address)
{
	char *parts;

	*address = (struct settings_address){ .text = calloc(2, length + 1) };
	if (address->text == NULL)
		return NULL;
	memcpy(address->text, text, length);
	parts = memcpy(address->text + length + 1, text, length);
	if (strncmp(parts, "unix:", 5) != 0)
		return *parts == '[' ? parse_v6(parts + 1, address) : parse_host_port(parts, address);
	address->path = parts + 5;
	if (address->path[0] == '@')
		return "is an abstract socket, which any local user could take or reach";
	if (strlen(address->path) > VALUE_SOCKET_PATH_MAX)
		return "is too long for a Unix socket (its path has at most 107 bytes)";
	return *address->path == '\0' ? "names no path" : NULL;
}

bool
address_collides(const struct settings_address *a, const struct settings_address *b)
{
	struct in6_addr x, y;

	if (a->path != NULL || b->path != NULL)
		return strcmp(a->text, b->text) == 0;
	if (strcmp(a->port, b->port) != 0 || strcmp(a->port, "0") == 0)
		return false;
	return strcasecmp(a->host, b->host) == 0 ||
	    (inet_pton(AF_INET6, a->host, &x) == 1 && inet_pton(AF_INET6, b->host, &y) == 1 && IN6_ARE_ADDR_EQUAL(&x, &y));
}

void
address_free_list(struct settings_address *list, int count)
{
	for (int i = 0; i < count; i++)
		free(list[i].text);
	free(list);
}
