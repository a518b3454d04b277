/*
 * Access lists, and the identity of a socket's peer. The kernel keeps that identity with the socket, so every process that
 * receives a connection finds the same one. common/config/allow.h has the notation of the lists.
 */
#ifndef COMMON_ACCESS_H
#define COMMON_ACCESS_H

#include <stdbool.h>
#include <stdint.h>
#include <sys/types.h>

enum { ACCESS_ENTRIES_MAX = 16, ACCESS_TEXT_BYTES = 64 };

/*
 * Begins the abstract name of the private socket. The supervisor passes on only the gateway's connections to it. They are exempt
 * from all lists, because the gateway applies the lists to its own clients.
 */
#define ACCESS_PRIVATE_PREFIX "logbroker-private-"

enum access_kind { ACCESS_USER = 1, ACCESS_GROUP, ACCESS_IPV4, ACCESS_IPV6 };

/* A user, a group or a network. */
struct access_entry {
	uint8_t kind;		/* enum access_kind */
	uint8_t bits;		/* how many leading bits must match */
	uint8_t bytes[16];	/* the ID or the address, big-endian */
};

/* Unused bytes are zero, so memcmp compares two lists. */
struct access_list {
	uint8_t restricted;	/* 0: allows every peer */
	uint8_t count;
	struct access_entry entries[ACCESS_ENTRIES_MAX];
};

/* A zeroed peer matches no entry. */
struct access_peer {
	struct access_entry self;	/* the user on a Unix socket, the address on TCP */
	bool exempt;			/* connected to the private socket */
	uint32_t group_count;
	gid_t *groups;
};

struct access_entry access_make_id(enum access_kind kind, uint32_t id);

/* `address` is a struct in_addr or in6_addr. An IPv4-mapped network becomes an IPv4 network. */
struct access_entry access_make_network(enum access_kind kind, const void *address, int bits);

/* Writes "user:1000" or "10.0.0.0/8" into `text`, of ACCESS_TEXT_BYTES, and returns it. */
const char *access_describe(const struct access_entry *entry, char *text);

/* Returns 0, or -1 with errno. Call access_free_peer in both cases. */
int access_identify(int socket_fd, struct access_peer *peer);
void access_free_peer(struct access_peer *peer);

/* Checks the lengths in a list from another process. */
bool access_is_valid(const struct access_list *list);

bool access_is_listed(const struct access_list *list, const struct access_peer *peer);

static inline bool
access_allows(const struct access_list *list, const struct access_peer *peer)
{
	return !list->restricted || peer->exempt || access_is_listed(list, peer);
}

#endif
