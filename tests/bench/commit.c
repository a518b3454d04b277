/*
 * The limit of small forced writes: a server that answers a group of requests after one direct write to a prewritten file.
 * It parses nothing, and takes each read for one request. It prints "ready PORT" and serves until a signal arrives.
 */
#include "tests/bench/probe.h"

#include <err.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <pthread.h>
#include <stdalign.h>
#include <stdio.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

enum { GROUP_MAX = 256, REQUEST_MAX_BYTES = 512, BLOCK_BYTES = 4096, FILE_BYTES = 64 * 1024 * 1024, SILENCE_NS = 60000 };
enum { DESCRIPTORS_MAX = 1024 };

enum mode {
	MODE_FDATASYNC,	/* the loop writes and flushes */
	MODE_DSYNC,	/* the loop writes with RWF_DSYNC */
	MODE_AIO,	/* the same write, but asynchronous */
	MODE_GATHER,	/* a thread writes and flushes, once the last group's producers have sent again or timed out */
	MODE_FILES,	/* MODE_GATHER, and the loop also appends each request to a file of its connection */
};

static struct group {
	alignas(BLOCK_BYTES) uint8_t data[GROUP_MAX * REQUEST_MAX_BYTES];
	size_t bytes;
	off_t position;
	int count, fds[GROUP_MAX];
} groups[2], *open_group = groups, *flushing_group;

static enum mode mode;
static bool with_files;
static int file, start_fd, done_fd;
static int expected_count;	/* the size of a whole group */
static aio_context_t aio;
static int segments[DESCRIPTORS_MAX];	/* by connection; 0 = none */

static int
prewrite_file(void)
{
	static alignas(BLOCK_BYTES) uint8_t zeros[1024 * 1024];
	int fd = io_open_scratch(O_DIRECT);

	for (off_t position = 0; position < FILE_BYTES; position += sizeof(zeros))
		if (pwrite(fd, zeros, sizeof(zeros), position) != sizeof(zeros))
			err(1, "write the scratch file");
	io_flush(fd);
	return fd;
}

static void
write_group(struct group *group)
{
	if (pwritev2(file, &(struct iovec){ group->data, group->bytes }, 1, group->position,
	    mode == MODE_DSYNC ? RWF_DSYNC : 0) == -1)
		err(1, "write the scratch file");
	if (mode != MODE_DSYNC)
		io_flush(file);
}

static void *
run_flusher(void *unused)
{
	for (eventfd_t value; eventfd_read(start_fd, &value) == 0; eventfd_write(done_fd, 1))
		write_group(flushing_group);
	return unused;
}

static void
submit_group(const struct group *group)
{
	struct iocb write = { .aio_lio_opcode = IOCB_CMD_PWRITE, .aio_rw_flags = RWF_DSYNC, .aio_fildes = (uint32_t)file,
		.aio_buf = (uintptr_t)group->data, .aio_nbytes = group->bytes, .aio_offset = group->position,
		.aio_flags = IOCB_FLAG_RESFD, .aio_resfd = (uint32_t)done_fd };

	if (syscall(SYS_io_submit, aio, 1, &(struct iocb *){ &write }) != 1)
		err(1, "io_submit");
}

static void
answer_group(void)
{
	static const uint8_t ack[ACK_BYTES] = { [3] = ACK_BYTES - 4 };

	expected_count = flushing_group->count + open_group->count;
	for (int i = 0; i < flushing_group->count; i++)
		io_send(flushing_group->fds[i], ack, sizeof(ack));
	flushing_group->count = 0;
	flushing_group->bytes = 0;
	flushing_group = NULL;
}

static void
start_flush(void)
{
	static off_t position;
	struct group *group = flushing_group = open_group;

	open_group = &groups[group == groups];
	group->bytes = roundup(group->bytes, BLOCK_BYTES);
	group->position = position + (off_t)group->bytes > FILE_BYTES ? 0 : position;
	position = group->position + (off_t)group->bytes;
	if (mode == MODE_GATHER) {
		eventfd_write(start_fd, 1);
	} else if (mode == MODE_AIO) {
		submit_group(group);
	} else {
		write_group(group);
		answer_group();
	}
}

static void
finish_flush(void)
{
	struct io_event result;
	eventfd_t value;

	eventfd_read(done_fd, &value);
	if (mode == MODE_AIO && (syscall(SYS_io_getevents, aio, 1, 1, &result, NULL) != 1 || result.res < 0))
		errx(1, "an asynchronous write failed");
	answer_group();
}

static void
read_request(int fd)
{
	int segment = segments[fd % DESCRIPTORS_MAX];
	ssize_t bytes;

	if (open_group->count == GROUP_MAX)
		errx(1, "more than %d requests are waiting", GROUP_MAX);
	bytes = read(fd, open_group->data + open_group->bytes, REQUEST_MAX_BYTES);
	if (bytes <= 0) {
		close(fd);
		return;
	}
	if (segment != 0 && write(segment, open_group->data + open_group->bytes, (size_t)bytes) != bytes)
		err(1, "write the scratch file");
	open_group->bytes += (size_t)bytes;
	open_group->fds[open_group->count++] = fd;
}

static bool
can_flush(void)
{
	return open_group->count > 0 && flushing_group == NULL;
}

static void
run_turn(int epoll_fd, int listener)
{
	struct epoll_event events[GROUP_MAX];
	int ready = can_flush() ?
	    (int)syscall(SYS_epoll_pwait2, epoll_fd, events, GROUP_MAX, &(int64_t[]){ 0, SILENCE_NS }, NULL, 0) :
	    epoll_wait(epoll_fd, events, GROUP_MAX, -1);

	if (ready == -1)
		err(1, "wait for requests");
	for (int i = 0; i < ready; i++) {
		int fd = events[i].data.fd;

		if (fd == listener) {
			fd = io_accept(listener);
			io_watch(epoll_fd, fd, fd);
			if (with_files)
				segments[fd % DESCRIPTORS_MAX] = io_open_scratch(0);
		} else if (fd != done_fd) {
			read_request(fd);
		} else if (flushing_group != NULL) {
			finish_flush();
		}
	}
	if (can_flush() && (mode != MODE_GATHER || ready == 0 || open_group->count >= expected_count))
		start_flush();
}

/* Returns the loop's epoll descriptor. */
static int
prepare_loop(void)
{
	int epoll_fd = epoll_create1(0);
	pthread_t flusher;

	start_fd = eventfd(0, 0);
	done_fd = eventfd(0, 0);
	io_watch(epoll_fd, done_fd, done_fd);
	if (mode == MODE_GATHER && (prctl(PR_SET_TIMERSLACK, 1000) != 0 || pthread_create(&flusher, NULL, run_flusher, NULL) != 0))
		errx(1, "cannot start the flush thread");
	if (mode == MODE_AIO && syscall(SYS_io_setup, 4, &aio) != 0)
		err(1, "io_setup");
	return epoll_fd;
}

void
commit_serve(const long *arguments)
{
	int port, listener = io_listen(&port), epoll_fd;

	if (arguments[0] > MODE_FILES)
		errx(1, "the modes are 0 to %d", MODE_FILES);
	with_files = arguments[0] == MODE_FILES;
	mode = with_files ? MODE_GATHER : (enum mode)arguments[0];
	file = prewrite_file();
	epoll_fd = prepare_loop();
	io_watch(epoll_fd, listener, listener);
	printf("ready %d\n", port);
	for (;;)
		run_turn(epoll_fd, listener);
}
