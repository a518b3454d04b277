/*
 * Preloaded into a broker under test: its wall clock is off by as many seconds as the file named by WALLCLOCK_FILE says (an int64_t,
 * which a test changes while the broker runs). CLOCK_MONOTONIC is what it is, as when somebody sets a machine's clock.
 * With WALLCLOCK_RUSHES, the wall clock gains a second at each reading.
 * With CLOCKHOLD_FILE, the test controls CLOCK_MONOTONIC too: see tests/kit/clockhold.h.
 */
#include <fcntl.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "tests/kit/clockhold.h"

static const volatile int64_t *off_by;
static struct clockhold *hold;
static bool rushes;
static atomic_int gained_s;

/* Maps the file that the variable names. Returns NULL without one. */
static void *
map_file(const char *variable, size_t size, int flags, int protection)
{
	const char *path = getenv(variable);
	int fd = path == NULL ? -1 : open(path, flags | O_CLOEXEC);
	void *at;

	if (fd < 0)
		return NULL;
	at = mmap(NULL, size, protection, MAP_SHARED, fd, 0);
	close(fd);
	return at != MAP_FAILED ? at : NULL;
}

__attribute__((constructor)) static void
begin(void)
{
	off_by = map_file("WALLCLOCK_FILE", sizeof(*off_by), O_RDONLY, PROT_READ);
	rushes = getenv("WALLCLOCK_RUSHES") != NULL;
	hold = map_file("CLOCKHOLD_FILE", sizeof(*hold), O_RDWR, PROT_READ | PROT_WRITE);
}

static struct timespec
read_held_clock(const struct timespec *real)
{
	int64_t ns = hold->held ? 0 : real->tv_sec * INT64_C(1000000000) + real->tv_nsec + hold->offset_ns;
	int64_t latest_ns = hold->latest_ns;

	while (ns > latest_ns && !atomic_compare_exchange_weak(&hold->latest_ns, &latest_ns, ns))
		continue;
	ns = hold->latest_ns;
	return (struct timespec){ .tv_sec = ns / 1000000000, .tv_nsec = ns % 1000000000 };
}

int
clock_gettime(clockid_t clock, struct timespec *now)
{
	int done = (int)syscall(SYS_clock_gettime, clock, now);

	if (done == 0 && hold != NULL && (clock == CLOCK_MONOTONIC || clock == CLOCK_MONOTONIC_COARSE))
		*now = read_held_clock(now);
	if (done == 0 && off_by != NULL && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
		now->tv_sec += *off_by;
	if (done == 0 && rushes && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE))
		now->tv_sec += ++gained_s;
	return done;
}

time_t
time(time_t *to)
{
	struct timespec now;

	clock_gettime(CLOCK_REALTIME, &now);
	if (to != NULL)
		*to = now.tv_sec;
	return now.tv_sec;
}

/* librdkafka takes a record's timestamp from here. */
int
gettimeofday(struct timeval *restrict to, void *restrict zone)
{
	struct timespec now;

	(void)zone;
	clock_gettime(CLOCK_REALTIME, &now);
	*to = (struct timeval){ now.tv_sec, now.tv_nsec / 1000 };
	return 0;
}
