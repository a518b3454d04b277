/* Input and output that ends the probe on an error. */
#include "tests/bench/probe.h"

#include <err.h>
#include <stdio.h>
#include <sys/socket.h>
#include <unistd.h>

int
io_connect(long port)
{
	int fd = wire_connect_tcp((int)port);

	if (fd == -1)
		err(1, "connect to 127.0.0.1:%ld", port);
	return fd;
}

void
io_send(int fd, const void *data, size_t bytes)
{
	if (send(fd, data, bytes, MSG_NOSIGNAL) != (ssize_t)bytes)
		err(1, "send");
}

void
io_receive(int fd, void *to, size_t bytes)
{
	for (size_t done = 0; done < bytes;) {
		ssize_t got = read(fd, (char *)to + done, bytes - done);

		if (got <= 0)
			errx(1, "the connection was lost");
		done += (size_t)got;
	}
}

const uint8_t *
io_receive_frame(int fd)
{
	static uint8_t frame[FETCH_BYTES + 64];
	size_t bytes;

	io_receive(fd, frame, 4);
	bytes = (uint32_t)wire_get_i32(frame);
	if (bytes > sizeof(frame) - 4)
		errx(1, "an answer of %zu bytes is larger than requested", bytes);
	io_receive(fd, frame + 4, bytes);
	return frame;
}

void
io_print_rate(const char *name, int64_t count, int64_t start_us)
{
	printf("%s %.1f\n", name, (double)count * 1e6 / (double)(wire_now_us() - start_us));
}
