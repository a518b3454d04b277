/* The baselines: the system calls that a job needs, with no broker around them. */
#include "tests/bench/probe.h"

#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <string.h>
#include <sys/sendfile.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/crc32c.h"
#include "common/record.h"

enum {
	REQUEST_BYTES = 40,
	SENDFILE_BYTES = 256 * 1024,
	SEGMENTS = 9,	/* as many as the broker keeps with the retention_bytes of broker.sh */
	STORED_BYTES = RECORD_BYTES + RECORD_HEADER_BYTES,
	FULL_BATCH_RECORDS = 100,
	STEP_BYTES = 16 * 1024 * 1024,
	CACHED_LOG_BYTES = 206 * FETCH_BYTES,	/* the two million records that the row "subscription" reads */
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

static void *
run_flusher(void *fd)
{
	io_flush((int)(intptr_t)fd);
	return NULL;
}

/* The file has no name, so this frees its blocks as an unlink would. */
static void *
run_remover(void *fd)
{
	close((int)(intptr_t)fd);
	return NULL;
}

static pthread_t
start_thread(void *(*run)(void *), int fd)
{
	pthread_t thread;

	if (pthread_create(&thread, NULL, run, (void *)(intptr_t)fd) != 0)
		errx(1, "cannot start a thread");
	return thread;
}

/* A thread removes the oldest segment. */
static int
create_segment(void)
{
	static int files[SEGMENTS], count;
	int *next = &files[count++ % SEGMENTS];

	if (count > SEGMENTS)
		pthread_detach(start_thread(run_remover, *next));
	*next = io_open_scratch(0);
	fallocate(*next, FALLOC_FL_KEEP_SIZE, 0, SEGMENT_BYTES);
	return *next;
}

/*
 * Appends as fast as the disk allows, with rolls and retention. A thread flushes each step while the next one is written.
 * Latency is the time from one batch to the next.
 */
void
bare_full(const long *arguments)
{
	enum { BATCH_BYTES = FULL_BATCH_RECORDS * STORED_BYTES };
	static struct tally tally;
	int fd = create_segment();
	pthread_t flusher = start_thread(run_flusher, fd);
	int64_t start_us = wire_now_us(), elapsed_us = 0;

	memset(buffer, 'x', sizeof(buffer));
	for (off_t position = 0; elapsed_us < arguments[0] * 1000; position += BATCH_BYTES) {
		int64_t before_us = elapsed_us;

		if (position + BATCH_BYTES > SEGMENT_BYTES) {
			io_flush(fd);
			fd = create_segment();
			position = 0;
		}
		if (position % STEP_BYTES < BATCH_BYTES) {
			pthread_join(flusher, NULL);
			flusher = start_thread(run_flusher, fd);
		}
		write_at(fd, BATCH_BYTES, position, false);
		elapsed_us = wire_now_us() - start_us;
		tally_add_records(&tally, elapsed_us * 1000, FULL_BATCH_RECORDS, 0);
		tally_add_latency(&tally, (elapsed_us - before_us) * 1000);
	}
	io_print_tally(&tally, start_us);
	io_print_rate("log_bytes_per_s", tally.records * STORED_BYTES, start_us);
	printf("worst_second_share %.3f\n", (double)tally.worst_second_records * (double)elapsed_us / 1e6 / (double)tally.records);
}

/* Answers each request with the file's next MiB, and starts again at its end. */
static void
serve_file(int fd, off_t file_bytes, size_t write_bytes)
{
	int file = io_open_scratch(0);
	uint8_t payload[RECORD_BYTES];

	memset(payload, 'x', sizeof(payload));
	for (uint8_t *to = buffer; to + STORED_BYTES <= buffer + FETCH_BYTES;)
		to = record_put(to, RECORD_CRC32C, payload, sizeof(payload));
	/* The size of the writes decides the size of the cached pages, and so the speed of reading them. */
	for (off_t position = 0; position < file_bytes; position += FETCH_BYTES)
		for (size_t at = 0; at < FETCH_BYTES; at += write_bytes)
			if (pwrite(file, buffer + at, MIN(write_bytes, FETCH_BYTES - at), position + (off_t)at) <= 0)
				err(1, "write");
	fdatasync(file);
	io_send(fd, buffer, 1);
	for (off_t position = 0; recv(fd, buffer, REQUEST_BYTES, MSG_WAITALL) > 0; position %= file_bytes)
		for (off_t end = position + FETCH_BYTES; position < end;)
			if (sendfile(fd, file, &position, (size_t)MIN(SENDFILE_BYTES, end - position)) <= 0)
				return;
}

/* Forks the server, and returns a connection to it when it is ready. */
static int
start_server(off_t file_bytes, size_t write_bytes)
{
	int port, listener = io_listen(&port), fd;

	if (io_fork() == 0) {
		serve_file(io_accept(listener), file_bytes, write_bytes);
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
	int fd = start_server(FETCH_BYTES, FETCH_BYTES);

	io_send(fd, buffer, REQUEST_BYTES);
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000; bytes += FETCH_BYTES) {
		io_send(fd, buffer, REQUEST_BYTES);
		io_receive(fd, buffer, FETCH_BYTES);
	}
	io_print_rate("log_bytes_per_s", bytes, start_us);
	close(fd);
	wait(NULL);
}

/* Verifies the records of an answer while it arrives. Returns their number. */
static int
receive_verified(int fd)
{
	const uint8_t *next = buffer;
	int count = 0;

	for (ssize_t received = 0, got; received < FETCH_BYTES;) {
		got = read(fd, buffer + received, (size_t)(FETCH_BYTES - received));
		if (got <= 0)
			errx(1, "the connection was lost");
		for (received += got; next + 3L * STORED_BYTES <= buffer + received; count += 3) {
			struct crc32c_piece pieces[3];

			for (int i = 0; i < 3; i++) {
				pieces[i] = (struct crc32c_piece){ next + RECORD_HEADER_BYTES,
				    bytes_get_u32(next), bytes_get_u32(next + 4) };
				next = pieces[i].data + pieces[i].size;
			}
			if (!crc32c_check_three(pieces))
				errx(1, "a record has a wrong checksum");
		}
	}
	return count;
}

/* Steps from record to record, as the row's application does after each batch. Returns the number of bytes visited. */
static int64_t
visit_records(int count)
{
	const uint8_t *next = buffer;

	for (; count > 0; count--) {
		__builtin_prefetch(next + 1024);
		next += RECORD_HEADER_BYTES + bytes_get_u32(next);
	}
	return next - buffer;
}

/* Reads a log that exceeds the processor's cache. One request is in flight, because an answer gives the next offset. */
void
bare_subscribe(const long *arguments)
{
	int64_t start_us, bytes = 0;
	int fd = start_server(CACHED_LOG_BYTES, 1000UL * STORED_BYTES);

	io_send(fd, buffer, REQUEST_BYTES);
	for (start_us = wire_now_us(); wire_now_us() - start_us < arguments[0] * 1000;) {
		int count = receive_verified(fd);

		io_send(fd, buffer, REQUEST_BYTES);
		bytes += visit_records(count);
	}
	io_print_rate("log_bytes_per_s", bytes, start_us);
	close(fd);
	wait(NULL);
}
