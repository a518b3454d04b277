/*
 * Addresses of brokers, in the forms that people type.
 */
#include "client/lib/connection/address.h"

#include <sys/un.h>

#include <errno.h>
#include <netdb.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdlib.h>
#include <string.h>

#include "client/lib/error.h"
#include "common/hostport.h"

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
resolve_host(const char *text, const struct hostport *parts, struct lb_address_list *list, struct lb_error *error)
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
parse(const char *text, struct hostport *parts, struct lb_error *error)
{
	const char *problem;

	if (text == NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1,
		    "the broker address is missing; write host:port, [v6]:port or unix:/path");
	problem = hostport_parse(text, parts);
	if (problem != NULL)
		return lb_error_set(error, LB_INVALID_ARGUMENT, NULL, -1, -1, "\"%.200s\" is not a broker address: %s", text,
		    problem);
	return LB_OK;
}

enum lb_code
lb_address_check(const char *text, struct lb_error *error)
{
	struct hostport parts;

	return parse(text, &parts, error);
}

enum lb_code
lb_address_resolve(const char *text, struct lb_address_list *list, struct lb_error *error)
{
	struct hostport parts = { 0 };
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
