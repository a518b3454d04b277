/* The end of a connection in the supervisor; see connection.h. */
#include "supervisor/workers/connection.h"

#include <errno.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/clock.h"
#include "common/roster.h"

enum {
	CLOSE_READS = 64,		/* of CLOSE_READ_BYTES: more than a socket's buffer usually holds */
	CLOSE_READ_BYTES = 64 * 1024,
};

void
connection_shut_down(const struct connection *connection)
{
	uint8_t frame[CODEC_CLOSING_BYTES];

	codec_put_closing(frame, connection->message.last_executed, CODEC_CLOSING);
	/* Fails on a socket that is shut down already, and on one that is full of unread answers. */
	if (connection->message.closing_wanted)
		send(connection->socket, frame, sizeof(frame), MSG_DONTWAIT | MSG_NOSIGNAL);
	shutdown(connection->socket, SHUT_WR);
}

/* Returns true while the client may send more. */
static bool
discard_input(int socket)
{
	static char discarded[CLOSE_READ_BYTES];
	ssize_t n = 1;

	for (int i = 0; i < CLOSE_READS && n > 0; i++)
		n = recv(socket, discarded, sizeof(discarded), MSG_DONTWAIT);
	return n > 0 || (n < 0 && errno == EAGAIN);
}

void
connection_await_end(const struct connection *connection, int64_t deadline_ns)
{
	struct pollfd input = { .fd = connection->socket, .events = POLLIN };
	int64_t left_ns;

	while (connection->message.closing_wanted && discard_input(connection->socket) &&
	    (left_ns = deadline_ns - clock_now_ns()) > 0)
		poll(&input, 1, (int)(left_ns / CLOCK_NS_PER_MS) + 1);
}

void
connection_close(const struct connection *connection)
{
	connection_shut_down(connection);
	discard_input(connection->socket);
	roster_remove(connection->message.roster_root);
	close(connection->socket);
	if (connection->memfd >= 0)
		close(connection->memfd);
}
