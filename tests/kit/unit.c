/* See unit.h. */
#include "tests/kit/unit.h"

#include <dirent.h>
#include <stdbool.h>
#include <stdlib.h>
#include <string.h>
#include <sys/statvfs.h>
#include <time.h>
#include <unistd.h>

FILE *
unit_open_vectors(const char *name)
{
	const char *srcdir = getenv("srcdir");
	char path[4096];
	FILE *file;

	snprintf(path, sizeof(path), "%s/tests/vectors/%s", srcdir != NULL ? srcdir : ".", name);
	file = fopen(path, "r");
	ck_assert_msg(file != NULL, "cannot read %s", path);
	return file;
}

size_t
unit_from_hex(const char *hex, size_t length, uint8_t *to)
{
	for (size_t i = 0; i < length / 2; i++) {
		unsigned byte;

		ck_assert_int_eq(sscanf(hex + 2 * i, "%2x", &byte), 1);
		to[i] = (uint8_t)byte;
	}
	return length / 2;
}

uint32_t
unit_seed(void)
{
	static uint32_t seed;
	const char *given = getenv("UNIT_SEED");

	if (seed == 0) {
		seed = given != NULL ? (uint32_t)strtoul(given, NULL, 10) : (uint32_t)time(NULL);
		seed |= 1;
	}
	return seed;
}

/* Xorshift. */
uint32_t
unit_random(uint32_t *state)
{
	*state ^= *state << 13;
	*state ^= *state >> 17;
	*state ^= *state << 5;
	return *state;
}

int
unit_sample(void)
{
	const char *text = getenv("LOGBROKER_TEST_SAMPLE");
	int every = text != NULL ? atoi(text) : 1;

	return every >= 1 ? every : 1;
}

int
unit_sample_start(int every)
{
	const char *text = getenv("LOGBROKER_TEST_START");

	return text != NULL ? (int)(strtoul(text, NULL, 10) % (unsigned long)every) : 0;
}

void
unit_work_in_memory(void)
{
	struct statvfs room;

	if (access("/dev/shm", W_OK) == 0 && statvfs("/dev/shm", &room) == 0 && (uint64_t)room.f_bavail * room.f_frsize >= 1 << 30)
		setenv("TMPDIR", "/dev/shm", 1);
}

pid_t
unit_fork(void)
{
	pid_t pid = fork();

	if (pid < 0)
		ck_abort_msg("cannot fork");
	return pid;
}

int
unit_open_descriptors(void)
{
	DIR *dir = opendir("/proc/self/fd");
	int count = 0;

	ck_assert_ptr_nonnull(dir);
	while (readdir(dir) != NULL)
		count++;
	closedir(dir);
	return count - 3;	/* ".", ".." and the directory itself */
}

void __real__mark_point(const char *file, int line);
void __wrap__mark_point(const char *file, int line);

/*
 * Check calls this for each assertion that holds, and writes to a file where it stands, to tell where a test has crashed or was
 * at when its time was up. Once in a tick of the clock is enough for that: tests that assert a hundred thousand times would do
 * little else.
 */
void
__wrap__mark_point(const char *file, int line)
{
	static _Thread_local struct timespec noted;
	struct timespec now;

	clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
	if (now.tv_sec == noted.tv_sec && now.tv_nsec == noted.tv_nsec)
		return;
	noted = now;
	__real__mark_point(file, line);
}

void
unit_skip(const char *reason)
{
	static const char *reported;

	if (reported == tcase_name())
		return;
	reported = tcase_name();
	printf("SKIPPED %s: %s\n", tcase_name(), reason);
	fflush(stdout);
}

TCase *
unit_add_case(Suite *suite, const char *name, double timeout_s)
{
	TCase *tcase = tcase_create(name);

	tcase_set_timeout(tcase, timeout_s);
	suite_add_tcase(suite, tcase);
	return tcase;
}

/* A table that does not begin at row 0 is no repetition, but the rest of one. */
static bool
is_omitted(const TTest *test, int first)
{
	static char added[32768];
	const char *omitted = getenv("LOGBROKER_TEST_OMIT");
	char *word = added + strlen(added);

	snprintf(word, sizeof(added) - strlen(added), " %s ", test->name);
	return omitted != NULL && (strstr(omitted, word) != NULL || (first == 0 && strstr(added, word) < word));
}

void
unit_add_test(TCase *tcase, const TTest *test, int first, int end)
{
	static int matches;
	const char *only = getenv("LOGBROKER_TEST_ONLY");

	if (only == NULL ? !is_omitted(test, first) : strcmp(only, test->name) == 0 && ++matches == 1)
		_tcase_add_test(tcase, test, 0, 0, first, end);
}

int
unit_run(Suite *suite)
{
	SRunner *runner = srunner_create(suite);
	int failed;

	unit_seed();	/* before the tests' processes are forked */
	srunner_run_all(runner, CK_ENV);
	failed = srunner_ntests_failed(runner);
	if (failed > 0)
		printf("run again with UNIT_SEED=%u\n", (unsigned)unit_seed());
	srunner_free(runner);
	return failed == 0 ? EXIT_SUCCESS : EXIT_FAILURE;
}
