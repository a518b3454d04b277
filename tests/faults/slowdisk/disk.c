/*
 * The back end of a slow block device. It serves an image as one FUSE file, one request at a time, and sleeps for each request.
 * With a loop device on that file, write-back and the file system's journal are slow too.
 *
 *     disk IMAGE FILE BYTES_PER_S REQUESTS_PER_S SECONDS_PER_FLUSH [cache]
 *
 * It mounts itself on FILE and prints "ready". It is fast until SIGUSR1, and again after SIGUSR2. SIGSTOP stalls it.
 * If the image has holes and its file system is full, the disk acts like a full thin volume.
 *
 * With "cache", it has a volatile write cache. SIGHUP cuts its power during the next flush, or after 50 ms. It then stops itself,
 * so that the caller can kill the programs that use it. After SIGCONT, the caller unmounts the file system. The next open of FILE
 * restores the power. That undoes all writes after the cut, and all or a random half of the blocks that were written between the
 * last complete flush and the cut. The disk prints how many of those blocks it has lost.
 */
#include <sys/mount.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include <err.h>
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <sched.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

enum { REQUEST_BYTES = 1024 * 1024, PAGE_BYTES = 4096 };

/* What a block held before an unflushed write. */
struct undo {
	struct undo *earlier;
	off_t position;
	size_t size;
	bool is_after_cut;
	char bytes[PAGE_BYTES];
};

static volatile sig_atomic_t slow, is_cut_due, is_cut;
static bool has_cache;
static timer_t cut_timer;
static struct undo *last_undo;
static double bytes_per_s, requests_per_s, flush_s;
static int image_fd;

static union {
	struct {
		struct fuse_in_header header;
		struct fuse_write_in io;	/* a read has the same offset and size */
	};
	char bytes[REQUEST_BYTES + PAGE_BYTES];
} request;

static union {
	struct fuse_init_out init;
	struct fuse_attr_out attr;
	struct fuse_open_out open;
	struct fuse_write_out write;
	char bytes[REQUEST_BYTES];
} reply;

static void
switch_speed(int number)
{
	slow = number == SIGUSR1;
}

static void
schedule_cut(int number)
{
	(void)number;
	is_cut_due = true;
	timer_settime(cut_timer, 0, &(struct itimerspec){ .it_value.tv_nsec = 50000000 }, NULL);
}

static void
cut_power(int number)
{
	(void)number;
	if (!is_cut_due)
		return;
	is_cut_due = false;
	is_cut = true;
	raise(SIGSTOP);
}

static void
save_blocks(off_t position, size_t size)
{
	for (size_t done = 0; done < size; done += PAGE_BYTES) {
		struct undo *undo = malloc(sizeof(*undo));

		if (undo == NULL)
			err(1, "malloc");
		undo->earlier = last_undo;
		undo->position = position + (off_t)done;
		undo->size = MIN(size - done, PAGE_BYTES);
		undo->is_after_cut = is_cut;
		if (pread(image_fd, undo->bytes, undo->size, undo->position) == -1)
			err(1, "read the image");
		last_undo = undo;
	}
}

static void
empty_cache(void)
{
	while (last_undo != NULL) {
		struct undo *undo = last_undo;

		last_undo = undo->earlier;
		free(undo);
	}
}

static void
restore_power(void)
{
	bool loses_all = random() % 2 == 0;
	int lost = 0;

	for (const struct undo *undo = last_undo; undo != NULL; undo = undo->earlier) {
		if (!undo->is_after_cut && !loses_all && random() % 2 == 0)
			continue;
		if (pwrite(image_fd, undo->bytes, undo->size, undo->position) == -1)
			err(1, "write the image");
		if (!undo->is_after_cut)
			lost++;
	}
	empty_cache();
	is_cut = false;
	printf("%d\n", lost);
	fflush(stdout);
}

/* Sleeps for the duration of a request. After a stall of the machine, the disk catches up by at most 20 ms. */
static void
spend_time(double seconds)
{
	static double busy_until_s;
	struct timespec now;
	double now_s;

	if (!slow)
		return;
	clock_gettime(CLOCK_MONOTONIC, &now);
	now_s = (double)now.tv_sec + (double)now.tv_nsec / 1e9;
	busy_until_s = MAX(busy_until_s, now_s - 0.02) + seconds;
	if (busy_until_s > now_s)
		usleep((useconds_t)((busy_until_s - now_s) * 1e6));
}

/* Returns the size of the reply, or -1 with errno. */
static ssize_t
execute_request(void)
{
	const struct fuse_write_in *io = &request.io;
	ssize_t written;

	switch (request.header.opcode) {
	case FUSE_INIT:
		reply.init = (struct fuse_init_out){ .major = 7, .minor = 31, .flags = FUSE_BIG_WRITES | FUSE_MAX_PAGES,
			.max_write = REQUEST_BYTES, .max_pages = REQUEST_BYTES / PAGE_BYTES };
		return sizeof(reply.init);
	case FUSE_GETATTR:
		reply.attr = (struct fuse_attr_out){ .attr_valid = 3600,
			.attr = { .ino = 1, .size = (uint64_t)lseek(image_fd, 0, SEEK_END), .mode = S_IFREG | 0600, .nlink = 1 } };
		return sizeof(reply.attr);
	case FUSE_OPEN:
		if (is_cut)
			restore_power();
		reply.open = (struct fuse_open_out){ .open_flags = FOPEN_DIRECT_IO };
		return sizeof(reply.open);
	case FUSE_READ:
		spend_time(MAX(io->size / bytes_per_s, 1 / requests_per_s));
		return pread(image_fd, reply.bytes, io->size, (off_t)io->offset);
	case FUSE_WRITE:
		spend_time(MAX(io->size / bytes_per_s, 1 / requests_per_s));
		if (has_cache)
			save_blocks((off_t)io->offset, io->size);
		errno = ENOSPC;		/* for a short write, which a loop device would take for a whole one */
		written = pwrite(image_fd, request.bytes + sizeof(request.header) + sizeof(*io), io->size, (off_t)io->offset);
		reply.write = (struct fuse_write_out){ .size = (uint32_t)written };
		return written != (ssize_t)io->size ? -1 : (ssize_t)sizeof(reply.write);
	case FUSE_FSYNC:
		spend_time(flush_s);
		if (is_cut_due)
			raise(SIGALRM);
		if (!is_cut)
			empty_cache();
		return 0;
	case FUSE_FLUSH:
	case FUSE_RELEASE:
		return 0;
	default:
		errno = ENOSYS;
		return -1;
	}
}

static void
serve_requests(int fuse_fd)
{
	while (read(fuse_fd, &request, sizeof(request)) > 0) {
		ssize_t result = execute_request();
		size_t size = result == -1 ? 0 : (size_t)result;
		struct fuse_out_header header = { .len = (uint32_t)(sizeof(header) + size), .error = result == -1 ? -errno : 0,
			.unique = request.header.unique };

		/* ENOENT: the request was interrupted, or takes no reply. */
		if (writev(fuse_fd, (struct iovec[]){ { &header, sizeof(header) }, { &reply, size } }, 2) == -1 && errno != ENOENT)
			warn("reply");
	}
}

int
main(int argc, char **argv)
{
	char options[128];
	int fuse_fd;

	if (argc != 6 && argc != 7)
		errx(64, "usage: disk IMAGE FILE BYTES_PER_S REQUESTS_PER_S SECONDS_PER_FLUSH [cache]");
	bytes_per_s = strtod(argv[3], NULL);
	requests_per_s = strtod(argv[4], NULL);
	flush_s = strtod(argv[5], NULL);
	has_cache = argc == 7;
	srandom((unsigned)time(NULL));
	if (has_cache)
		signal(SIGHUP, schedule_cut);
	signal(SIGALRM, cut_power);
	if (timer_create(CLOCK_MONOTONIC, NULL, &cut_timer) == -1)
		err(1, "timer_create");
	signal(SIGUSR1, switch_speed);
	signal(SIGUSR2, switch_speed);
	image_fd = open(argv[1], O_RDWR | O_CLOEXEC);
	if (image_fd == -1)
		err(1, "%s", argv[1]);
	fuse_fd = open("/dev/fuse", O_RDWR | O_CLOEXEC);
	if (fuse_fd == -1)
		err(1, "/dev/fuse");
	snprintf(options, sizeof(options), "fd=%d,rootmode=100000,user_id=0,group_id=0,allow_other", fuse_fd);
	/* The last process of a namespace unmounts its file systems. This one would wait for itself, so it leaves the namespace. */
	if (mount("slowdisk", argv[2], "fuse", 0, options) == -1 || unshare(CLONE_NEWNS) == -1)
		err(1, "mount %s", argv[2]);
	puts("ready");
	fflush(stdout);
	serve_requests(fuse_fd);
	return 0;
}
