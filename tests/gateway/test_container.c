/* A broker with default settings in a real memory cgroup, which the test makes below its own. */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/kit/web.h"

enum { POSTS = 8, RECORD_BYTES = 1000, RECORDS = 15000 };

static char group[2 * BROKER_PATH_BYTES];
static char body[RECORDS * RECORD_BYTES];

static bool
write_file(const char *directory, const char *name, const char *text)
{
	char path[3 * BROKER_PATH_BYTES];
	FILE *file;

	snprintf(path, sizeof(path), "%s/%s", directory, name);
	file = fopen(path, "we");
	if (file == NULL)
		return false;
	fputs(text, file);
	return fclose(file) == 0;
}

/* Runs outside the test's process, as remove_group() does, so that a failed test leaves no group. v1 comes before v2. */
static void
make_group(void)
{
	FILE *file = fopen("/proc/self/cgroup", "re");
	char line[BROKER_PATH_BYTES], own[BROKER_PATH_BYTES];

	while (file != NULL && group[0] == '\0' && fgets(line, sizeof(line), file) != NULL)
		if (sscanf(line, "%*[0-9]:memory:%511[^\n]", own) == 1)
			snprintf(group, sizeof(group), "/sys/fs/cgroup/memory%s/logbroker-test.%d", own, (int)getpid());
		else if (sscanf(line, "0::%511[^\n]", own) == 1)
			snprintf(group, sizeof(group), "/sys/fs/cgroup%s/logbroker-test.%d", own, (int)getpid());
	if (file != NULL)
		fclose(file);
	mkdir(group, 0755);
}

static bool
remove_empty_group(void *unused)
{
	(void)unused;
	return rmdir(group) == 0 || access(group, F_OK) != 0;
}

static void
remove_group(void)
{
	broker_wait(remove_empty_group, NULL, BROKER_STOP_MS);
}

static bool
set_limit(const char *name, const char *limit)
{
	char path[3 * BROKER_PATH_BYTES];

	snprintf(path, sizeof(path), "%s/%s", group, name);
	return access(path, W_OK) == 0 && write_file(group, name, limit);
}

/* Only the broker joins the group. Returns false after a skip. */
static bool
start_limited(const char *limit)
{
	static char wrapper[4 * BROKER_PATH_BYTES];
	const struct broker_config config =
	    { .broker = "workers = auto\n", .gateway = "", .topics = "t = 8\n", .wrapper = wrapper };

	if (broker_is_asan()) {
		unit_skip("AddressSanitizer rules out a limit on memory");
		return false;
	}
	if (!set_limit("memory.limit_in_bytes", limit) && !set_limit("memory.max", limit)) {
		unit_skip("cannot make a memory cgroup");
		return false;
	}
	broker_prepare(&broker, &config);
	ck_assert(write_file(broker.directory, "join", "echo $$ >\"$1/cgroup.procs\" && shift && exec \"$@\"\n"));
	snprintf(wrapper, sizeof(wrapper), "sh %s/join %s", broker.directory, group);
	broker_restart(&broker, &config);
	return true;
}

static void *
post_body(void *context)
{
	static _Atomic int next_partition;
	struct web *web = context;
	char line[64];

	snprintf(line, sizeof(line), "POST /topics/t/%d", next_partition++ % POSTS);
	web_send(web, line, NULL, body, sizeof(body));
	web->status = web_receive(web);
	return NULL;
}

START_TEST(eight_large_posts_in_128_mib_kill_no_process)
{
	struct web webs[POSTS];
	pthread_t threads[POSTS];
	int64_t acknowledged = 0, stored = 0;
	pid_t gateway;
	int fd;

	if (!start_limited("128M"))
		return;
	for (size_t i = 0; i < sizeof(body); i++)
		body[i] = (i + 1) % RECORD_BYTES == 0 ? '\n' : 'x';
	for (int i = 0; i < POSTS; i++) {
		webs[i] = web_open();
		web_ask(&webs[i], "GET /topics", NULL, NULL);
	}
	gateway = broker_gateway(&broker);
	for (int i = 0; i < POSTS; i++)
		ck_assert_int_eq(pthread_create(&threads[i], NULL, post_body, &webs[i]), 0);
	for (int i = 0; i < POSTS; i++) {
		pthread_join(threads[i], NULL);
		ck_assert_msg(webs[i].status == 204 || webs[i].status == 503, "status %d", webs[i].status);
		acknowledged += webs[i].status == 204 ? RECORDS : 0;
		web_close(&webs[i]);
	}
	ck_assert_int_eq(broker_gateway(&broker), gateway);
	ck_assert_int_eq(broker_count_log(&broker, "the memory limit is"), 0);
	fd = session_connect();
	for (int i = 0; i < POSTS; i++)
		stored += wire_high_watermark(fd, "t", i);
	ck_assert_int_gt(acknowledged, 0);
	ck_assert_int_eq(stored, acknowledged);
	session_close(fd);
}
END_TEST

START_TEST(the_start_warns_of_a_limit_that_is_too_small)
{
	if (!start_limited("64M"))
		return;
	ck_assert_int_eq(broker_count_log(&broker, "the memory limit is 64MiB, but buffers can take 96MiB"), 1);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_container");
	TCase *tcase = unit_add_case(suite, "container", 120);

	tcase_add_unchecked_fixture(tcase, make_group, remove_group);
	tcase_add_test(tcase, eight_large_posts_in_128_mib_kill_no_process);
	tcase_add_test(tcase, the_start_warns_of_a_limit_that_is_too_small);
	return broker_main(suite);
}
