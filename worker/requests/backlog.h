/*
 * What a worker's logs on one disk have not flushed, and how fast producers may add to it. Pure policy: no I/O and no clock.
 *
 * The allowance is what the disk has flushed for this worker in about the last second. So a busy disk needs about a second for
 * the backlog, whatever its speed and however many workers share it. While the disk keeps up, each flush raises the allowance.
 * Flushes begin at half of it. Above it, each batch is followed by a pause that grows with the square of the excess.
 */
#ifndef WORKER_BACKLOG_H
#define WORKER_BACKLOG_H

#include <stdbool.h>
#include <stdint.h>

/* The batch that was admitted last. The length of its pause follows the backlog, so a flush shortens it. */
struct backlog_pause {
	int64_t begin_ns;
	int64_t bytes;
};

/* A zeroed backlog is empty, and the speed of its disk is unknown. */
struct backlog {
	int64_t bytes;		/* unflushed bytes of the busy logs */
	int64_t busy_logs;
	int64_t staged_bytes;	/* admitted, but not written yet; the caller counts them */
	double flushed_bytes;	/* recently flushed bytes as of flushed_ns; older flushes count less */
	int64_t flushed_ns;
	struct backlog_pause pause;
};

/*
 * Notes a change of a log's unflushed bytes. A decrease is a flush that took `flush_ns`. Of a flush longer than the window, only
 * the last window's share counts.
 */
void backlog_count(struct backlog *backlog, int64_t before_bytes, int64_t bytes, int64_t flush_ns, int64_t now_ns);

/* Returns true if a log with this many unflushed bytes has little of the backlog. Such a log does not pause. */
bool backlog_is_quiet(const struct backlog *backlog, int64_t log_bytes, int64_t now_ns);

/* Returns true if a log with this many unflushed bytes is due for a flush. */
bool backlog_wants_flush(const struct backlog *backlog, int64_t log_bytes, int64_t now_ns);

/* Returns the nanoseconds of pause for each byte, or 0. */
double backlog_find_cost(const struct backlog *backlog, int64_t now_ns);

/* Returns when the pause ends at this cost. */
int64_t backlog_pause_end(const struct backlog_pause *pause, double cost);

/* Begins the pause after a batch. The previous one has ended. */
void backlog_pause_begin(struct backlog_pause *pause, double cost, int64_t bytes, int64_t now_ns);

#endif
