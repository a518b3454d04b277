/* See drain.h. */
#include "client/tool/drain.h"

#include <sys/ioctl.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/time.h>

#include <poll.h>
#include <signal.h>

#include "common/clock.h"

enum {
	PAUSE_MAX_MS = 50,
	IDLE_S = 60,	/* a reader that lives this long after it has emptied the pipe is waiting for more */
};

void
drain_open(struct drain *drain, const struct output *output)
{
	struct stat file;

	*drain = (struct drain){ .is_pipe = output->fd >= 0 && fstat(output->fd, &file) == 0 && S_ISFIFO(file.st_mode) };
}

bool
drain_is_abandoned(const struct output *output, int timeout_ms)
{
	return poll(&(struct pollfd){ .fd = output->fd }, 1, timeout_ms) > 0;
}

/* Bytes of another writer, such as our own messages, make the result too low, which is safe. */
void
drain_measure(struct drain *drain, const struct output *output)
{
	int64_t now_ns = clock_now_ns();
	int unread_bytes;

	if (!drain->is_pipe || ioctl(output->fd, FIONREAD, &unread_bytes) != 0) {
		drain->taken_bytes = drain->done_bytes = output->written_bytes;
	} else if (output->written_bytes - unread_bytes > drain->taken_bytes) {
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
