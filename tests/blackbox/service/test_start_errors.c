/* Where the messages of a start go, and its exit status. */
#include <errno.h>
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
	const char *rule;
	int error, status;
	const char *message;
} lookups[] = {
	{ "allow_read = group:ops\n", EIO, 1, "group:ops.*name service.*Input/output error" },
	{ "allow_write = user:ann\n", EACCES, 1, "user:ann.*name service.*Permission denied" },
	{ "allow_read = group:ops\n", 0, 78, "names no group" },
	{ "allow_write = user:ann\n", ENOENT, 78, "names no user" },
};

START_TEST(a_failing_name_service_is_no_mistake_in_the_configuration)
{
	char preload[BROKER_PATH_BYTES], command[2 * BROKER_PATH_BYTES];

	broker_prepare(&broker, &(struct broker_config){ .log = lookups[_i].rule });
	broker_build_path("tests/faults/names.so", preload, sizeof(preload));
	snprintf(command, sizeof(command), "ASAN_OPTIONS=$ASAN_OPTIONS:verify_asan_link_order=0 NAMES_ERRNO=%d LD_PRELOAD=%s "
	    "logsupervisor %s -f broker.ini 2>err || status=$?; cat err; test $status = %d; grep '%s' err",
	    lookups[_i].error, preload, lookups[_i].status == 78 ? "-t" : "", lookups[_i].status, lookups[_i].message);
	admin_run(&broker, command);
	broker_end(&broker);
}
END_TEST

static const char *const huge_files[] = {
	"truncate -s 600M big; logsupervisor -f big 2>err && exit 1; test $? = 78; grep 'larger than 16MiB' err",
	"head -c 17M /dev/zero | logsupervisor -t -f /dev/stdin 2>err && exit 1; test $? = 78; grep 'larger than 16MiB' err",
};

START_TEST(a_huge_file_is_refused)
{
	broker_prepare(&broker, NULL);
	admin_run(&broker, huge_files[_i]);
	broker_end(&broker);
}
END_TEST

/* $first is the supervisor. Opening the pipe waits until the supervisor reads its configuration. */
static const char *const first_processes[] = {
	"mkfifo pipe; unshare -pf --kill-child logsupervisor -f pipe & exec 3>pipe; first=$(cat /proc/$!/task/$!/children)\n"
	"kill $first; exec 3>&-; wait $! || status=$?; test $status = 143",

	/* LeakSanitizer looks for its process in /proc. A container may refuse the mount. */
	"mkfifo pipe; unshare -mpf --kill-child sh -c 'mount -t proc proc /proc; "
	"(cat pipe &); exec logsupervisor -f broker.ini' &\n"
	"until logbroker status --check; do kill -0 $!; sleep 0.05; done; first=$(tr -d ' ' </proc/$!/task/$!/children)\n"
	"count() { wc -w </proc/$first/task/$first/children; }; before=$(count); : >pipe\n"
	"until test $(count) -lt $before; do sleep 0.05; done; logbroker restart-worker 0; kill $first; wait $!",
};

START_TEST(the_supervisor_works_as_the_first_process_of_a_container)
{
	if (!procs_may_mount()) {
		unit_skip("cannot create namespaces");
		return;
	}
	broker_prepare(&broker, NULL);
	admin_run(&broker, first_processes[_i]);
	broker_end(&broker);
}
END_TEST

static const char *const bare_places[] = {
	"unshare -m sh -c 'mount -t tmpfs none /dev; exec logsupervisor -f broker.ini' 2>err && exit 1; test $? = 1\n"
	"grep 'cannot open /dev/null.*chroot' err",

	"unshare -m sh -c 'mount -t tmpfs none /proc; exec logsupervisor -f broker.ini' 2>err && exit 1; test $? = 1\n"
	"grep 'mount /proc' err",

	"mkdir v2; echo 134217728 >v2/memory.max; echo 5 10 >v2/cpu.max; echo 0::/ >cgroup\n"
	"echo \"1 1 0:1 / $PWD/v2 rw - cgroup2 none rw\" >mountinfo\n"
	"unshare -m sh -c 'for f in cgroup mountinfo; do mount --bind $f /proc/$$/$f; done; "
	"exec logsupervisor -f broker.ini' 2>err &\n"
	"until logbroker status --check; do kill -0 $!; sleep 0.05; done; kill $!; wait $!\n"
	"grep 'cgroup limits: memory 128MiB, CPUs 1; using 1 worker, buffer_bytes 64MiB each, gateway off' err",
};

START_TEST(the_start_names_what_a_container_lacks_or_limits)
{
	if (!procs_may_mount()) {
		unit_skip("cannot create namespaces");
		return;
	}
	broker_prepare(&broker, NULL);
	admin_run(&broker, bare_places[_i]);
	broker_end(&broker);
}
END_TEST

static const char *const shared_folders[] = { "-e inject=bind:error=EOPNOTSUPP", "-e inject=bind:error=EPERM" };

START_TEST(a_folder_that_cannot_hold_the_control_socket_is_explained)
{
	static char options[64];

	if (!broker_have_strace()) {
		unit_skip("no strace");
		return;
	}
	/* The first bind call is for the `listen` address, so the second one gets the error. */
	snprintf(options, sizeof(options), "%s:when=2", shared_folders[_i]);
	broker_prepare(&broker, &(struct broker_config){ .broker = "listen = 127.0.0.1:0\nhttp = off\n", .strace = options });
	ck_assert_int_eq(broker_start_fails(&broker, NULL), 1);
	ck_assert_int_eq(broker_count_log(&broker, "cannot hold a socket: set control in [broker] to"), 1);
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
	tcase_add_loop_test(tests, a_failing_name_service_is_no_mistake_in_the_configuration, 0,
	    sizeof(lookups) / sizeof(lookups[0]));
	tcase_add_loop_test(tests, a_huge_file_is_refused, 0, sizeof(huge_files) / sizeof(huge_files[0]));
	tcase_add_loop_test(tests, the_supervisor_works_as_the_first_process_of_a_container, 0,
	    sizeof(first_processes) / sizeof(first_processes[0]));
	tcase_add_loop_test(tests, the_start_names_what_a_container_lacks_or_limits, 0,
	    sizeof(bare_places) / sizeof(bare_places[0]));
	tcase_add_loop_test(tests, a_folder_that_cannot_hold_the_control_socket_is_explained, 0,
	    sizeof(shared_folders) / sizeof(shared_folders[0]));
	return broker_main(suite);
}
