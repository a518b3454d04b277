/*
 * Addresses of brokers, in the forms that people type.
 */
#include "client/lib/connection/address.h"

#include <sys/un.h>

#include <arpa/inet.h>
#include <ctype.h>
#include <errno.h>
#include <netdb.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/error.h"
#include "common/number.h"

#define ADDRESS_DEFAULT_HOST "127.0.0.1"
#define ADDRESS_DEFAULT_PORT "9092"

enum { ADDRESS_HOST_BYTES = 256, ADDRESS_PORT_BYTES = 6 };

struct address_parts {
	const char *path;	/* of a Unix socket; NULL: host and port */
	const char *host, *port;
	char text[ADDRESS_HOST_BYTES + sizeof("[]:65535/")];	/* holds host and port */
};

static const char *
skip_prefix(const char *text, const char *prefix)
{
	return strncasecmp(text, prefix, strlen(prefix)) == 0 ? text + strlen(prefix) : text;
}

/* Returns NULL, or what is wrong; so do the other check and split functions. */
static const char *
check_path(const char *path)
{
	struct sockaddr_un un;

	if (path[0] != '/' && path[0] != '@' && strncmp(path, "./", 2) != 0 && strncmp(path, "../", 3) != 0)
		return "a Unix socket needs an absolute path, unix:/path, or one that begins with ./";
	return strlen(path) < sizeof(un.sun_path) ? NULL : "the path of a Unix socket has at most 107 bytes";
}

static const char *
check_port(const char *port)
{
	return strlen(port) >= ADDRESS_PORT_BYTES || number_parse(port, 65535) < 1 ? "the port must be a number from 1 to 65535" : NULL;
}

static bool
is_ipv6(const char *text)
{
	struct in6_addr address;

	return inet_pton(AF_INET6, text, &address) == 1;
}

/* Without brackets, "::1" is a host, but "::1:9092" could also be a host and a port. */
static const char *
check_colons(char *text)
{
	char *colon = strrchr(text, ':');
	bool may_have_port;

	*colon = '\0';
	may_have_port = is_ipv6(text);
	*colon = ':';
	if (may_have_port)
		return "an IPv6 address needs brackets: [v6]:port";
	return is_ipv6(text) ? NULL : "it has more than one colon; write host:port or [v6]:port";
}

static const char *
split_at_port(struct address_parts *parts)
{
	char *text = parts->text, *end;

	parts->host = text;
	parts->port = ADDRESS_DEFAULT_PORT;
	if (text[0] == '[') {
		end = strchr(text, ']');
		if (end == NULL || (end[1] != '\0' && end[1] != ':'))
			return "an IPv6 address needs brackets: [v6]:port";
		parts->host++;
		*end++ = '\0';
	} else if (strchr(text, ':') != strrchr(text, ':')) {
		return check_colons(text);
	} else if (text[0] == ':' || text[strspn(text, "0123456789")] == '\0') {
		parts->host = ADDRESS_DEFAULT_HOST;
		parts->port = skip_prefix(text, ":");
		return check_port(parts->port);
	} else {
		end = strchrnul(text, ':');
	}
	if (*end == ':')
		parts->port = end + 1;
	*end = '\0';
	if (parts->host[0] == '\0' || strlen(parts->host) >= ADDRESS_HOST_BYTES)
		return "the host must have 1 to 255 characters";
	return check_port(parts->port);
}

static const char *
split_host(const char *text, struct address_parts *parts)
{
	size_t length = strlen(text);

	while (length > 0 && (isspace((unsigned char)text[length - 1]) || text[length - 1] == '/'))
		length--;
	if (length == 0)
		return "it is empty; write host:port, [v6]:port or unix:/path";
	if (length >= sizeof(parts->text))
		return "the host must have 1 to 255 characters";
	snprintf(parts->text, sizeof(parts->text), "%.*s", (int)length, text);
	if (strpbrk(parts->text, ", \t") != NULL)
		return "write one address without blanks, not a list";
	if (strchr(parts->text, '@') != NULL)
		return "an address has no user name or password";
	if (strchr(parts->text, '/') != NULL)
		return "a host has no path, and the path of a Unix socket begins with / or ./";
	return split_at_port(parts);
}

static const char *
split(const char *text, struct address_parts *parts)
{
	const char *path;

	text += strspn(text, " \t");
	path = skip_prefix(text, "unix:");
	if (path != text || text[0] == '/' || text[0] == '.') {
		parts->path = strncmp(path, "///", 3) == 0 ? path + 2 : path;
		return check_path(parts->path);
	}
	parts->path = NULL;
	text = skip_prefix(text, "tcp://");
	if (strstr(text, "://") != NULL)
		return "the broker has its own protocol, so only tcp:// and unix:// may precede an address";
	return split_host(text, parts);
}

static bool
list_alloc(struct lb_address_list *list, size_t count)
{
	list->count = 0;
	list->entries = calloc(count, sizeof(*list->entries));
	list->lengths = calloc(count, sizeof(*list->lengths));
	if (list->entries != NULL && list->lengths != NULL)
		return true;
	lb_address_free(list);
	return false;
}

static void
list_add(struct lb_address_list *list, const void *address, socklen_t length)
{
	memcpy(&list->entries[list->count], address, length);
	list->lengths[list->count] = length;
	list->count++;
}

static enum lb_code
no_memory(const char *text, struct lb_error *error)
{
	return lb_error_set(error, LB_NO_MEMORY, NULL, -1, -1, "%.200s: out of memory", text);
}

static enum lb_code
resolve_unix(const char *text, const char *path, struct lb_address_list *list, struct lb_error *error)
{
	struct sockaddr_un un = { .sun_family = AF_UNIX };

	memcpy(un.sun_path, path, strlen(path) + 1);
	if (!list_alloc(list, 1))
		return no_memory(text, error);
	/* An abstract name begins with a NUL and has none at its end. */
	if (path[0] == '@')
		un.sun_path[0] = '\0';
	list_add(list, &un, path[0] == '@' ? offsetof(struct sockaddr_un, sun_path) + strlen(path) : sizeof(un));
	return LB_OK;
}

static enum lb_code
resolve_host(const char *text, const struct address_parts *parts, struct lb_address_list *list, struct lb_error *error)
{
	struct addrinfo hints = { .ai_family = AF_UNSPEC, .ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICSERV };
	struct addrinfo *found;
	size_t count = 0;
	int problem = getaddrinfo(parts->host, parts->port, &hints, &found);

	if (problem == EAI_MEMORY)
		return no_memory(text, error);
	if (problem != 0)
		return lb_error_set(error, LB_CANNOT_CONNECT, NULL, -1, -1,
		    "%.200s: cannot resolve the host \"%.200s\": %s",
		    text, parts->host, problem == EAI_SYSTEM ? strerror(errno) : gai_strerror(problem));
	for (struct addrinfo *info = found; info != NULL; info = info->ai_next)
		count++;
	if (!list_alloc(list, count)) {
		freeaddrinfo(found);
		return no_memory(text, error);
	}
	for (struct addrinfo *info = found; info != NULL; info = info->ai_next)
		list_add(list, info->ai_addr, info->ai_addrlen);
	freeaddrinfo(found);
	return LB_OK;
}

static enum lb_code
parse(const char *text, struct address_parts *parts, struct lb_error *error)
{
	const char *problem;

	if (text == NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1,
		    "the broker address is missing; write host:port, [v6]:port or unix:/path");
	problem = split(text, parts);
	if (problem != NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1, "\"%.200s\" is not a broker address: %s", text,
		    problem);
	return LB_OK;
}

enum lb_code
lb_address_check(const char *text, struct lb_error *error)
{
	struct address_parts parts;

	return parse(text, &parts, error);
}

enum lb_code
lb_address_resolve(const char *text, struct lb_address_list *list, struct lb_error *error)
{
	struct address_parts parts = { 0 };
	enum lb_code code = parse(text, &parts, error);

	if (code != LB_OK)
		return code;
	return parts.path != NULL ? resolve_unix(text, parts.path, list, error) : resolve_host(text, &parts, list, error);
}

void
lb_address_free(struct lb_address_list *list)
{
	free(list->entries);
	free(list->lengths);
	*list = (struct lb_address_list){ 0 };
}
