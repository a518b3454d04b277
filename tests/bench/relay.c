/* A bare gateway and a bare worker for one client that sends small requests in turn. They parse nothing. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

static char input[4096];

/* Waits in epoll without a timeout, as a server does. Reads into `input` and returns the descriptor, or -1 at end of input. */
static int
receive_next(int epoll_fd)
{
	struct epoll_event event;

	if (epoll_wait(epoll_fd, &event, 1, -1) != 1)
		err(1, "wait for input");
	return read(event.data.fd, input, sizeof(input)) > 0 ? event.data.fd : -1;
}

static void
store_records(int gateway)
{
	int epoll_fd = epoll_create1(0), file = io_open_scratch(0);

	io_watch(epoll_fd, gateway, gateway);
	while (receive_next(epoll_fd) != -1) {
		if (write(file, input, RECORD_HEADER_BYTES + RECORD_BYTES) != RECORD_HEADER_BYTES + RECORD_BYTES)
			err(1, "write the scratch file");
		io_send(gateway, input, ACK_BYTES);
	}
}

static void
relay_requests(int client, int worker)
{
	static const char answer[] = "HTTP/1.1 204 No Content\r\n\r\n";
	int epoll_fd = epoll_create1(0), ready;

	io_watch(epoll_fd, client, client);
	io_watch(epoll_fd, worker, worker);
	while ((ready = receive_next(epoll_fd)) != -1) {
		if (ready == client)
			io_send(worker, input, RECORD_HEADER_BYTES + RECORD_BYTES);
		else
			io_send(client, answer, sizeof(answer) - 1);
	}
	close(epoll_fd);
	close(client);
}

void
relay_serve(const long *arguments)
{
	int port, listener = io_listen(&port), ends[2];

	(void)arguments;
	if (socketpair(AF_UNIX, SOCK_STREAM, 0, ends) != 0)
		err(1, "connect the bare worker");
	if (io_fork() == 0) {
		close(ends[0]);
		store_records(ends[1]);
		return;
	}
	printf("ready %d\n", port);
	for (;;)
		relay_requests(io_accept(listener), ends[0]);
}
