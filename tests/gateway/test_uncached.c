/* Readers that wait for the disk do not delay the others of their worker. coldread.so holds each read of an evicted log. */
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/gateway/topic_kit.h"
#include "worker/requests/jobs.h"

enum { PARTITIONS = 64, LAST = PARTITIONS - 1, PATH_BYTES = 2 * BROKER_PATH_BYTES, LARGE_BYTES = 100 * KIB };

static char hold_path[PATH_BYTES], report_path[PATH_BYTES];
static struct web readers[PARTITIONS];
static int reader_count;

static void
start_configured(struct broker_config config)
{
	static char preload[2 * PATH_BYTES], hold[2 * PATH_BYTES], report[2 * PATH_BYTES];
	static const char *const environment[] = { preload, hold, report, "COLDREAD_HELD=/t-", "COLDREAD_INODES=1", NULL };
	char module[PATH_BYTES];

	clockhold_stop();
	broker_build_path("tests/faults/coldread.so", module, sizeof(module));
	snprintf(preload, sizeof(preload), "LD_PRELOAD=%s", module);
	config.log = "visibility = written\nflush_interval = off\n";
	config.environment = environment;
	broker_prepare(&broker, &config);
	snprintf(hold_path, sizeof(hold_path), "%s/hold", broker.directory);
	snprintf(report_path, sizeof(report_path), "%s/report", broker.directory);
	snprintf(hold, sizeof(hold), "COLDREAD_FILE=%s", hold_path);
	snprintf(report, sizeof(report), "COLDREAD_REPORT=%s", report_path);
	procs_write_file(report_path, "", 0);
	session_launch();
	web = web_open();
}

/* The arguments are lines of [broker] and of [gateway]. */
static void
start_broker(const char *broker_keys, const char *gateway_keys)
{
	start_configured((struct broker_config){ .broker = broker_keys, .gateway = gateway_keys, .topics = "t = 64\n",
	    .workers = 1 });
}

static bool
evict_log(int partition)
{
	char path[PATH_BYTES];
	unsigned char cached = 1;
	void *page;
	int fd;

	broker_partition_path(&broker, "t", partition, 0, path, sizeof(path));
	fd = open(path, O_RDONLY | O_CLOEXEC);
	ck_assert_int_eq(fdatasync(fd), 0);
	page = mmap(NULL, 1, PROT_READ, MAP_SHARED, fd, 0);
	for (int i = 0; i < 1000 && (cached & 1); i++) {
		ck_assert_int_eq(posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED), 0);
		ck_assert_int_eq(mincore(page, 1, &cached), 0);
	}
	munmap(page, 1);
	close(fd);
	return !(cached & 1);
}

/* Gives each of these partitions an uncached record, and holds the disk. Returns false after a skip. */
static bool
hold_partitions(int first, int last, const char *record)
{
	for (int partition = first; partition <= last; partition++) {
		append_text(partition, record);
		if (!evict_log(partition)) {
			unit_skip("this file system keeps every file in memory");
			end_test();
			return false;
		}
	}
	clockhold_advance(50);	/* The worker remembers for some milliseconds that a page was cached. */
	procs_write_file(hold_path, "hold", strlen("hold"));
	return true;
}

static void
add_reader(const char *target)
{
	readers[reader_count] = web_open();
	ck_assert_int_eq(web_send(&readers[reader_count++], format_text("GET /topics/t/%s", target), NULL, NULL, 0), 0);
}

static bool
has_held_reads(void *count)
{
	return procs_count_lines(report_path, "held", NULL) >= *(int *)count;
}

/* Also waits until the programs have taken all requests. */
static void
await_held_reads(int count)
{
	ck_assert_msg(broker_wait(has_held_reads, &count, BROKER_STOP_MS), "fewer than %d reads have reached the disk", count);
	clockhold_advance(1);
}

static void
expect_cached(const char *target, const char *text)
{
	ck_assert_int_eq(web_send(&web, format_text("GET /topics/t/%s", target), NULL, NULL, 0), 0);
	web_require_input(&web);
	web_expect(&web, 200, text);
}

/* Releases the disk, and checks that each reader gets `text`. */
static void
release_readers(const char *text)
{
	ck_assert_int_eq(unlink(hold_path), 0);
	for (int i = 0; i < reader_count; i++) {
		web_expect(&readers[i], 200, text);
		web_close(&readers[i]);
	}
	reader_count = 0;
}

static void
finish_readers(const char *text)
{
	release_readers(text);
	end_test();
}

START_TEST(a_read_of_the_topic_checks_several_partitions_at_once)
{
	start_broker(NULL, "");
	if (!hold_partitions(0, LAST, "old"))
		return;
	add_reader("records");
	await_held_reads(JOBS_THREADS_MIN / 2);
	finish_readers("old\n");
}
END_TEST

static const char *const live_targets[] = { "records?partitions=0,7&live=long-poll", "0?live=long-poll", "0" };

START_TEST(a_read_of_the_topic_delays_no_reader_of_new_records)
{
	start_broker(NULL, "");
	if (!hold_partitions(1, 6, "old"))
		return;
	add_reader("records");
	await_held_reads(1);
	append_text(0, "new");
	expect_cached(live_targets[_i], "new\n");
	finish_readers("old\n");
}
END_TEST

/* With _i, the gateway has the memory of a small container. */
START_TEST(readers_of_63_partitions_delay_no_read_of_a_cached_record)
{
	start_broker(NULL, _i ? "buffer_bytes = 64MiB\n" : "");
	if (!hold_partitions(0, LAST - 1, "old"))
		return;
	for (int partition = 0; partition < LAST; partition++)
		add_reader(format_text("%d?offset=0", partition));
	await_held_reads(1);
	append_text(LAST, "new");
	expect_cached("63?offset=0", "new\n");
	ck_assert_double_le(broker_metric(&broker, "logbroker_gateway_buffer_bytes", NULL), (_i ? 16 : 32) * MIB);
	finish_readers("old\n");
}
END_TEST

START_TEST(readers_of_63_partitions_leave_connections_for_others)
{
	enum { CONNECTIONS = 128, FIRST_LINKS = 3 };	/* for METADATA, appends and reads */

	start_broker("max_connections = 128\n", "");
	if (!hold_partitions(0, LAST - 1, "old"))
		return;
	for (int partition = 0; partition < LAST; partition++)
		add_reader(format_text("%d?offset=0", partition));
	await_held_reads(1);
	ck_assert_int_le((int)broker_metric(&broker, "logbroker_connections", NULL), FIRST_LINKS + CONNECTIONS * 3 / 8);
	finish_readers("old\n");
}
END_TEST

/* The worker leaves the second reader's probes unread on their new links. With _i, one link is not new. */
START_TEST(a_read_of_the_topic_waits_while_its_worker_answers_others)
{
	enum { STEP_MS = 100, STEPS = 50, LEAP_MS = 2450 };	/* After the leap, the first 3 seconds leave no time for a retry. */

	start_broker(NULL, "");
	append_text(LAST, "new");
	if (_i)
		expect_cached("63?offset=0", "new\n");
	if (!hold_partitions(0, LAST - 1, "old"))
		return;
	for (int i = 0; i < 2; i++) {
		add_reader("records");
		await_held_reads(1);
	}
	for (int step = 0; step < STEPS; step++) {
		expect_cached("63?offset=0", "new\n");
		clockhold_advance(step == 1 ? LEAP_MS : STEP_MS);
	}
	ck_assert_int_eq(unlink(hold_path), 0);
	for (int i = 0; i < reader_count; i++) {
		while (wire_silent(readers[i].fd, STEP_MS)) {
			clockhold_advance(STEP_MS);
			expect_cached("63?offset=0", "new\n");
		}
		web_expect(&readers[i], 200, "old\n");
		web_close(&readers[i]);
	}
	end_test();
}
END_TEST

static const struct {
	const char *target;
	int readers;
} hung_reads[] = { { "0?offset=0", 1 }, { "records", 1 }, { "0?offset=0", 6 }, { "records", 6 } };

/* The readers come a second apart, so their deadlines differ when the link's timeout of 30 seconds ends. */
START_TEST(a_read_that_hangs_ends_although_its_worker_answers_others)
{
	start_broker(NULL, "");
	append_text(LAST, "new");
	if (!hold_partitions(0, 0, "old"))
		return;
	for (int seconds = 0; seconds < 40; seconds++) {
		if (reader_count < hung_reads[_i].readers) {
			add_reader(hung_reads[_i].target);
			await_held_reads(1);
		}
		expect_cached("63?offset=0", "new\n");
		clockhold_advance(1000);
	}
	while (reader_count > 0) {
		web_expect(&readers[--reader_count], 503, "does not answer");
		web_close(&readers[reader_count]);
	}
	finish_readers(NULL);
}
END_TEST

/* Advances the clock in small steps, and wakes the gateway after each. */
static void
pass_time(int ms)
{
	for (; ms > 0; ms -= 100) {
		clockhold_advance(100);
		expect_request("GET /unknown", 404);
	}
}

/* Lists the segments at which a read waits, and returns their number. */
static int
find_waiting(char paths[PARTITIONS][PATH_BYTES])
{
	struct stat status;
	int count = 0;

	for (int partition = 0; partition < PARTITIONS; partition++) {
		broker_partition_path(&broker, "t", partition, 0, paths[count], PATH_BYTES);
		if (stat(paths[count], &status) == 0 && (status.st_mode & S_IXUSR) == 0 &&
		    procs_count_lines(report_path, format_text("inode %llu waits", (unsigned long long)status.st_ino), NULL) > 0)
			count++;
	}
	return count;
}

/* Checks and removes each reader that has its answer. */
static void
take_answers(void)
{
	for (int i = reader_count - 1; i >= 0; i--) {
		if (wire_silent(readers[i].fd, 1))
			continue;
		web_expect(&readers[i], 200, "old\n");
		web_close(&readers[i]);
		readers[i] = readers[--reader_count];
	}
}

static bool
is_done_or_waiting(void *paths)
{
	take_answers();
	return reader_count == 0 || find_waiting(paths) > 0;
}

static double
count_fetched_bytes(void)
{
	return broker_metric(&broker, "logbroker_fetched_bytes_total", NULL);
}

static bool
has_fetched_more(void *bytes)
{
	return count_fetched_bytes() > *(double *)bytes;
}

/* Lets each read of the disk take `read_ms`, until all readers have their records. */
static void
run_slow_disk(int read_ms)
{
	static char paths[PARTITIONS][PATH_BYTES];

	while (broker_wait(is_done_or_waiting, paths, BROKER_STOP_MS) && reader_count > 0) {
		double bytes;

		pass_time(read_ms);
		take_answers();
		ck_assert_int_eq(broker_count_log(&broker, "does not answer"), 0);
		bytes = count_fetched_bytes();
		for (int i = find_waiting(paths) - 1; i >= 0; i--)
			ck_assert_int_eq(chmod(paths[i], S_IRWXU), 0);
		ck_assert(broker_wait(has_fetched_more, &bytes, BROKER_STOP_MS));
	}
	ck_assert_int_eq(reader_count, 0);
}

static const struct {
	int read_ms, last_partition;
	const char *targets[4];
} slow_disks[] = {
	{ 300, 7, { "records?partitions=0,1,2,3,4,5,6,7", "records?partitions=0,1,2,3,4,5,6,7" } },
	{ 2800, 9, { "records?partitions=0,1,8,9", "records?partitions=0,1" } },
	{ 1700, LAST, { "records", "records", "records" } },
};

START_TEST(a_slow_disk_is_not_taken_for_a_stalled_worker)
{
	start_broker(NULL, "");
	if (!hold_partitions(0, slow_disks[_i].last_partition, "old"))
		return;
	for (const char *const *target = slow_disks[_i].targets; *target != NULL; target++) {
		add_reader(*target);
		await_held_reads(1);
	}
	run_slow_disk(slow_disks[_i].read_ms);
	finish_readers(NULL);
}
END_TEST

/* Some of the read's new links reach the frozen worker, while the others wait for the disk. In one row, it also has METADATA. */
START_TEST(a_frozen_worker_of_another_topic_fails_no_slow_read)
{
	pid_t frozen;

	start_configured((struct broker_config){ .gateway = "", .topics = "t = 64\nu = 1\n", .workers = 2,
	    .sections = _i ? "[topic t]\ngroup = 1\n[topic u]\ngroup = 0\n" : "[topic t]\ngroup = 0\n[topic u]\ngroup = 1\n" });
	append_text(LAST, "new");
	frozen = broker_worker_of(&broker, "u", 0);
	if (!hold_partitions(0, 1, "old"))
		return;
	broker_freeze(frozen);
	add_reader("records");
	for (int seconds = 0; seconds < 4; seconds++) {
		pass_time(1000);
		expect_cached("63?offset=0", "new\n");
	}
	release_readers("old\n");
	kill(frozen, SIGCONT);
	end_test();
}
END_TEST

START_TEST(a_worker_that_freezes_after_its_greeting_gives_503_until_it_continues)
{
	start_broker(NULL, "");
	if (!hold_partitions(0, 0, "old"))
		return;
	add_reader("0?offset=0");
	await_held_reads(1);
	broker_freeze(broker.workers[0]);
	pass_time(3500);
	web_expect(&readers[0], 503, "does not answer for partition 0 (worker 0)");
	web_close(&readers[--reader_count]);
	kill(broker.workers[0], SIGCONT);
	add_reader("0?offset=0");
	finish_readers("old\n");
}
END_TEST

/* Lets a second pass, and wakes the gateway, which closes its idle links. */
static bool
has_closed_links(void *unused)
{
	(void)unused;
	clockhold_advance(1000);
	expect_request("GET /unknown", 404);
	return (int)broker_metric(&broker, "logbroker_connections", NULL) == 0;
}

/*
 * The positions have the fingerprint of a large record, so the gateway fetches that record first. Only one extra link is allowed,
 * so the second round also checks that a closed link no longer counts.
 */
START_TEST(a_large_record_delays_none_of_another_partition)
{
	const char *record = make_record('x', LARGE_BYTES);
	uint32_t crc = wire_crc32c(record, LARGE_BYTES);

	start_broker("max_connections = 15\n", "");
	for (int round = 0; round < 2; round++) {
		int cold = 2 * round, cached = cold + 1;

		ck_assert(broker_wait(has_closed_links, NULL, BROKER_STOP_MS));
		if (!hold_partitions(cold, cold, record))
			return;
		add_reader(format_text("records?partitions=%d&offset=%d:1:%d:%08x", cold, cold, LARGE_BYTES, crc));
		await_held_reads(round + 1);
		append_text(cached, record);
		append_text(cached, "new");
		expect_cached(format_text("records?partitions=%d&offset=%d:1:%d:%08x", cached, cached, LARGE_BYTES, crc), "new\n");
		release_readers(NULL);
	}
	end_test();
}
END_TEST

/* Returns a stream that has reached the end of these partitions. */
static struct web
open_follower(const char *partitions)
{
	struct web stream = web_require_stream(format_text("GET /topics/t/records?partitions=%s&live=sse", partitions), NULL);

	await_event(&stream, "control", "upToDate");
	clockhold_advance(1);
	return stream;
}

/* Returns a stream that takes all the connections that followers may have. The gateway polls for further partitions. */
static struct web
start_without_follow_links(void)
{
	start_broker("max_connections = 16\n", "");
	return open_follower("1,2,3,4");
}

static int
count_accepted(void)
{
	return (int)broker_metric(&broker, "logbroker_connections_accepted_total", NULL);
}

/* Each answer takes 4 seconds, and no further poll is sent. A link without progress would be closed after 5 seconds. */
START_TEST(answers_of_a_slow_disk_keep_the_polling_link_open)
{
	struct web first = start_without_follow_links();
	char path[PATH_BYTES];
	int accepted;

	/* The two partitions poll in turns, 100 ms apart. Partition 5 is the first to reach the held disk. */
	add_reader("6?live=long-poll");
	pass_time(100);
	add_reader("5?live=long-poll");
	pass_time(100);
	clockhold_advance(1);
	if (!hold_partitions(5, 6, "old"))
		return;
	pass_time(300);
	await_held_reads(1);
	pass_time(3700);
	broker_partition_path(&broker, "t", 5, 0, path, sizeof(path));
	ck_assert_int_eq(chmod(path, S_IRWXU), 0);
	web_expect(&readers[1], 200, "old\n");
	web_close(&readers[--reader_count]);
	accepted = count_accepted();
	pass_time(4000);
	ck_assert_int_eq(count_accepted(), accepted);
	web_close(&first);
	finish_readers("old\n");
}
END_TEST

/* The worker leaves the second poll unread while the first one waits for the disk. */
START_TEST(a_new_polling_link_stays_open_while_its_first_poll_waits_for_the_disk)
{
	struct web first = start_without_follow_links(), cold, second;
	int accepted;

	/* The gateway's next sweep is due before the next poll. So after the leap, it closes the idle link first. */
	pass_time(900);
	cold = open_follower("5");
	if (!hold_partitions(5, 5, "old"))
		return;
	clockhold_advance(6000);
	expect_request("GET /unknown", 404);
	await_held_reads(1);
	second = open_follower("6");
	append_text(6, "new");
	accepted = count_accepted();
	pass_time(1000);
	ck_assert_int_eq(count_accepted(), accepted);
	release_readers(NULL);
	await_event(&cold, "data", "old");
	await_event(&second, "data", "new");
	web_close(&first);
	web_close(&cold);
	web_close(&second);
	end_test();
}
END_TEST

START_TEST(a_reader_delays_no_follower_of_a_polled_partition)
{
	struct web first = start_without_follow_links(), polled;

	if (!hold_partitions(0, 0, "old"))
		return;
	polled = open_follower("5");
	add_reader("0");
	await_held_reads(1);
	append_text(5, "new");
	web_require_input(&polled);
	await_event(&polled, "data", "new");
	web_close(&first);
	web_close(&polled);
	finish_readers("old\n");
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_uncached");
	TCase *tests = unit_add_case(suite, "uncached", 120);
	const char *directory = getenv("TMPDIR");

	/* The part asan works in memory, where no file can be evicted. */
	if (directory != NULL && strcmp(directory, "/dev/shm") == 0)
		unsetenv("TMPDIR");
	tcase_add_test(tests, a_read_of_the_topic_checks_several_partitions_at_once);
	tcase_add_loop_test(tests, a_read_of_the_topic_delays_no_reader_of_new_records, 0,
	    sizeof(live_targets) / sizeof(live_targets[0]));
	tcase_add_loop_test(tests, readers_of_63_partitions_delay_no_read_of_a_cached_record, 0, 2);
	tcase_add_test(tests, readers_of_63_partitions_leave_connections_for_others);
	tcase_add_loop_test(tests, a_read_of_the_topic_waits_while_its_worker_answers_others, 0, 2);
	tcase_add_loop_test(tests, a_read_that_hangs_ends_although_its_worker_answers_others, 0,
	    sizeof(hung_reads) / sizeof(hung_reads[0]));
	tcase_add_loop_test(tests, a_slow_disk_is_not_taken_for_a_stalled_worker, 0, sizeof(slow_disks) / sizeof(slow_disks[0]));
	tcase_add_loop_test(tests, a_frozen_worker_of_another_topic_fails_no_slow_read, 0, 2);
	tcase_add_test(tests, a_worker_that_freezes_after_its_greeting_gives_503_until_it_continues);
	tcase_add_test(tests, a_large_record_delays_none_of_another_partition);
	tcase_add_test(tests, answers_of_a_slow_disk_keep_the_polling_link_open);
	tcase_add_test(tests, a_new_polling_link_stays_open_while_its_first_poll_waits_for_the_disk);
	tcase_add_test(tests, a_reader_delays_no_follower_of_a_polled_partition);
	return broker_main(suite);
}
