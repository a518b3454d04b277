/* `logbroker topics` and `logbroker ping` with a real broker that has an unhealthy partition. */
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>

#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

static struct run run;

static void
run_command(const char *command, const char *input, int code)
{
	char address[32];

	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	run_tool(&run, address, command, input, strlen(input));
	ck_assert_msg(run.code == code, "%s: exit %d: %s", command, run.code, run.err);
}

static void
expect_text(const char *text, const char *part)
{
	ck_assert_msg(strstr(text, part) != NULL, "no '%s' in '%s'", part, text);
}

static const struct {
	const char *command, *input;
	int code;
	const char *output;
} listings[] = {
	{ "topics", "", 3,
	    "t             0            0            3            3     0\n"
	    "t             1            -            -            -     0\n"
	    "u             0            0            0            0     0\n" },
	{ "topics -o json t", "", 3,
	    "\"watermark\":3,\"records\":3,\"group\":0,\"status\":\"open\",\"durable_end\":2},\n"
	    "{\"partition\":1,\"group\":0,\"status\":\"closed\"}]" },
	{ "topics -o jsonl --checkpoint /dev/stdin", "logbroker checkpoint 1\ntopic t\npartition 1 7\nend\n", 3,
	    "\"status\":\"closed\",\"position\":7}\n" },
	{ "ping", "", 0, " ms, METADATA answered with STORAGE_FAILURE\n" },
	{ "ping --check", "", 3, " ms, METADATA answered with STORAGE_FAILURE\n" },
	{ "ping -o json", "", 0, ",\"error\":\"STORAGE_FAILURE\"}\n" },
};

START_TEST(healthy_partitions_are_listed_and_the_closed_one_is_named)
{
	struct broker_config config = { .topics = "t = 2\nu = 1\n", .workers = 1,
		.log = "visibility = written\nflush_interval = off\n" };
	char path[BROKER_PATH_BYTES];

	broker_prepare(&broker, &config);
	mkdir(broker.data_dir, 0755);
	broker_partition_path(&broker, "t", 1, -1, path, sizeof(path));
	ck_assert_int_eq(mknod(path, S_IFREG | 0644, 0), 0);
	broker_restart(&broker, NULL);
	run_command("produce -p 0 -a forced t", "a\nb\n", 0);
	run_command("produce -p 0 t", "c\n", 0);
	for (size_t i = 0; i < sizeof(listings) / sizeof(listings[0]); i++) {
		run_command(listings[i].command, listings[i].input, listings[i].code);
		expect_text(run.out, listings[i].output);
		expect_text(run.err, "of t: partition 1 is closed");
	}
	run_command("topics u", "", 0);
	ck_assert_str_eq(run.err, "");
	session_end();
}
END_TEST

static bool
is_listed_as_read_only(void *unused)
{
	(void)unused;
	run_command("topics -o json", "", 0);
	return strstr(run.out, "\"status\":\"read-only\"") != NULL;
}

START_TEST(a_partition_whose_flush_failed_is_named_and_the_exit_code_is_0)
{
	procs_start_with_badsync(&broker, &(struct broker_config){ 0 });
	procs_let_barriers(&broker, "fail");
	run_command("ping --check", "", 0);
	run_command("produce -a forced t", "a\n", 3);
	ck_assert(broker_wait(is_listed_as_read_only, NULL, 30000));
	expect_text(run.err, "of t: partition 0 is read-only");
	run_command("ping --check", "", 3);
	broker_kill(&broker);
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("tool_listing");
	TCase *tests = unit_add_case(suite, "tool_listing", 120);

	tcase_add_test(tests, healthy_partitions_are_listed_and_the_closed_one_is_named);
	tcase_add_test(tests, a_partition_whose_flush_failed_is_named_and_the_exit_code_is_0);
	return broker_main(suite);
}
