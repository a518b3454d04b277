/* Identifies peers and matches them against access lists; see access.h. */
#include "common/access.h"

#include <arpa/inet.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/un.h>

#include "common/bytes.h"

struct access_entry
access_make_id(enum access_kind kind, uint32_t id)
{
	struct access_entry entry = { .kind = (uint8_t)kind, .bits = 32 };

	bytes_put_u32(entry.bytes, id);
	return entry;
}

struct access_entry
access_make_network(enum access_kind kind, const void *address, int bits)
{
	static const uint8_t mapped[12] = { [10] = 0xff, [11] = 0xff };
	struct access_entry entry = { .kind = (uint8_t)kind, .bits = (uint8_t)bits };

	if (kind == ACCESS_IPV6 && bits >= 96 && memcmp(address, mapped, sizeof(mapped)) == 0)
		return access_make_network(ACCESS_IPV4, (const uint8_t *)address + sizeof(mapped), bits - 96);
	memcpy(entry.bytes, address, kind == ACCESS_IPV4 ? 4 : 16);
	return entry;
}

const char *
access_describe(const struct access_entry *entry, char *text)
{
	bool is_v4 = entry->kind == ACCESS_IPV4;

	if (entry->kind == ACCESS_USER || entry->kind == ACCESS_GROUP) {
		snprintf(text, ACCESS_TEXT_BYTES, "%s:%u", entry->kind == ACCESS_USER ? "user" : "group",
		    bytes_get_u32(entry->bytes));
		return text;
	}
	inet_ntop(is_v4 ? AF_INET : AF_INET6, entry->bytes, text, ACCESS_TEXT_BYTES);
	if (entry->bits < (is_v4 ? 32 : 128))
		snprintf(text + strlen(text), ACCESS_TEXT_BYTES - strlen(text), "/%d", entry->bits);
	return text;
}

static int
read_option(int fd, int option, void *to, socklen_t size)
{
	return getsockopt(fd, SOL_SOCKET, option, to, &size);
}

static bool
is_private(int fd)
{
	static const char prefix[] = "\0" ACCESS_PRIVATE_PREFIX;
	struct sockaddr_un name = { 0 };
	socklen_t size = sizeof(name);

	return getsockname(fd, (struct sockaddr *)&name, &size) == 0 && memcmp(name.sun_path, prefix, sizeof(prefix) - 1) == 0;
}

static int
read_credentials(int fd, struct access_peer *peer)
{
	struct ucred credentials;
	socklen_t size = 0;

	if (read_option(fd, SO_PEERCRED, &credentials, sizeof(credentials)) != 0 ||
	    (getsockopt(fd, SOL_SOCKET, SO_PEERGROUPS, NULL, &size) != 0 && errno != ERANGE))
		return -1;
	peer->groups = malloc(sizeof(gid_t) + size);
	if (peer->groups == NULL || read_option(fd, SO_PEERGROUPS, peer->groups + 1, size) != 0)
		return -1;
	peer->groups[0] = credentials.gid;
	peer->group_count = (uint32_t)(1 + size / sizeof(gid_t));
	peer->self = access_make_id(ACCESS_USER, credentials.uid);
	peer->exempt = is_private(fd);
	return 0;
}

/* Unlike getpeername, SO_PEERNAME works after a reset, when the socket may still hold requests. */
int
access_identify(int socket_fd, struct access_peer *peer)
{
	struct sockaddr_in v4;
	struct sockaddr_in6 v6;
	int domain;

	*peer = (struct access_peer){ 0 };
	if (read_option(socket_fd, SO_DOMAIN, &domain, sizeof(domain)) != 0)
		return -1;
	if (domain == AF_INET && read_option(socket_fd, SO_PEERNAME, &v4, sizeof(v4)) == 0)
		peer->self = access_make_network(ACCESS_IPV4, &v4.sin_addr, 32);
	else if (domain == AF_INET6 && read_option(socket_fd, SO_PEERNAME, &v6, sizeof(v6)) == 0)
		peer->self = access_make_network(ACCESS_IPV6, &v6.sin6_addr, 128);
	else
		return domain == AF_UNIX ? read_credentials(socket_fd, peer) : -1;
	return 0;
}

void
access_free_peer(struct access_peer *peer)
{
	free(peer->groups);
	*peer = (struct access_peer){ 0 };
}

bool
access_is_valid(const struct access_list *list)
{
	for (int i = 0; i < ACCESS_ENTRIES_MAX; i++)
		if (list->entries[i].bits > 128)
			return false;
	return list->count <= ACCESS_ENTRIES_MAX;
}

static bool
has_group(const struct access_peer *peer, gid_t group)
{
	for (uint32_t i = 0; i < peer->group_count; i++)
		if (peer->groups[i] == group)
			return true;
	return false;
}

static bool
matches_peer(const struct access_entry *entry, const struct access_peer *peer)
{
	size_t whole = entry->bits / 8, rest = entry->bits % 8;

	if (entry->kind == ACCESS_GROUP)
		return has_group(peer, bytes_get_u32(entry->bytes));
	return entry->kind == peer->self.kind && memcmp(entry->bytes, peer->self.bytes, whole) == 0 &&
	    (rest == 0 || (entry->bytes[whole] ^ peer->self.bytes[whole]) >> (8 - rest) == 0);
}

bool
access_is_listed(const struct access_list *list, const struct access_peer *peer)
{
	for (int i = 0; i < list->count; i++)
		if (matches_peer(&list->entries[i], peer))
			return true;
	return false;
}
