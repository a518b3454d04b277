/* See steps.h. */
#include "worker/storage/steps.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/bytes.h"
#include "common/clock.h"
#include "common/crc32c.h"
#include "common/log.h"
#include "worker/storage/segment.h"
#include "worker/storage/syscalls.h"

#define FILE_NAME "clock.steps"
#define SEEN_NAME "clock.seen"

enum {
	STEPS_MAX = 64,
	STEP_MIN_MS = 1000,	/* smaller steps add up until they exceed this */
	NOTICE_MAX_MS = 10000,	/* a worker notices a step within this time, or is killed for its missed heartbeats */
	READING_MAX_MS = 100,
	STOP_MAX_MS = 7 * 86400 * 1000,	/* a longer stop counts as a step */
	REPORT_INTERVAL_S = 60,
	MAGIC_BYTES = 8,
	HEADER_BYTES = 24,
	STEP_BYTES = 16,
	SUM_BYTES = 4,
	FILE_MAX_BYTES = HEADER_BYTES + STEPS_MAX * STEP_BYTES + SUM_BYTES,
};

static const char magic[] = "lbsteps1";

/* The old and the new clock at the moment when the step was detected. */
struct step {
	int64_t from_ms, to_ms;
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct {
	bool watching, unsaved;
	int64_t run, skew_ms;
	struct step list[STEPS_MAX];	/* oldest first */
	size_t count;
} steps;

static int64_t
get_shift_ms(size_t i)
{
	return steps.list[i].to_ms - steps.list[i].from_ms;
}

static void
drop_smallest_step(void)
{
	size_t smallest = 0;

	for (size_t i = 1; i < steps.count; i++)
		if (llabs(get_shift_ms(i)) < llabs(get_shift_ms(smallest)))
			smallest = i;
	steps.count--;
	memmove(steps.list + smallest, steps.list + smallest + 1, (steps.count - smallest) * sizeof(steps.list[0]));
}

static void
add_step(int64_t from_ms, int64_t to_ms)
{
	if (steps.count == STEPS_MAX)
		drop_smallest_step();
	steps.list[steps.count++] = (struct step){ from_ms, to_ms };
	steps.unsaved = true;
}

/* Returns the wall clock, and records a step if there was one. */
static int64_t
read_clock(void)
{
	int64_t monotonic_ms, now_ms, shift_ms;

	/* A pause between the two readings would look like a step. */
	do {
		monotonic_ms = clock_now_ns() / CLOCK_NS_PER_MS;
		now_ms = clock_wall_ms();
	} while (clock_now_ns() / CLOCK_NS_PER_MS - monotonic_ms > READING_MAX_MS);
	shift_ms = now_ms - monotonic_ms - steps.skew_ms;
	if (steps.watching && llabs(shift_ms) > STEP_MIN_MS) {
		log_info("the clock stepped by %+.0f s; retention and trim do not count the step, but reads by time use the "
		    "old clock for earlier records", (double)shift_ms / 1000);
		add_step(now_ms - shift_ms, now_ms);
		steps.skew_ms += shift_ms;
	}
	return now_ms;
}

bool
steps_check(void)
{
	bool unsaved;

	pthread_mutex_lock(&lock);
	read_clock();
	unsaved = steps.unsaved;
	pthread_mutex_unlock(&lock);
	return unsaved;
}

static int64_t
translate_time(int64_t stored_ms, int64_t now_ms)
{
	int64_t ms = stored_ms;

	for (size_t i = 0; i < steps.count; i++) {
		const struct step *step = &steps.list[i];
		/* The highest reading between this step and the next. */
		int64_t last_ms = (i + 1 < steps.count ? step[1].from_ms : now_ms) + STEP_MIN_MS;
		int64_t shift_ms = get_shift_ms(i);

		if (shift_ms > 0 && ms < step->to_ms)
			ms = ms < step->from_ms ? ms + shift_ms : step->to_ms;
		else if (shift_ms < 0 && ms > last_ms)
			ms += shift_ms;
		/* The time may also have been stored after this step. */
		if (stored_ms > ms && stored_ms <= last_ms)
			ms = stored_ms;
	}
	return ms;
}

int64_t
steps_age_ms(int64_t stored_ms)
{
	int64_t now_ms, age_ms;

	pthread_mutex_lock(&lock);
	now_ms = read_clock();
	age_ms = now_ms - translate_time(stored_ms < 0 ? 0 : stored_ms, now_ms);
	pthread_mutex_unlock(&lock);
	return age_ms;
}

int64_t
steps_choose_later(int64_t a_ms, int64_t b_ms)
{
	return steps_age_ms(b_ms) < steps_age_ms(a_ms) ? b_ms : a_ms;
}

int64_t
steps_date_append(int64_t now_ms, int64_t expected_ms)
{
	/* After several steps, the expected time can translate to the past. */
	return expected_ms > now_ms + STEP_MIN_MS && steps_age_ms(expected_ms) < STEP_MIN_MS ? expected_ms : now_ms;
}

int64_t
steps_find_lowest_reading(int64_t time_ms)
{
	int64_t lowest_ms = time_ms;

	pthread_mutex_lock(&lock);
	read_clock();
	/* Undo the steps after that moment, newest first. */
	for (size_t i = steps.count; i-- > 0 && time_ms < steps.list[i].to_ms;) {
		time_ms -= get_shift_ms(i);
		lowest_ms = MIN(lowest_ms, MIN(time_ms, steps.list[i].to_ms - NOTICE_MAX_MS));
	}
	pthread_mutex_unlock(&lock);
	return MAX(lowest_ms, 0);
}

void
steps_widen(int64_t *earliest_ms, int64_t *latest_ms)
{
	/* Unrecorded steps can move the clock from one side of the tolerance to the other. */
	*earliest_ms = MAX(*earliest_ms, 0) - 2 * STEP_MIN_MS;
	*latest_ms = MIN(*latest_ms, INT64_MAX / 2) + 2 * STEP_MIN_MS;
	pthread_mutex_lock(&lock);
	read_clock();
	for (size_t i = 0; i < steps.count; i++)
		if (get_shift_ms(i) < 0 && steps.list[i].from_ms >= *earliest_ms)
			*earliest_ms = MIN(*earliest_ms, steps.list[i].to_ms - NOTICE_MAX_MS);
	for (size_t i = steps.count; i-- > 0;)
		if (get_shift_ms(i) < 0 && steps.list[i].to_ms - NOTICE_MAX_MS <= *latest_ms)
			*latest_ms = MAX(*latest_ms, steps.list[i].from_ms + STEP_MIN_MS);
	pthread_mutex_unlock(&lock);
}

/* Returns 0, or -1 with errno EBADMSG. */
static int
decode_steps(const uint8_t *bytes, size_t size)
{
	errno = EBADMSG;
	if (size < HEADER_BYTES + SUM_BYTES || memcmp(bytes, magic, MAGIC_BYTES) != 0
	    || crc32c(bytes, size - SUM_BYTES) != bytes_get_u32(bytes + size - SUM_BYTES))
		return -1;
	steps.run = bytes_get_i64(bytes + MAGIC_BYTES);
	steps.skew_ms = bytes_get_i64(bytes + MAGIC_BYTES + 8);
	for (size_t at = HEADER_BYTES; at + STEP_BYTES + SUM_BYTES <= size; at += STEP_BYTES)
		steps.list[steps.count++] = (struct step){ bytes_get_i64(bytes + at), bytes_get_i64(bytes + at + 8) };
	return 0;
}

static int
read_file(int data_fd)
{
	uint8_t bytes[FILE_MAX_BYTES];
	int fd = segment_open_regular(data_fd, FILE_NAME, O_RDONLY);
	ssize_t n;

	if (fd == -1)
		return errno == ENOENT ? 0 : -1;
	n = segment_read(fd, bytes, sizeof(bytes), 0);
	close(fd);
	return n == -1 ? -1 : decode_steps(bytes, (size_t)n);
}

/* Returns the wall clock when a broker last ran here, or INT64_MAX if that is unknown. */
static int64_t
read_seen_ms(int data_fd)
{
	struct stat st;

	if (fstatat(data_fd, SEEN_NAME, &st, AT_SYMLINK_NOFOLLOW) == -1)
		return INT64_MAX;
	return (int64_t)st.st_mtim.tv_sec * 1000 + st.st_mtim.tv_nsec / CLOCK_NS_PER_MS;
}

/* Removes a file that cannot be dated, because its old time would make the next short stop look long. */
static void
write_seen_ms(int data_fd, int64_t ms)
{
	const struct timespec times[] = { { .tv_nsec = UTIME_OMIT }, { (time_t)(ms / 1000), (long)(ms % 1000) * CLOCK_NS_PER_MS } };
	int fd = openat(data_fd, SEEN_NAME, O_WRONLY | O_CREAT | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC, 0640);

	if (fd == -1 || futimens(fd, times) == -1)
		unlinkat(data_fd, SEEN_NAME, 0);
	if (fd != -1)
		close(fd);
}

/* Adds the step that the clock made while the broker was down, if there is one. */
static void
judge_stop(int64_t seen_ms, int64_t started_wall_ms)
{
	int64_t stepped_ms = steps.count > 0 ? steps.list[steps.count - 1].to_ms : 0;
	int64_t stopped_ms = MAX(seen_ms, stepped_ms);

	if (started_wall_ms < stepped_ms) {
		add_step(stepped_ms, started_wall_ms);
	} else if (started_wall_ms - stopped_ms > STOP_MAX_MS) {
		log_info("the broker was down for %.0f days, or the clock is ahead; retention and trim do not count that time",
		    (double)(started_wall_ms - stopped_ms) / 86400000);
		add_step(stopped_ms, started_wall_ms);
	}
}

void
steps_load(int data_fd, int64_t started_ns, int64_t started_wall_ms)
{
	/* Read this first: another worker renews it after it has saved the step. */
	int64_t seen_ms = read_seen_ms(data_fd);

	memset(&steps, 0, sizeof(steps));
	steps.watching = true;
	if (read_file(data_fd) == -1) {
		bool invalid = errno == EBADMSG;

		log_warning("cannot read " FILE_NAME " in data_dir: %s; older records count their age from the broker's start",
		    invalid ? "invalid content" : strerror(errno));
		/* Assume the largest possible step. Keep a file that may become readable again. */
		add_step(0, started_wall_ms);
		steps.unsaved = invalid;
	}
	if (steps.run == started_ns)
		return;
	steps.run = started_ns;
	steps.skew_ms = started_wall_ms - started_ns / CLOCK_NS_PER_MS;
	judge_stop(seen_ms, started_wall_ms);
}

static size_t
encode_steps(uint8_t *bytes)
{
	uint8_t *p = mempcpy(bytes, magic, MAGIC_BYTES);

	p = bytes_put_i64(bytes_put_i64(p, steps.run), steps.skew_ms);
	for (size_t i = 0; i < steps.count; i++)
		p = bytes_put_i64(bytes_put_i64(p, steps.list[i].from_ms), steps.list[i].to_ms);
	p = bytes_put_u32(p, crc32c(bytes, (size_t)(p - bytes)));
	return (size_t)(p - bytes);
}

/* Returns 0 or an errno. */
static int
write_file(int data_fd, int worker, const uint8_t *bytes, size_t size)
{
	char temporary[SEGMENT_NAME_BYTES];
	int fd, error = 0;

	snprintf(temporary, sizeof(temporary), FILE_NAME ".%d.tmp", worker);
	fd = segment_create_file(data_fd, temporary);
	if (fd == -1)
		return errno;
	if (segment_write(fd, bytes, size, 0) == -1 || syscalls.fdatasync(fd) == -1
	    || syscalls.rename(data_fd, temporary, FILE_NAME) == -1 || syscalls.fsync(data_fd) == -1) {
		error = errno;
		syscalls.unlink(data_fd, temporary);
	}
	close(fd);
	return error;
}

/* Returns 0, or -1 after logging the failure. */
static int
save_steps(int data_fd, int worker)
{
	static struct log_limit limit;
	uint8_t bytes[FILE_MAX_BYTES];
	char more[LOG_MORE_BYTES];
	size_t size;
	int error;

	pthread_mutex_lock(&lock);
	size = encode_steps(bytes);
	steps.unsaved = false;
	pthread_mutex_unlock(&lock);
	error = write_file(data_fd, worker, bytes, size);
	if (error == 0)
		return 0;
	pthread_mutex_lock(&lock);
	steps.unsaved = true;
	pthread_mutex_unlock(&lock);
	if (log_limit_pass(&limit, (int64_t)REPORT_INTERVAL_S * CLOCK_NS_PER_S, more))
		log_error("cannot write " FILE_NAME " in data_dir: %s; fix this before the broker stops, or the next start counts "
		    "the clock step toward retention_age%s", strerror(error), more);
	return -1;
}

void
steps_save(int data_fd, int worker)
{
	int64_t now_ms = clock_wall_ms();

	/* While a step is unsaved, the old time lets the next start find it again. */
	if (!steps_check() || save_steps(data_fd, worker) == 0)
		write_seen_ms(data_fd, now_ms);
}
