/* The data directory is moved, replaced or mounted over while the broker runs. */
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/procs.h"
#include "tests/kit/unit.h"
#include "tests/kit/wire.h"

static const struct {
	const char *before, *change, *reason, *undo;
	bool mounts, refuses;
} changes[] = {
	{ "", "mv data old; cp -a old data", "data_dir: no longer names", "rm -r data; mv old data", .refuses = true },
	{ "", "mount -t tmpfs late data", "data_dir: no longer names", "umount -l data", .mounts = true, .refuses = true },
	{ "mkdir a b; ln -s a data", "ln -sfn b data", "data_dir: no longer names", "ln -sfn a data", .refuses = true },
	{ "", "mv data old", "data_dir: no longer names", "mv old data", .refuses = false },
	{ "mkdir -p a/b; ln -s a/b data", "mv a c; touch a", "data_dir: no longer names", "rm a; mv c a", .refuses = false },
	{ "", "mv data/lock .", "data_dir: the lock file was removed", "mv lock data", .refuses = false },
};

enum { CHANGES = sizeof(changes) / sizeof(changes[0]) };

static void
produce_at(const struct broker *broker, int64_t offset)
{
	int fd = wire_connect_tcp(broker->port);
	int64_t base = -1;

	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, &base), WIRE_OK);
	ck_assert_int_eq(base, offset);
	close(fd);
}

static void
expect_refusal(const struct broker *broker)
{
	int fd = wire_connect_tcp(broker->port);

	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, nullptr), WIRE_STORAGE_FAILURE);
	close(fd);
}

static void
start_and_change(struct broker *broker, int row)
{
	broker_prepare(broker, NULL);
	admin_run(broker, changes[row].before);
	broker_restart(broker, NULL);
	broker->workers_may_die = true;
	produce_at(broker, 0);
	admin_run(broker, changes[row].change);
	admin_run(broker, "logbroker restart-worker 0");
}

/* One broker per row, side by side: a broker checks its path once a second. */
START_TEST(records_stay_in_the_locked_directory_and_health_is_red_until_it_is_back)
{
	static struct broker brokers[CHANGES];
	bool may_mount = procs_may_mount();
	int rows[CHANGES], count = 0;

	for (int i = 0; i < CHANGES; i++)
		if (may_mount || !changes[i].mounts)
			rows[count++] = i;
	for (int i = 0; i < count; i++)
		start_and_change(&brokers[i], rows[i]);
	for (int i = 0; i < count; i++) {
		admin_wait_page(&brokers[i], "/healthz", changes[rows[i]].reason);
		if (changes[rows[i]].refuses) {
			ck_assert(broker_wait_log(&brokers[i], "All partitions refuse writes", ADMIN_WAIT_MS));
			expect_refusal(&brokers[i]);
		} else {
			produce_at(&brokers[i], 1);
		}
		ck_assert_int_ge(broker_count_log(&brokers[i], " error worker 0: "), 1);
		admin_run(&brokers[i], changes[rows[i]].undo);
	}
	for (int i = 0; i < count; i++) {
		admin_wait_page(&brokers[i], "/healthz", "ok\n");
		if (changes[rows[i]].refuses)
			produce_at(&brokers[i], 1);
		broker_stop(&brokers[i]);
		broker_restart(&brokers[i], NULL);
		produce_at(&brokers[i], 2);
		broker_stop(&brokers[i]);
		broker_end(&brokers[i]);
	}
	if (!may_mount)
		unit_skip("cannot mount");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("data_dir");
	TCase *tests = unit_add_case(suite, "data_dir", 120);

	tcase_add_test(tests, records_stay_in_the_locked_directory_and_health_is_red_until_it_is_back);
	return broker_main(suite);
}
