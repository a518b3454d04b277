/*
 * Sixteen writers raise a counter with conditional appends (kit/counting.h) while workers are replaced and killed, the disk
 * fills, and the broker restarts. LOGBROKER_TEST_SCALE sets the number of rounds; each round has every mishap.
 */
#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/counting.h"
#include "tests/kit/session.h"

enum { STEP = 10 };	/* acknowledgements for each kind of writer between two mishaps */

static const char *const logs[] = { "segment_bytes = 64KiB\nvisibility = written\n",
	"segment_bytes = 64KiB\nvisibility = durable\n" };
static struct counting *counting;
static int ballast = -1;	/* a file without a name on the broker's disk */

static const char *
format_address(void)
{
	static char address[32];

	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	return address;
}

static void
let_count(void)
{
	counting_await(counting, COUNTING_ACKNOWLEDGED, STEP);
}

/* Waits until a worker other than `old` has the partition. */
static pid_t
await_worker(pid_t old)
{
	pid_t worker = broker_wait_worker_of(&broker, "t", 0, old, WIRE_DEADLINE_MS);

	ck_assert_int_gt(worker, 0);
	return worker;
}

static void
expect_restarts(const char *labels, double least)
{
	ck_assert_msg(broker_wait_metric_least(&broker, "logbroker_worker_restarts_total", labels, least, WIRE_DEADLINE_MS),
	    "too few restarts with %s", labels);
}

static void
replace_workers(void)
{
	pid_t old = await_worker(0);

	admin_run(&broker, "logbroker restart-worker --all");
	await_worker(old);
	expect_restarts("reason=\"requested\"", broker.worker_count);
	let_count();
}

/* A kill may miss every append, so repeat it until a writer has lost an answer. */
static void
kill_worker(void)
{
	long unknown = counting_total(counting, COUNTING_UNKNOWN);
	int kills = 0;

	do {
		pid_t old = await_worker(0);

		ck_assert_int_eq(kill(old, SIGKILL), 0);
		await_worker(old);
		expect_restarts("reason=\"killed\"", ++kills);
		let_count();
	} while (counting_total(counting, COUNTING_UNKNOWN) == unknown);
}

/* The broker may free some blocks at any time, so each call fills the disk again. */
static bool
fill_until_refused(void *goal)
{
	static const char zeros[64 * 1024];

	while (write(ballast, zeros, sizeof(zeros)) > 0)
		;
	ck_assert_int_eq(errno, ENOSPC);
	return counting_least(counting, COUNTING_FAILED) >= *(long *)goal;
}

static void
fill_and_free_disk(void)
{
	long goal = counting_least(counting, COUNTING_FAILED) + STEP;

	ballast = open(broker.data_dir, O_TMPFILE | O_WRONLY | O_CLOEXEC, 0600);
	ck_assert_int_ge(ballast, 0);
	ck_assert_msg(broker_wait(fill_until_refused, &goal, 2 * WIRE_DEADLINE_MS), "some writers do not notice the full disk");
	ck_assert(broker_wait_metric_least(&broker, "logbroker_storage_errors_total", NULL, 1, WIRE_DEADLINE_MS));
	close(ballast);
	let_count();
}

/* Both ways to stop fail the test unless the broker's processes have ended. */
static void
restart_broker(bool cleanly)
{
	counting_redirect(counting, NULL, 0);
	broker.workers_may_die = true;
	if (cleanly)
		broker_stop(&broker);
	else
		broker_kill(&broker);
	broker_restart(&broker, NULL);
	counting_redirect(counting, format_address(), broker.gateway_port);
}

/* The disk is large enough for all rounds, so it fills only when the test wants that. */
static bool
mount_small_disk(void)
{
	char options[64];

	snprintf(options, sizeof(options), "size=%dm,mode=0750", 28 + 4 * broker_scale());
	ck_assert_int_eq(mkdir(broker.data_dir, 0750), 0);
	if (procs_may_mount() && mount("none", broker.data_dir, "tmpfs", 0, options) == 0)
		return true;
	unit_skip("cannot mount a tmpfs, so the disk does not fill");
	return false;
}

START_TEST(sixteen_writers_count_without_a_gap_or_a_double)
{
	bool mounted;

	if (!session_need_gateway())
		return;
	broker_prepare(&broker, &(struct broker_config){ .topics = "t = 2\n", .log = logs[_i], .gateway = "" });
	mounted = mount_small_disk();
	session_launch();
	counting = counting_start(format_address(), broker.gateway_port, "t", broker_seed("counter"));
	let_count();
	for (int round = 0; round < broker_scale(); round++) {
		replace_workers();
		kill_worker();
		if (mounted)
			fill_and_free_disk();
		restart_broker(true);
		let_count();
		restart_broker(false);
		let_count();
	}
	counting_await(counting, COUNTING_MISMATCH, STEP);
	/* The restart makes every stored record visible, also one that was wrongly written after its refusal. */
	counting_stop(counting);
	restart_broker(true);
	counting_finish(counting);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("counter");
	TCase *tcase = unit_add_case(suite, "mishaps", 120 + 60 * broker_scale());

	tcase_add_loop_test(tcase, sixteen_writers_count_without_a_gap_or_a_double, 0, (int)(sizeof(logs) / sizeof(logs[0])));
	return broker_main(suite);
}
