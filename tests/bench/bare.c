/* The baselines: the system calls that a job needs, with no broker around them. */
#include "tests/bench/probe.h"

#include <err.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

enum {
	REQUEST_BYTES = 40,
	SENDFILE_BYTES = 256 * 1024,
	SEGMENTS = 9,	/* as many as the broker keeps with the retention_bytes of broker.sh */
};

static uint8_t buffer[FETCH_BYTES];

static void
write_at(int fd, size_t bytes, off_t position, bool flush)
{
	if (pwrite(fd, buffer, bytes, position) != (ssize_t)bytes || (flush && fdatasync(fd) != 0))
		err(1, "write the scratch file");
}

/* Appends batches with one pwrite each. With 0 batches per flush it never flushes. */
void
bare_write(const long *arguments)
{
	long records = arguments[2], per_flush = arguments[3], bytes = (arguments[1] + RECORD_HEADER_BYTES) * records;
	int64_t start_us, batches = 0;
	int files[SEGMENTS], active = 0;
	off_t position = 0;

	if (bytes > FETCH_BYTES)
		errx(1, "a batch has at most %d bytes", FETCH_BYTES);
	memset(buffer, 'x', sizeof(buffer));
	for (int i = 0; i < SEGMENTS; i++)
		files[i] = io_open_scratch(0);
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000;) {
		for (long i = 1; i == 1 || i <= per_flush; i++, batches++, position += bytes)
			write_at(files[active], (size_t)bytes, position, i == per_flush);
		if (position >= SEGMENT_BYTES) {
			active = (active + 1) % SEGMENTS;
			close(files[active]);
			files[active] = io_open_scratch(0);
			position = 0;
		}
	}
	io_print_rate("records_per_s", batches * records, start_us);
}

static void
serve_file(int fd)
{
	int file = io_open_scratch(0);

	memset(buffer, 'x', sizeof(buffer));
	write_at(file, FETCH_BYTES, 0, false);
	io_send(fd, buffer, 1);
	while (recv(fd, buffer, REQUEST_BYTES, MSG_WAITALL) > 0)
		for (off_t position = 0; position < FETCH_BYTES;)
			if (sendfile(fd, file, &position, SENDFILE_BYTES) <= 0)
				return;
}

/* Forks the server, and returns a connection to it when it is ready. */
static int
start_server(void)
{
	int port, listener = io_listen(&port), fd;
	pid_t child = fork();

	if (child == -1)
		err(1, "start the bare server");
	if (child == 0) {
		serve_file(accept(listener, NULL, NULL));
		_exit(0);
	}
	fd = io_connect(port);
	close(listener);
	io_receive(fd, buffer, 1);
	return fd;
}

/* Reads the same MiB repeatedly, with two requests in flight. */
void
bare_sendfile(const long *arguments)
{
	int64_t start_us, bytes = 0;
	int fd = start_server();

	io_send(fd, buffer, REQUEST_BYTES);
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000; bytes += FETCH_BYTES) {
		io_send(fd, buffer, REQUEST_BYTES);
		io_receive(fd, buffer, FETCH_BYTES);
	}
	io_print_rate("log_bytes_per_s", bytes, start_us);
	close(fd);
	wait(NULL);
}
