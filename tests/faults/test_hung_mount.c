/* One partition is on a FUSE mount whose server is stopped. The supervisor and the other worker must still answer. */
#include <signal.h>
#include <stdio.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

#define EDIT(script) "sed -i '" script "' broker.ini; "
#define GET(page) "curl -fsS --noproxy '*' --unix-socket control.sock http://localhost" page

static const struct {
	const char *prepare, *mount_point;
} layouts[] = {
	{ "mkdir -p disk data/hung-1", "data/hung-1" },
	{ "mkdir -p disk/log data mount; ln -s ../mount/log data/hung-1", "mount" },
};

static const char *const commands[] = {
	"logbroker reload | grep 'nothing has changed'; logbroker restart-worker 1",
	EDIT("s/^hung = 2/hung = 3/") "logbroker reload | grep 'restart pending'",
	EDIT("s/^hung = 2/hung = 1/") "logbroker reload 2>&1 | grep 'fewer partitions than on disk'",
	EDIT("/^hung = 2/d; /^.topic hung/,+1d") GET("/paths") "; logbroker reload | grep 'hung. is on disk (2 partitions'",
};

enum { LAYOUTS = sizeof(layouts) / sizeof(layouts[0]), COMMANDS = sizeof(commands) / sizeof(commands[0]) };

static pid_t server;

/* The server dies with the test. That ends all calls that wait for it, and the mount ends with the test's namespace. */
static void
mount_disk(const char *mount_point)
{
	char command[128];

	server = fork();
	ck_assert_int_ne(server, -1);
	if (server == 0) {
		if (prctl(PR_SET_PDEATHSIG, SIGKILL) == 0 && chdir(broker.directory) == 0)
			execlp("bindfs", "bindfs", "-f", "--no-allow-other", "-o", "attr_timeout=0,entry_timeout=0", "disk",
			    mount_point, (char *)NULL);
		_exit(127);
	}
	snprintf(command, sizeof(command), "until mountpoint -q %s; do sleep 0.02; done", mount_point);
	admin_run(&broker, command);
}

/* Returns false after a skip. */
static bool
start_and_hang(int layout)
{
	if (!procs_may_mount() || access("/dev/fuse", R_OK | W_OK) != 0 ||
	    procs_run((const char *const[]){ "/bin/sh", "-c", "bindfs -V && curl -V", NULL }, NULL, ADMIN_WAIT_MS) != 0) {
		unit_skip("needs a mount namespace, /dev/fuse, bindfs and curl");
		return false;
	}
	if (!session_need_gateway())
		return false;
	/* In memory, because other programs' requests to the device of data_dir make a hung disk look merely slow. */
	broker_prepare(&broker, &(struct broker_config){ .topics = "hung = 2\nwell = 1\n", .log = "retention_bytes = 1MiB\n",
	    .sections = "[topic hung]\ngroup = 0\n[topic well]\ngroup = 1\n", .gateway = "", .in_memory = true });
	admin_run(&broker, layouts[layout].prepare);
	mount_disk(layouts[layout].mount_point);
	session_launch();
	broker.workers_may_die = true;
	broker_freeze(server);
	return true;
}

static void
resume_and_end(void)
{
	ck_assert_int_eq(kill(server, SIGCONT), 0);
	session_end();
	ck_assert_int_eq(kill(server, SIGKILL), 0);
	ck_assert_int_eq(waitpid(server, NULL, 0), server);
}

/* Connects several times, because each worker can get a new connection. */
static void
expect_answers(void)
{
	char command[256];
	int64_t base;

	admin_run(&broker, "logbroker status | grep well; " GET("/metrics") " | grep data_free_bytes; " GET("/paths"));
	snprintf(command, sizeof(command), "curl -fsS --noproxy '*' -d x http://127.0.0.1:%d/topics/well", broker.gateway_port);
	for (int i = 0; i < 4; i++) {
		int fd = session_connect();

		ck_assert_int_eq(wire_produce_one(fd, "well", 0, WIRE_FORCED, "x", 1, &base), 0);
		close(fd);
		admin_run(&broker, command);
	}
}

START_TEST(a_reload_does_not_wait_for_a_hung_partition)
{
	if (!start_and_hang(_i % LAYOUTS))
		return;
	admin_run(&broker, commands[_i / LAYOUTS]);
	expect_answers();
	resume_and_end();
}
END_TEST

/* Round 0 blocks the worker in a write, and round 1 in the replacement that a reload begins. */
START_TEST(a_worker_that_waits_for_its_mount_does_not_stop_the_other)
{
	if (!start_and_hang(0))
		return;
	if (_i == 0) {
		admin_run(&broker, "(echo x | logbroker produce hung -p 1 -b unix:./sock) >out 2>&1 &");
	} else {
		admin_run(&broker, EDIT("s/^retention_bytes.*/retention_bytes = 2MiB/"));
		ck_assert_int_eq(kill(broker.pid, SIGHUP), 0);
	}
	ck_assert(broker_wait_log(&broker, "is waiting for the disk", ADMIN_WAIT_MS));
	if (_i == 0)
		admin_run(&broker, "logbroker reload");
	expect_answers();
	resume_and_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("hung_mount");
	TCase *tests = unit_add_case(suite, "hung_mount", 120);

	tcase_add_loop_test(tests, a_reload_does_not_wait_for_a_hung_partition, 0, LAYOUTS * COMMANDS);
	tcase_add_loop_test(tests, a_worker_that_waits_for_its_mount_does_not_stop_the_other, 0, 2);
	return broker_main(suite);
}
