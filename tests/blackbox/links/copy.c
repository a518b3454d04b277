/*
 * A plain TCP copy: the baseline of rates.sh.
 *
 *     copy receive ADDRESS          discards one stream; prints "ready" when it listens
 *     copy send ADDRESS <FILE       ends when the receiver has read everything
 */
#include <arpa/inet.h>
#include <err.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

enum { PORT = 7000 };

static char buffer[1 << 20];

static void
read_to_end(int fd)
{
	ssize_t size;

	while ((size = read(fd, buffer, sizeof(buffer))) != 0)
		if (size == -1)
			err(1, "read");
}

static void
receive_stream(int listener, const struct sockaddr_in *address)
{
	int fd;

	if (bind(listener, (const struct sockaddr *)address, sizeof(*address)) == -1 || listen(listener, 1) == -1)
		err(1, "listen");
	if (puts("ready") == EOF || fflush(stdout) == EOF || (fd = accept(listener, NULL, NULL)) == -1)
		err(1, "accept");
	read_to_end(fd);
	close(fd);
}

static void
send_stream(int fd, const struct sockaddr_in *address)
{
	ssize_t size;

	if (connect(fd, (const struct sockaddr *)address, sizeof(*address)) == -1)
		err(1, "connect");
	while ((size = read(STDIN_FILENO, buffer, sizeof(buffer))) != 0)
		if (size == -1 || write(fd, buffer, (size_t)size) != size)
			err(1, "copy");
	shutdown(fd, SHUT_WR);
	read_to_end(fd);
}

int
main(int argc, char **argv)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_port = htons(PORT) };
	int fd;

	if (argc != 3 || inet_pton(AF_INET, argv[2], &address.sin_addr) != 1)
		errx(64, "usage: copy receive|send ADDRESS");
	if ((fd = socket(AF_INET, SOCK_STREAM, 0)) == -1)
		err(1, "socket");
	if (strcmp(argv[1], "receive") == 0)
		receive_stream(fd, &address);
	else
		send_stream(fd, &address);
	close(fd);
	return 0;
}
