/* See drain.h. */
#include "client/tool/delivery/drain.h"

#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/time.h>

#include <linux/sockios.h>
#include <poll.h>
#include <signal.h>

#include "common/clock.h"

enum {
	PAUSE_MAX_MS = 50,
	IDLE_S = 60,	/* a reader that lives this long after it has emptied the pipe is waiting for more */
};

static bool
has_socket_option(int fd, int name, int expected)
{
	int value;

	return getsockopt(fd, SOL_SOCKET, name, &value, &(socklen_t){ sizeof(value) }) == 0 && value == expected;
}

void
drain_open(struct drain *drain, const struct output *output)
{
	struct stat file;

	*drain = (struct drain){ 0 };
	if (output->fd < 0 || fstat(output->fd, &file) != 0)
		return;
	/* A sandbox may lack the ioctl. */
	drain->is_socket = has_socket_option(output->fd, SO_DOMAIN, AF_UNIX) &&
	    has_socket_option(output->fd, SO_TYPE, SOCK_STREAM) && ioctl(output->fd, SIOCOUTQ, &(int){ 0 }) == 0;
	drain->is_pipe = drain->is_socket || S_ISFIFO(file.st_mode);
}

bool
drain_is_abandoned(const struct output *output, int timeout_ms)
{
	return poll(&(struct pollfd){ .fd = output->fd }, 1, timeout_ms) > 0;
}

/* The queue of a socket also empties when the reader exits. That sets an error, which an unfinished write may have taken. */
static bool
has_dropped_bytes(const struct output *output)
{
	struct pollfd state = { .fd = output->fd };

	if (poll(&state, 1, 0) == 0)
		return false;
	return (state.revents & POLLERR) != 0 || output->used > 0 || output->closed || output->failed;
}

/* Returns -1 if unknown. The count includes the bytes of other writers, and a socket's overhead. Too many are safe. */
static int
count_unread(const struct drain *drain, const struct output *output)
{
	int bytes;

	if (ioctl(output->fd, drain->is_socket ? SIOCOUTQ : FIONREAD, &bytes) != 0)
		return -1;
	return drain->is_socket && has_dropped_bytes(output) ? -1 : bytes;
}

void
drain_measure(struct drain *drain, const struct output *output)
{
	int unread_bytes = drain->is_pipe ? count_unread(drain, output) : 0;
	int64_t now_ns = clock_now_ns();

	if (!drain->is_pipe) {
		drain->taken_bytes = drain->done_bytes = output->written_bytes;
	} else if (unread_bytes >= 0 && output->written_bytes - unread_bytes > drain->taken_bytes) {
		drain->done_bytes = drain->taken_bytes;
		drain->taken_bytes = output->written_bytes - unread_bytes;
		drain->taken_ns = now_ns;
	} else if (unread_bytes == 0 && now_ns - drain->taken_ns >= IDLE_S * (int64_t)CLOCK_NS_PER_S &&
	    !drain_is_abandoned(output, 0)) {
		drain->done_bytes = drain->taken_bytes;
	}
}

static void
ignore_alarm(int number)
{
	(void)number;
}

/* An alarm ends the write. O_NONBLOCK would also affect the other programs that write to the pipe. */
void
drain_write(struct drain *drain, struct output *output)
{
	if (!drain->is_pipe) {
		output_flush(output);
		return;
	}
	/* Not earlier: until the first record, the alarm limits the lookup of the broker's name. */
	if (drain->written_ns == 0)
		sigaction(SIGALRM, &(struct sigaction){ .sa_handler = ignore_alarm }, NULL);
	setitimer(ITIMER_REAL, &(struct itimerval){ .it_value.tv_usec = PAUSE_MAX_MS * 1000L }, NULL);
	output_write_once(output);
	setitimer(ITIMER_REAL, &(struct itimerval){ .it_value.tv_usec = 0 }, NULL);
	drain->written_ns = clock_now_ns();
}

/* The pause grows with the wait, so it adds little to the delay of a fast reader or a slow one. */
int
drain_pause_ms(const struct drain *drain)
{
	return (int)MIN((clock_now_ns() - drain->written_ns) / CLOCK_NS_PER_MS / 8 + 1, PAUSE_MAX_MS);
}
