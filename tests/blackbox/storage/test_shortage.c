/* Status and metrics name the resource whose lack makes a partition refuse writes. Retention keeps the newest records. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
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
expect_only_the_check_to_fail(void)
{
	admin_run(&broker, "logbroker status --check >out || status=$?; test $status = 3; grep '^writes refused in 1 ' out");
	admin_run(&broker, "logbroker status --serving");
	admin_wait_page(&broker, "/healthz", "ok\n");
	admin_wait_page(&broker, "/readyz", "ready\n");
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
	{ "visibility = written\n", "! cat /dev/zero >data/fill", "space" },
	{ "visibility = written\nsegment_bytes = 64KiB\nwrite_mode = mapped\n",
	    "! touch $(seq -f data/fill%g 32)", "inodes" },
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
	expect_only_the_check_to_fail();
	ck_assert_int_eq(broker_count_log(&broker, "no inodes left") > 0, strcmp(disks[_i].resource, "inodes") == 0);
	admin_run(&broker, "rm data/fill*; until logbroker status --check; do sleep 0.05; done");
	expect_cleared_and_stop();
	close(manager);
}
END_TEST

static const struct {
	const char *fill, *notice;
} users[] = {
	{ "seq -f %01000g 1750 | logbroker produce -b unix:$PWD/sock -a written big", "most space is used by big (1.7 MiB)\n" },
	{ "head -c 1750000 /dev/zero >data/fill", "most space is used by other files (1.7 MiB)\n" },
};

START_TEST(a_smaller_write_does_not_end_the_report_which_names_what_uses_the_space)
{
	static const char large[500000];
	int fd;

	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .topics = "t = 1\nbig = 1\n" });
	admin_run(&broker, "mkdir data; mount -t tmpfs -o size=2m small data");
	broker_restart(&broker, NULL);
	broker.workers_may_die = true;
	admin_run(&broker, users[_i].fill);
	admin_wait_page(&broker, "/status", users[_i].notice);
	fd = wire_connect_tcp(broker.port);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, large, sizeof(large), NULL), WIRE_STORAGE_FAILURE);
	ck_assert_int_eq(produce_record(fd), WIRE_OK);
	close(fd);
	admin_run(&broker, "logbroker restart-worker 0");
	expect_shortage("space");
	admin_wait_page(&broker, "/status", users[_i].notice);
	admin_run(&broker, "rm -f data/fill; logbroker trim big --all --apply");
	ck_assert(broker_wait_metric(&broker, "logbroker_writes_refused", "resource=\"space\"", 0, ADMIN_WAIT_MS));
	session_end();
}
END_TEST

START_TEST(a_partition_on_a_full_second_disk_is_named)
{
	int fd;

	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, NULL);
	admin_run(&broker, "mkdir data disk; mount -t tmpfs -o size=2m small disk; mkdir disk/t-0; ln -s ../disk/t-0 data/t-0");
	broker_restart(&broker, NULL);
	admin_run(&broker, "! cat /dev/zero >disk/fill");
	fd = wire_connect_tcp(broker.port);
	produce_until_refused(fd);
	close(fd);
	admin_wait_page(&broker, "/status", "writes refused in partition t-0: no space left on the disk");
	admin_run(&broker, "logbroker status >page; ! grep 'in data_dir\\|other files' page");
	admin_run(&broker, "rm disk/fill");
	expect_cleared_and_stop();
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
	ck_assert(broker_wait_log(&broker, "no inodes left", ADMIN_WAIT_MS));
	session_end();
}
END_TEST

START_TEST(a_log_that_opens_after_a_full_disk_is_listed)
{
	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, NULL);
	admin_run(&broker, "mkdir data; mount -t tmpfs -o size=2m,nr_inodes=100 small data; cd data; touch $(seq -f ballast%g 98)");
	broker_restart(&broker, NULL);
	ck_assert(broker_wait_log(&broker, "cannot list the open logs", ADMIN_WAIT_MS));
	admin_run(&broker, "rm data/ballast*; until test -e data/known/t-0; do sleep 0.02; done");
	expect_cleared_and_stop();
}
END_TEST

static const struct {
	const char *strace, *resource;
	bool depends_on_size;
} errors[] = {
	{ "-e inject=pwrite64:error=EDQUOT", "quota", true },
	{ "-e inject=pwrite64:error=EFBIG", "file_size", true },
	{ "-e inject=pwrite64:error=ENOMEM", "memory", false },
	{ "-e inject=pwrite64:error=EROFS", "device", false },
	{ "-e inject=openat:error=EMFILE", "descriptors", false },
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
	ck_assert_int_eq(broker_count_log(&broker, "bytes or inodes") > 0, strcmp(errors[_i].resource, "quota") == 0);
	if (errors[_i].depends_on_size) {
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
		expect_shortage(errors[_i].resource);
		ck_assert_int_eq(produce_record(fd), WIRE_OK);
	}
	ck_assert_int_eq(produce_record(fd), WIRE_OK);
	close(fd);
	expect_cleared_and_stop();
}
END_TEST

static void
advance_clock(int fd, int seconds)
{
	for (int i = 0; i < seconds; i++) {
		clockhold_advance(1000);
		ck_assert_int_ge(wire_high_watermark(fd, "t", 0), 0);
	}
}

START_TEST(refused_records_have_no_rate_and_a_quiet_minute_ends_the_report)
{
	struct procs_tracer tracer;
	int fd;

	if (!procs_may_trace()) {
		unit_skip("cannot attach strace");
		return;
	}
	clockhold_stop();
	fd = session_open(NULL);
	procs_trace(&tracer, &broker, broker.workers[0], errors[_i].strace);
	for (int i = 0; i < 4; i++)
		ck_assert_int_eq(produce_record(fd), WIRE_STORAGE_FAILURE);
	procs_untrace(&tracer);
	/* Only the first record came before the report. */
	admin_run(&broker, "logbroker clients -o json | grep -E 'records_per_second\":1[.,]'");
	advance_clock(fd, 70);
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, "x", 1, NULL), WIRE_OK);
	advance_clock(fd, 50);
	expect_shortage(errors[_i].resource);
	advance_clock(fd, 15);
	close(fd);
	clockhold_resume();
	expect_cleared_and_stop();
}
END_TEST

/* `put N` writes N records of 1,008 bytes; `configure LINE` adds a line to [log] and reloads. */
#define RETENTION_KIT \
	"export LOGBROKER_ADDR=unix:$PWD/sock\n" \
	"put() { seq -f %01000g $1 | logbroker produce t; }\n" \
	"count() { logbroker consume t | wc -l; }\n" \
	"configure() { sed -i \"s/^retention_check.*/&\\n$1/\" broker.ini; logbroker reload; }\n" \
	"await() { until eval \"$1\"; do sleep 0.05; done; }\n"

static const char *const limits[] = {
	/* A segment above the limit stays until newer records fill the limit. */
	"put 1100; configure 'retention_bytes = 512KiB'; configure 'segment_bytes = 256KiB'\n"
	"await 'test $(ls data/t-0/*.log | wc -l) = 2'; logbroker restart-worker 0; test $(count) = 1100\n"
	"put 520; test $(count) = 1620; put 1; await 'test $(count) -le 521'; test $(count) -ge 260",

	/* A segment just below the limit does not leave a nearly empty log. */
	"put 500; configure 'retention_bytes = 512KiB'; put 100; logbroker restart-worker 0; test $(count) = 600\n"
	"put 170; await 'test $(count) = 270'",

	/* retention_bytes alone bounds the log, and a record may still exceed it. */
	"configure 'retention_bytes = 512KiB'; put 1100; await 'test $(count) -le 590'; test $(count) -ge 450\n"
	"printf '%0700000d\\n' 7 >large; logbroker produce t <large; logbroker restart-worker 0\n"
	"logbroker consume t | tail -n 1 | cmp - large; put 1; logbroker consume t | tail -n 2 | head -n 1 | cmp - large",
};

static void
run_with_retention_kit(const char *script)
{
	char command[2048];

	broker.workers_may_die = true;
	snprintf(command, sizeof(command), "%s%s", RETENTION_KIT, script);
	admin_run(&broker, command);
	session_end();
}

static const char *const logs[] = { "retention_check_interval = 1h\n", "retention_check_interval = 1h\nwrite_mode = mapped\n" };

START_TEST(retention_by_size_keeps_the_newest_records)
{
	broker_start(&broker, &(struct broker_config){ .log = logs[_i % 2], .in_memory = true });
	run_with_retention_kit(limits[_i / 2]);
}
END_TEST

/* The disk fills before the limit is set, or after. */
static const char *const full_disks[] = {
	"put 1100; cat /dev/zero >data/fill || :; configure 'retention_bytes = 512KiB'",
	"put 1100; configure 'retention_bytes = 512KiB'; await 'test $(ls data/t-0/*.log | wc -l) = 2'\n"
	"cat /dev/zero >data/fill || :",
};

START_TEST(a_full_disk_removes_no_recent_record_and_the_message_names_trim)
{
	char script[2048];

	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .log = logs[0] });
	admin_run(&broker, "mkdir data; mount -t tmpfs -o size=2m small data");
	broker_restart(&broker, NULL);
	broker.workers_may_die = true;
	snprintf(script, sizeof(script), "%s%s\nput 50 || :; logbroker restart-worker 0; test $(count) -ge 1100", RETENTION_KIT,
	    full_disks[_i]);
	admin_run(&broker, script);
	ck_assert(broker_wait_log(&broker, "logbroker trim frees space", ADMIN_WAIT_MS));
	run_with_retention_kit("logbroker trim t --all --apply; await 'put 1'");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("shortage");
	TCase *tests = unit_add_case(suite, "shortage", 120);

	tcase_add_loop_test(tests, a_full_disk_is_shown_until_room_is_made, 0, sizeof(disks) / sizeof(disks[0]));
	tcase_add_loop_test(tests, other_shortages_are_shown_until_a_write_succeeds, 0, sizeof(errors) / sizeof(errors[0]));
	tcase_add_loop_test(tests, a_smaller_write_does_not_end_the_report_which_names_what_uses_the_space, 0,
	    sizeof(users) / sizeof(users[0]));
	tcase_add_loop_test(tests, refused_records_have_no_rate_and_a_quiet_minute_ends_the_report, 0, 2);
	tcase_add_test(tests, a_partition_on_a_full_second_disk_is_named);
	tcase_add_test(tests, a_partition_that_cannot_be_created_names_the_resource);
	tcase_add_test(tests, a_log_that_opens_after_a_full_disk_is_listed);
	tcase_add_loop_test(tests, retention_by_size_keeps_the_newest_records, 0, 2 * (sizeof(limits) / sizeof(limits[0])));
	tcase_add_loop_test(tests, a_full_disk_removes_no_recent_record_and_the_message_names_trim, 0,
	    sizeof(full_disks) / sizeof(full_disks[0]));
	return broker_main(suite);
}
