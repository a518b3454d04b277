/* Status and metrics name the resource whose lack makes a partition refuse writes. */
#include <stdio.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

static int
produce_record(int fd)
{
	static const char payload[20000];

	return wire_produce_one(fd, "t", 0, WIRE_WRITTEN, payload, sizeof(payload), NULL);
}

static void
produce_until_refused(int fd)
{
	for (int i = 0; produce_record(fd) != WIRE_STORAGE_FAILURE; i++)
		ck_assert_int_lt(i, 100);
}

static void
expect_shortage(const char *resource)
{
	char text[128];

	admin_wait_page(&broker, "/status", "writes refused in 1 partition: ");
	snprintf(text, sizeof(text), "\"writes_refused\":\"%s\"", resource);
	admin_wait_page(&broker, "/status.json", text);
	snprintf(text, sizeof(text), "logbroker_writes_refused{resource=\"%s\"} 1\n", resource);
	admin_wait_page(&broker, "/metrics", text);
}

static void
expect_cleared_and_stop(void)
{
	admin_wait_page(&broker, "/status.json", "\"writes_refused\":null");
	session_end();
}

static const struct {
	const char *log, *fill, *resource;
} disks[] = {
	{ "", "! cat /dev/zero >data/fill", "space" },
	{ "segment_bytes = 64KiB\nwrite_mode = mapped\n", "! touch $(seq -f data/fill%g 32)", "inodes" },
};

START_TEST(a_full_disk_is_shown_until_room_is_made)
{
	int manager, fd;

	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .log = disks[_i].log });
	admin_run(&broker, "mkdir data; mount -t tmpfs -o size=2m,nr_inodes=32 small data");
	manager = admin_start_unit(&broker);
	broker.workers_may_die = true;
	admin_run(&broker, disks[_i].fill);
	fd = wire_connect_tcp(broker.port);
	produce_until_refused(fd);
	close(fd);
	admin_run(&broker, "logbroker restart-worker 0");
	admin_wait_unit(manager, "; writes refused: ");
	expect_shortage(disks[_i].resource);
	admin_run(&broker, "rm data/fill*");
	expect_cleared_and_stop();
	close(manager);
}
END_TEST

START_TEST(a_partition_that_cannot_be_created_names_the_resource)
{
	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, NULL);
	admin_run(&broker, "mkdir data; mount -t tmpfs -o size=2m,nr_inodes=2 small data");
	broker_restart(&broker, NULL);
	expect_shortage("inodes");
	session_end();
}
END_TEST

static const struct {
	const char *strace, *resource;
} errors[] = {
	{ "-e inject=pwrite64:error=EDQUOT", "quota" },
	{ "-e inject=pwrite64:error=EFBIG", "file_size" },
	{ "-e inject=pwrite64:error=ENOMEM", "memory" },
	{ "-e inject=pwrite64:error=EROFS", "device" },
	{ "-e inject=openat:error=EMFILE", "descriptors" },
};

START_TEST(other_shortages_are_shown_until_a_write_succeeds)
{
	struct procs_tracer tracer;
	int fd;

	if (!procs_may_trace()) {
		unit_skip("cannot attach strace");
		return;
	}
	fd = session_open(&(struct broker_config){ .log = "segment_bytes = 64KiB\n" });
	procs_trace(&tracer, &broker, broker.workers[0], errors[_i].strace);
	produce_until_refused(fd);
	procs_untrace(&tracer);
	expect_shortage(errors[_i].resource);
	ck_assert_int_eq(produce_record(fd), WIRE_OK);
	close(fd);
	expect_cleared_and_stop();
}
END_TEST

START_TEST(lowered_limits_free_the_active_segment_without_an_append)
{
	broker_start(&broker, &(struct broker_config){ .log = "segment_bytes = 1GiB\n" });
	broker.workers_may_die = true;
	admin_run(&broker, "seq 50000 | LOGBROKER_ADDR=unix:$PWD/sock logbroker produce t && "
	    "sed -i 's/= 1GiB/= 64KiB\\nretention_bytes = 128KiB/' broker.ini && logbroker reload");
	ck_assert(broker_wait_log(&broker, "retention removes 1 segment", ADMIN_WAIT_MS));
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("shortage");
	TCase *tests = unit_add_case(suite, "shortage", 120);

	tcase_add_loop_test(tests, a_full_disk_is_shown_until_room_is_made, 0, sizeof(disks) / sizeof(disks[0]));
	tcase_add_loop_test(tests, other_shortages_are_shown_until_a_write_succeeds, 0, sizeof(errors) / sizeof(errors[0]));
	tcase_add_test(tests, a_partition_that_cannot_be_created_names_the_resource);
	tcase_add_test(tests, lowered_limits_free_the_active_segment_without_an_append);
	return broker_main(suite);
}
