/*
 * The listening TCP sockets that systemd has kept from the previous start (FileDescriptorStoreMax=). While the service restarts,
 * new clients wait in their backlog. A socket is recognized by the address that it is bound to.
 *
 * A socket leaves the store by shutdown(2): that refuses its clients and frees its port, and systemd then closes its copy.
 */
#ifndef COMMON_STORE_H
#define COMMON_STORE_H

#include <stdbool.h>
#include <sys/socket.h>

#define STORE_SOCKET_NAME "stored"

/* The unit has the same limit. */
enum { STORE_SOCKETS_MAX = 64 };

struct store {
	int count;
	struct store_socket {
		int descriptor;
		bool taken;
	} sockets[STORE_SOCKETS_MAX];
};

/* Finds the stored sockets among those that systemd has passed. Call it before systemd_forget. */
void store_collect(struct store *store);

/* Returns a new descriptor of the stored socket with this address, or -1. Each socket is given out once. */
int store_take(struct store *store, const struct sockaddr *address, socklen_t length);

/* Shuts down the sockets that were not taken. With an `address`, only those of its family and port. */
void store_drop_untaken(struct store *store, const struct sockaddr *address);

/* Closes the descriptors. With `drop`, it first shuts all sockets down, also the taken ones. */
void store_close(struct store *store, bool drop);

#endif
