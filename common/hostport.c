/* See hostport.h. */
#include "common/hostport.h"

#include <sys/un.h>

#include <arpa/inet.h>
#include <ctype.h>
#include <stdbool.h>
#include <stdio.h>
#include <string.h>

#include "common/number.h"

#define HOSTPORT_DEFAULT_HOST "127.0.0.1"
#define HOSTPORT_DEFAULT_PORT "9092"

enum { HOSTPORT_PORT_BYTES = 6 };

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
	return strlen(port) >= HOSTPORT_PORT_BYTES || number_parse(port, 65535) < 1 ?
	    "the port must be a number from 1 to 65535" : NULL;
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
split_at_port(struct hostport *parts)
{
	char *text = parts->text, *end;

	parts->host = text;
	parts->port = HOSTPORT_DEFAULT_PORT;
	if (text[0] == '[') {
		end = strchr(text, ']');
		if (end == NULL || (end[1] != '\0' && end[1] != ':'))
			return "an IPv6 address needs brackets: [v6]:port";
		parts->host++;
		*end++ = '\0';
	} else if (strchr(text, ':') != strrchr(text, ':')) {
		return check_colons(text);
	} else if (text[0] == ':' || text[strspn(text, "0123456789")] == '\0') {
		parts->host = HOSTPORT_DEFAULT_HOST;
		parts->port = skip_prefix(text, ":");
		return check_port(parts->port);
	} else {
		end = strchrnul(text, ':');
	}
	if (*end == ':')
		parts->port = end + 1;
	*end = '\0';
	if (parts->host[0] == '\0' || strlen(parts->host) >= HOSTPORT_HOST_BYTES)
		return "the host must have 1 to 255 characters";
	return check_port(parts->port);
}

static const char *
split_host(const char *text, struct hostport *parts)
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

const char *
hostport_parse(const char *text, struct hostport *parts)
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
