/* See store.h. */
#include "common/service/store.h"

#include <fcntl.h>
#include <netinet/in.h>
#include <stddef.h>
#include <string.h>
#include <unistd.h>

#include "common/service/systemd.h"

/* The addresses of IPv4 and IPv6 both begin with the family and the port. */
enum { FAMILY_AND_PORT_BYTES = offsetof(struct sockaddr_in, sin_addr) };

void
store_collect(struct store *store)
{
	for (int i = 0; i < systemd_socket_count() && store->count < STORE_SOCKETS_MAX; i++)
		if (systemd_socket_named(i, STORE_SOCKET_NAME))
			store->sockets[store->count++] = (struct store_socket){ .descriptor = SYSTEMD_FIRST_FD + i };
}

/* Compares the first `length` bytes of the address. systemd may pass a socket that a failed start has just shut down. */
static bool
listens_at(int descriptor, const struct sockaddr *address, socklen_t length)
{
	struct sockaddr_storage bound = { 0 };
	int listens = 0;

	getsockopt(descriptor, SOL_SOCKET, SO_ACCEPTCONN, &listens, &(socklen_t){ sizeof(listens) });
	getsockname(descriptor, (struct sockaddr *)&bound, &(socklen_t){ sizeof(bound) });
	return listens == 1 && memcmp(&bound, address, length) == 0;
}

int
store_take(struct store *store, const struct sockaddr *address, socklen_t length)
{
	for (struct store_socket *stored = store->sockets; stored < store->sockets + store->count; stored++) {
		if (!stored->taken && listens_at(stored->descriptor, address, length)) {
			stored->taken = true;
			return fcntl(stored->descriptor, F_DUPFD_CLOEXEC, 0);
		}
	}
	return -1;
}

void
store_drop_untaken(struct store *store, const struct sockaddr *address)
{
	for (const struct store_socket *stored = store->sockets; stored < store->sockets + store->count; stored++)
		if (!stored->taken && (address == NULL || listens_at(stored->descriptor, address, FAMILY_AND_PORT_BYTES)))
			shutdown(stored->descriptor, SHUT_RDWR);
}

void
store_close(struct store *store, bool drop)
{
	while (store->count > 0) {
		int descriptor = store->sockets[--store->count].descriptor;

		if (drop)
			shutdown(descriptor, SHUT_RDWR);
		close(descriptor);
	}
}
