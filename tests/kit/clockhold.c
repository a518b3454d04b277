/* See clockhold.h. */
#include "tests/kit/clockhold.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "tests/kit/procs.h"
#include "tests/kit/rest.h"
#include "tests/kit/wire.h"

static struct clockhold *shared;

static void
create_clock(void)
{
	int fd = memfd_create("clockhold", MFD_CLOEXEC);
	char path[64];

	ck_assert_int_eq(ftruncate(fd, sizeof(*shared)), 0);
	shared = mmap(NULL, sizeof(*shared), PROT_READ | PROT_WRITE, MAP_SHARED, fd, 0);
	ck_assert_ptr_ne(shared, MAP_FAILED);
	shared->latest_ns = wire_now_us() * 1000;
	snprintf(path, sizeof(path), "/proc/%d/fd/%d", (int)getpid(), fd);
	setenv("CLOCKHOLD_FILE", path, 1);
}

void
clockhold_stop(void)
{
	if (broker_is_serve())
		return;
	if (shared == NULL)
		create_clock();
	shared->held = true;
}

void
clockhold_resume(void)
{
	if (shared == NULL)
		return;
	shared->offset_ns = shared->latest_ns - wire_now_us() * 1000;
	shared->held = false;
}

void
clockhold_advance(int ms)
{
	rest_await_programs();
	if (shared != NULL)
		shared->latest_ns += ms * INT64_C(1000000);
	else
		usleep((useconds_t)ms * 1000);
}

void
clockhold_shift_wall(const char *path, int64_t seconds)
{
	rest_await_programs();
	/* Running programs map the file, so it must not be truncated. */
	if (procs_file_size(path) == sizeof(seconds))
		procs_patch_file(path, 0, &seconds, sizeof(seconds));
	else
		procs_write_file(path, &seconds, sizeof(seconds));
}

static void
append_to_variable(const char *name, const char *item)
{
	const char *old = getenv(name);
	char list[4 * BROKER_PATH_BYTES];

	snprintf(list, sizeof(list), "%s%s%s", old != NULL ? old : "", old != NULL ? ":" : "", item);
	setenv(name, list, 1);
}

void
clockhold_preload(void)
{
	char library[BROKER_PATH_BYTES + 32];

	if (shared == NULL)
		return;
	snprintf(library, sizeof(library), "%s/wallclock.so", procs_faults_folder());
	append_to_variable("LD_PRELOAD", library);
	append_to_variable("ASAN_OPTIONS", "verify_asan_link_order=0");
}
