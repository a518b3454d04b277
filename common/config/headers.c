/* Checks origins, host names, parameter names and media types; see headers.h. */
#include "common/config/headers.h"

#include <stdio.h>
#include <string.h>

#include "common/gateway.h"
#include "common/number.h"

#define ALPHANUMERIC "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"

/* Returns the length of the host name or [v6] address at the start of `text`. */
static size_t
measure_host(const char *text)
{
	size_t length;

	if (*text != '[')
		return strspn(text, ALPHANUMERIC ".-_");
	length = 1 + strspn(text + 1, "0123456789ABCDEFabcdef:.");
	return length > 1 && text[length] == ']' ? length + 1 : 0;
}

static const char *
check_host(const char *word)
{
	const char *rest = word + measure_host(word);

	if (strcasecmp(word, "none") == 0)
		return "cannot be part of a list";
	if (*rest == ':' && rest > word)
		return "has a scheme or a port; write only the host name";
	return *rest != '\0' ? "is not a host name" : NULL;
}

static const char *
check_origin(const char *word)
{
	size_t scheme = strspn(word, ALPHANUMERIC "+-.");
	const char *host, *rest;
	int64_t port;

	if (strcmp(word, "*") == 0)
		return NULL;
	if (scheme == 0 || strncmp(word + scheme, "://", 3) != 0)
		return "has no scheme; begin it with https:// or http://";
	host = word + scheme + 3;
	rest = host + measure_host(host);
	if (rest == host || strchr(":/", *rest) == NULL)
		return "has no valid host name";
	if (strchr(rest, '/') != NULL)
		return "has a trailing slash or a path, which browsers do not send; remove it";
	if (*rest == '\0')
		return NULL;
	if (rest[1] == '0' || (port = number_parse(rest + 1, 65535)) < 0)
		return "has an invalid port";
	if ((port == 80 && strncasecmp(word, "http:", 5) == 0) || (port == 443 && strncasecmp(word, "https:", 6) == 0))
		return "has the default port, which browsers do not send; remove it";
	return NULL;
}

static const char *
check_parameter(const char *word)
{
	if (strcasecmp(word, "none") == 0)
		return "cannot be part of a list";
	return word[strspn(word, ALPHANUMERIC "._-~$:@[]")] != '\0' ? "is not a parameter's name; omit ?, = and wildcards" : NULL;
}

static const char *
check_media_type(const char *text)
{
	static const char token[] = ALPHANUMERIC "!#$&^_.+-";
	size_t type = strspn(text, token), subtype = text[type] == '/' ? strspn(text + type + 1, token) : 0;

	for (const char *next = text; *next != '\0'; next++)
		if (*next < ' ' || *next > '~')
			return "has a character that is not printable ASCII";
	return type == 0 || subtype == 0 || strchr(";", text[type + 1 + subtype]) == NULL ? "is not a media type" : NULL;
}

const char *
headers_check(enum value_kind kind, const char *text, char *word)
{
	const char *wrong = "is empty";
	size_t length;

	snprintf(word, GATEWAY_TEXT_BYTES, "%s", text);
	if (kind == VALUE_MEDIA_TYPE)
		return check_media_type(text);
	for (; (length = value_find_word(&text)) > 0; text += length) {
		snprintf(word, GATEWAY_TEXT_BYTES, "%.*s", (int)length, text);
		wrong = kind == VALUE_ORIGINS ? check_origin(word) : kind == VALUE_HOSTS ? check_host(word) : check_parameter(word);
		if (wrong != NULL)
			break;
	}
	return wrong;
}
