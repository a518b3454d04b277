/*
 * relay PORT SERVER_PORT: forwards TCP connections on 127.0.0.1, and loses answers on demand.
 *
 * If the file "withhold" exists, the next answer to a client that has sent bulk data renames it to "withheld". That client gets
 * no more answers, and its connection closes when the test removes the file.
 */
#include <arpa/inet.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include <err.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

enum { BUFFER_BYTES = 65536, BULK_BYTES = 8192, PAUSE_US = 10000 };

struct link {
	int client, server;
	atomic_bool bulk;
};

static bool
withhold_answer(const struct link *link)
{
	if (!link->bulk || rename("withhold", "withheld") != 0)
		return false;
	while (access("withheld", F_OK) == 0)
		usleep(PAUSE_US);
	return true;
}

static void *
forward_requests(void *argument)
{
	struct link *link = argument;
	char buffer[BUFFER_BYTES];
	ssize_t bytes;

	while ((bytes = read(link->client, buffer, sizeof(buffer))) > 0) {
		if (bytes >= BULK_BYTES)
			link->bulk = true;
		if (send(link->server, buffer, (size_t)bytes, MSG_NOSIGNAL) != bytes)
			break;
	}
	shutdown(link->server, SHUT_RDWR);
	return NULL;
}

static void *
forward_answers(void *argument)
{
	struct link *link = argument;
	char buffer[BUFFER_BYTES];
	pthread_t requests;
	ssize_t bytes;

	if (pthread_create(&requests, NULL, forward_requests, link) != 0)
		errx(1, "cannot start a thread");
	while ((bytes = read(link->server, buffer, sizeof(buffer))) > 0)
		if (withhold_answer(link) || send(link->client, buffer, (size_t)bytes, MSG_NOSIGNAL) != bytes)
			break;
	shutdown(link->client, SHUT_RDWR);
	shutdown(link->server, SHUT_RDWR);
	pthread_join(requests, NULL);
	close(link->client);
	close(link->server);
	free(link);
	return NULL;
}

static int
open_socket(const char *port, bool listening)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons((uint16_t)strtol(port, NULL, 10)),
		.sin_addr.s_addr = htonl(INADDR_LOOPBACK) };
	int fd = socket(AF_INET, SOCK_STREAM, 0);

	if (fd < 0)
		err(1, "socket");
	setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &(int){ 1 }, sizeof(int));
	if (listening && (bind(fd, (struct sockaddr *)&address, sizeof(address)) != 0 || listen(fd, SOMAXCONN) != 0))
		err(1, "cannot listen on port %s", port);
	if (!listening && connect(fd, (struct sockaddr *)&address, sizeof(address)) != 0)
		shutdown(fd, SHUT_RDWR);
	return fd;
}

int
main(int argc, char **argv)
{
	int listener, client;

	if (argc != 3)
		errx(2, "usage: relay PORT SERVER_PORT");
	listener = open_socket(argv[1], true);
	while ((client = accept(listener, NULL, NULL)) >= 0) {
		struct link *link = calloc(1, sizeof(*link));
		pthread_t thread;

		if (link == NULL)
			err(1, "calloc");
		link->client = client;
		link->server = open_socket(argv[2], false);
		if (pthread_create(&thread, NULL, forward_answers, link) != 0)
			errx(1, "cannot start a thread");
		pthread_detach(thread);
	}
	err(1, "accept");
}
