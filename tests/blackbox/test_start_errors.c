/* Where the messages of a start go, and its exit status. */
#include <stdio.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

static const struct {
	const char *path, *call, *error;
	int status;
} faults[] = {
	{ "data", "openat", "EIO", 1 },
	{ "data", "openat", "ENODEV", 1 },
	{ "data", "openat", "EACCES", 1 },
	{ "data", "getdents64", "ESTALE", 1 },
	{ "broker.ini", "read", "EIO", 1 },
	{ "data", "openat", "ENOTDIR", 78 },
	{ "broker.ini", "openat", "ENOENT", 78 },
};

START_TEST(exit_78_is_only_for_mistakes_in_the_configuration)
{
	static char options[2 * BROKER_PATH_BYTES];

	if (!broker_have_strace()) {
		unit_skip("no strace");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .strace = options });
	admin_run(&broker, "mkdir data");
	snprintf(options, sizeof(options), "-P %s/%s -e inject=%s:error=%s", broker.directory, faults[_i].path,
	    faults[_i].call, faults[_i].error);
	ck_assert_int_eq(broker_start_fails(&broker, NULL), faults[_i].status);
	ck_assert_int_eq(broker_count_log(&broker, "cannot be read"), 1);
	broker_end(&broker);
}
END_TEST

static const struct {
	const char *lines, *options, *message;
} typos[] = {
	{ "wokers = 2\n", "", "wokers" },
	{ "wokers = 2\n", "-t", "wokers" },
	{ "data_dir = broker.ini\n", "", "Not a directory" },
	{ "", "-x", "ExecStart=" },
};

START_TEST(a_typo_is_one_error_in_the_journal)
{
	char command[512];

	broker_prepare(&broker, &(struct broker_config){ .broker = typos[_i].lines });
	snprintf(command, sizeof(command), ": >journal; export JOURNAL_STREAM=$(stat -c %%d:%%i journal); "
	    "logsupervisor %s -f broker.ini 2>>journal || cat journal; test \"$(grep '%s' journal | cut -c 1-3)\" = '<3>'",
	    typos[_i].options, typos[_i].message);
	admin_run(&broker, command);
	broker_end(&broker);
}
END_TEST

START_TEST(the_broker_runs_on_when_the_reader_of_its_log_is_gone)
{
	broker_prepare(&broker, NULL);
	admin_run(&broker, "mkfifo pipe; exec 3<>pipe 4>pipe 3<&-; logsupervisor -f broker.ini >&4 2>&4 & "
	    "until logbroker status --check; do kill -0 $!; sleep 0.05; done; kill $!; wait $!");
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("start_errors");
	TCase *tests = unit_add_case(suite, "start_errors", 120);

	tcase_add_loop_test(tests, exit_78_is_only_for_mistakes_in_the_configuration, 0, sizeof(faults) / sizeof(faults[0]));
	tcase_add_loop_test(tests, a_typo_is_one_error_in_the_journal, 0, sizeof(typos) / sizeof(typos[0]));
	tcase_add_test(tests, the_broker_runs_on_when_the_reader_of_its_log_is_gone);
	return broker_main(suite);
}
