/* A broker's journal through stops, replacements, crashes and a failing disk. */
#include <fcntl.h>
#include <glob.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/session.h"
#include "worker/recovery/replay.h"

enum { TOPICS = 2, TEXT_BYTES = 2 * BROKER_PATH_BYTES };

static const char *const topics[TOPICS] = { "a", "b" };
static struct broker_config config = { .topics = "a = 1\nb = 1\n", .log = "segment_bytes = 256KiB\n", .workers = 1 };
static int64_t end;	/* of each log */
static int64_t start;
static size_t record_bytes = sizeof(end);
static int64_t least_journaled = 1;	/* records of each log */
static int fd;

static size_t
count_files(const char *pattern)
{
	char path[TEXT_BYTES];
	glob_t found = { 0 };
	size_t count;

	snprintf(path, sizeof(path), "%s/%s", broker.data_dir, pattern);
	count = glob(path, 0, NULL, &found) == 0 ? found.gl_pathc : 0;
	globfree(&found);
	return count;
}

/* Returns the number of logs whose last records are in a journal. With `lose`, cuts those off the segments, like a power cut. */
static int
visit_journaled(bool lose)
{
	int data_fd = open(broker.data_dir, O_RDONLY | O_CLOEXEC), count = 0;
	struct journal_set set;
	char path[TEXT_BYTES];

	ck_assert_int_eq(journal_set_read(&set, data_fd, NULL), 0);
	for (size_t i = 0; i < set.run_count; i++) {
		const struct journal_entry *run = &set.runs[i].entry;

		if (run->end_offset < end || run->offset > end - least_journaled || replay_judge(data_fd, run) != REPLAY_PRESENT)
			continue;
		snprintf(path, sizeof(path), "%s/%s/%020lld.log", broker.data_dir, run->name, (long long)run->base);
		ck_assert(!lose || truncate(path, run->position) == 0);
		count++;
	}
	journal_set_free(&set);
	close(data_fd);
	return count;
}

static void
produce_round(void)
{
	const int64_t record[JOURNAL_BLOCK_BYTES / sizeof(end)] = { end };

	for (int i = 0; i < TOPICS; i++)
		ck_assert_int_eq(wire_produce_one(fd, topics[i], 0, WIRE_FORCED, record, record_bytes, NULL), WIRE_OK);
	end++;
}

/* Returns with the worker frozen, so that the entries stay. */
static void
produce_until_journaled(void)
{
	for (;;) {
		do
			produce_round();
		while (count_files("*.journal") == 0);
		broker_freeze_worker(&broker, broker.workers[0]);
		if (visit_journaled(false) == TOPICS)
			return;
		broker_thaw_worker(&broker, broker.workers[0]);
	}
}

static void
start_journaled(void)
{
	fd = session_open(&config);
	broker.workers_may_die = true;
	produce_until_journaled();
}

static void
cut_power(void)
{
	broker_kill(&broker);
	close(fd);
	ck_assert_int_eq(visit_journaled(true), TOPICS);
}

static void
check_records(void)
{
	struct wire_bytes log = { 0 };

	for (int i = 0; i < TOPICS; i++)
		ck_assert_int_eq(wire_read_log(fd, topics[i], 0, start, end, 1 << 20, true, &log), end - start);
	wire_bytes_free(&log);
}

/* Every test ends with all records, and without a journal after the stop. */
static void
check_and_stop(void)
{
	check_records();
	close(fd);
	broker_stop(&broker);
	ck_assert_uint_eq(count_files("*.journal"), 0);
	broker_end(&broker);
}

START_TEST(a_full_journal_is_used_again)
{
	config.log = "segment_bytes = 32KiB\n";
	start_journaled();
	broker_thaw_worker(&broker, broker.workers[0]);
	for (int i = 0; i < JOURNAL_MIN_BYTES / JOURNAL_BLOCK_BYTES; i++)
		produce_round();
	produce_until_journaled();
	broker_thaw_worker(&broker, broker.workers[0]);
	check_and_stop();
}
END_TEST

START_TEST(a_replacement_inherits_no_journal)
{
	start_journaled();
	broker_thaw_worker(&broker, broker.workers[0]);
	admin_run(&broker, "logbroker restart-worker 0");
	ck_assert_uint_eq(count_files("*.journal"), 0);
	check_and_stop();
}
END_TEST

START_TEST(records_survive_a_change_of_workers)
{
	start_journaled();
	cut_power();
	config.workers = 2;
	fd = session_reopen(&config);
	ck_assert_uint_eq(count_files("*.journal"), 0);
	check_and_stop();
}
END_TEST

START_TEST(the_journal_waits_for_a_topic_that_is_not_configured)
{
	start_journaled();
	cut_power();
	broker_restart(&broker, &(struct broker_config){ .topics = "a = 1\n" });
	broker_stop(&broker);
	ck_assert_int_eq(broker_count_log(&broker, "holds acknowledged records of partition b-0"), 2);	/* start and stop */
	fd = session_reopen(&config);
	check_and_stop();
}
END_TEST

START_TEST(a_damaged_journal_is_named_and_kept)
{
	size_t journals;

	start_journaled();
	cut_power();
	journals = count_files("*.journal");
	admin_run(&broker, "for f in data/*.journal; do printf damage | dd of=$f conv=notrunc status=none; done");
	fd = session_reopen(&config);
	ck_assert_int_eq(broker_count_log(&broker, ".journal in data_dir is damaged at position 0"), journals);
	ck_assert_uint_eq(count_files("*.journal.damaged"), journals);
	check_and_stop();
}
END_TEST

#define TRIM_FAILS "logbroker trim a --all --apply >out 2>&1 || status=$?; test $status = 7; grep 'copies may stay' out\n"

START_TEST(a_trim_fails_until_a_damaged_journal_is_deleted)
{
	start_journaled();
	cut_power();
	admin_run(&broker, "for f in data/*.journal; do printf damage | dd of=$f conv=notrunc status=none; done");
	broker_restart(&broker, &config);
	session_restart();
	admin_run(&broker, TRIM_FAILS "rm data/*.damaged; logbroker trim a --all --apply");
	session_end();
}
END_TEST

/* A mount point cannot be unlinked. */
START_TEST(a_trim_fails_until_an_undeletable_journal_is_deleted)
{
	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	start_journaled();
	cut_power();
	admin_run(&broker, "for f in data/*.journal; do mount --bind $f $f; done");
	broker_restart(&broker, &config);
	admin_run(&broker, "trap 'umount -q data/*.journal || :' EXIT\n" TRIM_FAILS
	    "umount data/*.journal; rm data/*.journal; logbroker trim a --all --apply");
	session_end();
}
END_TEST

START_TEST(a_failed_log_is_reopened_from_the_journal)
{
	procs_start_with_badsync(&broker, &config);
	fd = session_connect();
	produce_until_journaled();
	procs_let_barriers(&broker, "fail");
	broker_thaw_worker(&broker, broker.workers[0]);
	for (int i = 0; i < TOPICS; i++)
		ck_assert_int_eq(wire_produce_one(fd, topics[i], 0, WIRE_FORCED, "x", 1, NULL), WIRE_STORAGE_FAILURE);
	ck_assert_int_eq(visit_journaled(true), TOPICS);
	procs_let_barriers(&broker, "work");
	ck_assert(broker_wait_log(&broker, "a-0: is open again", ADMIN_WAIT_MS));
	ck_assert(broker_wait_log(&broker, "b-0: is open again", ADMIN_WAIT_MS));
	check_and_stop();
}
END_TEST

/* The gateway would answer that the refused record was not stored. */
START_TEST(a_new_worker_waits_with_a_failed_log_and_serves_the_others)
{
	config.topics = "a = 1\nb = 1\nc = 1\n";
	clockhold_stop();
	clockhold_resume();
	procs_start_with_badsync(&broker, &config);
	broker.workers_may_die = true;
	fd = session_connect();
	produce_until_journaled();
	clockhold_stop();
	procs_let_barriers(&broker, "fail");
	broker_thaw_worker(&broker, broker.workers[0]);
	ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "x", 1, NULL), WIRE_STORAGE_FAILURE);
	procs_let_barriers(&broker, "work");
	admin_run(&broker, "logbroker restart-worker 0");
	ck_assert_int_eq(wire_produce_one(fd, "c", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
	ck_assert(broker_metric(&broker, "logbroker_partition_failed", "topic=\"a\"") == 1);
	check_records();
	clockhold_resume();
	ck_assert(broker_wait_metric(&broker, "logbroker_partition_failed", NULL, 0, ADMIN_WAIT_MS));
	ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
	close(fd);
	session_end();
}
END_TEST

START_TEST(dump_beside_the_broker_has_each_acknowledged_record)
{
	char command[TEXT_BYTES];

	start_journaled();
	broker_thaw_worker(&broker, broker.workers[0]);
	for (int i = 0; i < 3; i++) {
		produce_round();
		snprintf(command, sizeof(command), "[ $(logbroker dump -o jsonl data/b-0 | wc -l) = %lld ]", (long long)end);
		admin_run(&broker, command);
	}
	check_and_stop();
}
END_TEST

START_TEST(a_removed_segment_refuses_the_next_append)
{
	start_journaled();
	admin_run(&broker, "rm data/a-0/*.log");
	broker_thaw_worker(&broker, broker.workers[0]);
	ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "x", 1, NULL), WIRE_STORAGE_FAILURE);
	ck_assert(broker_wait_log(&broker, "was removed or replaced from outside", ADMIN_WAIT_MS));
	ck_assert_int_eq(wire_produce_one(fd, "b", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
	close(fd);
	broker_kill(&broker);
	broker_end(&broker);
}
END_TEST

/* The journal of worker 1 is unreadable. `_i` is 1 if a new topic has moved the partitions to other workers. */
START_TEST(a_worker_reads_the_journal_of_another_only_if_partitions_have_moved)
{
	config.workers = 2;
	fd = session_open(&config);
	while (count_files("worker-1.*.journal") == 0)
		produce_round();
	broker_kill(&broker);
	close(fd);
	admin_run(&broker, "for f in data/worker-1.*.journal; do rm $f; mkdir $f; done");
	config.topics = _i == 0 ? config.topics : "A = 1\na = 1\nb = 1\n";
	fd = session_reopen(&config);
	ck_assert_int_eq(wire_produce_one(fd, topics[_i], 0, WIRE_FORCED, "x", 1, NULL), _i == 0 ? WIRE_OK : WIRE_STORAGE_FAILURE);
	broker_kill(&broker);
	close(fd);
	broker_end(&broker);
}
END_TEST

/* Returns false if this machine cannot mount a small file system. */
static bool
start_journaled_on_small_disk(void)
{
	config.log = "segment_bytes = 64KiB\n";
	record_bytes = JOURNAL_BLOCK_BYTES;
	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return false;
	}
	broker_prepare(&broker, &config);
	ck_assert(mkdir(broker.data_dir, 0750) == 0 && mount("none", broker.data_dir, "tmpfs", 0, "size=16m,mode=0750") == 0);
	session_launch();
	fd = session_connect();
	produce_until_journaled();
	return true;
}

static void
cut_power_and_fill_disk(void)
{
	cut_power();
	/* A start removes the unused second journal. Without another link, that would free enough space for the replay. */
	admin_run(&broker, "mkdir data/links; ln data/*.journal* data/links; ! cat /dev/zero >data/ballast");
}

static bool
takes_writes(void *topic)
{
	int64_t offset;

	return wire_produce_one(fd, topic, 0, WIRE_FORCED, "x", 1, &offset) == WIRE_OK && offset == end;
}

static void
write_again_and_stop(void)
{
	for (int i = 0; i < TOPICS; i++)
		ck_assert(broker_wait(takes_writes, (void *)(uintptr_t)topics[i], ADMIN_WAIT_MS));
	end++;
	check_records();
	ck_assert_uint_eq(count_files("*.journal"), 0);
	session_close(fd);
	ck_assert_int_eq(umount2(broker.data_dir, MNT_DETACH), 0);
}

START_TEST(a_start_on_a_full_disk_serves_journaled_records_and_waits_for_space)
{
	if (!start_journaled_on_small_disk())
		return;
	cut_power_and_fill_disk();
	fd = session_reopen(&config);
	check_records();
	ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "x", 1, NULL), WIRE_STORAGE_FAILURE);
	broker.workers_may_die = true;
	admin_run(&broker, "logbroker restart-worker 0");
	ck_assert_int_eq(wire_high_watermark(fd, "a", 0), end);
	check_records();
	ck_assert(broker_wait_metric(&broker, "logbroker_writes_refused", "resource=\"space\"", TOPICS, ADMIN_WAIT_MS));
	ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "x", 1, NULL), WIRE_STORAGE_FAILURE);
	admin_run(&broker, "rm data/ballast");
	write_again_and_stop();
}
END_TEST

START_TEST(a_backup_names_the_records_that_only_the_journal_has)
{
	if (!start_journaled_on_small_disk())
		return;
	cut_power_and_fill_disk();
	fd = session_reopen(&config);
	admin_run(&broker,
	    "logbroker backup copy 2>err || status=$?; test $status = 7; grep 'a-0: .* only the broker.s journal' err");
	admin_run(&broker, "logbroker restore copy restored; logbroker verify restored; rm data/ballast");
	write_again_and_stop();
}
END_TEST

/* Runs the continuous backup until it logs `pattern`, and then sends it the signal. */
static void
run_writer(const char *pattern, const char *signal_name, int status)
{
	char command[TEXT_BYTES];

	snprintf(command, sizeof(command), ": >err; logbroker backup --continuous --state state --every 50ms dest 2>err & "
	    "until grep -q '%s' err || ! kill -0 $!; do sleep 0.05; done; kill -%s $! || :; status=0; wait $! || status=$?; "
	    "cat err; test $status = %d; grep '%s' err", pattern, signal_name, status, pattern);
	admin_run(&broker, command);
}

/* With an odd `_i`, the backup has copied the journaled records before the power cut. From 2 on, it cannot read a journal. */
START_TEST(a_continuous_backup_waits_for_the_records_that_only_the_journal_has)
{
	const char *with_zstd = getenv("WITH_ZSTD");
	char command[TEXT_BYTES];

	if (with_zstd != NULL && strcmp(with_zstd, "no") == 0) {
		unit_skip("built without libzstd");
		return;
	}
	least_journaled = 2;	/* the start of the first record fits into the segment's last page */
	if (!start_journaled_on_small_disk())
		return;
	ck_assert_int_eq(kill(broker.pid, SIGCONT), 0);	/* the worker stays frozen */
	if (_i % 2 == 1)
		run_writer("is up to date", "KILL", 128 + SIGKILL);
	cut_power_and_fill_disk();
	fd = session_reopen(&config);
	if (_i >= 2)
		admin_run(&broker, "ln -s worker-9.journal data/worker-9.journal");
	run_writer(_i == 2 ? "late: a-0: cannot read worker-9.journal" : "late: .* only in a worker journal", "TERM", 7);
	admin_run(&broker, "rm -f data/worker-9.journal data/ballast");
	run_writer("is up to date, in the folder 000001", "TERM", 0);
	snprintf(command, sizeof(command), "logbroker restore dest restored | grep 'a/0: start 0, end %lld,'", (long long)end);
	admin_run(&broker, command);
	write_again_and_stop();
}
END_TEST

START_TEST(retention_frees_the_space_that_a_replay_needs)
{
	if (!start_journaled_on_small_disk())
		return;
	cut_power_and_fill_disk();
	config.log = "segment_bytes = 64KiB\nretention_bytes = 80KiB\n";
	fd = session_reopen(&config);
	start = end - 1;
	write_again_and_stop();
}
END_TEST

START_TEST(a_trim_leaves_no_copy_in_the_journal)
{
	fd = session_open(&config);
	while (count_files("*.journal") == 0)
		ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "secret", 6, NULL), WIRE_OK);
	for (int i = 0; i < 10; i++)
		ck_assert_int_eq(wire_produce_one(fd, "a", 0, WIRE_FORCED, "secret", 6, NULL), WIRE_OK);
	admin_run(&broker, "logbroker trim a --all --apply; ! grep -rl secret data");
	ck_assert_uint_gt(count_files("*.journal"), 0);
	session_close(fd);
}
END_TEST

/* The broker dies with its journals in place. */
START_TEST(replay_brings_no_trimmed_record_back)
{
	start_journaled();
	broker_thaw_worker(&broker, broker.workers[0]);
	admin_run(&broker, "for t in a b; do logbroker trim $t --all --apply; done");
	start = end;
	broker_kill(&broker);
	close(fd);
	ck_assert_uint_gt(count_files("*.journal"), 0);
	fd = session_reopen(&config);
	ck_assert_int_eq(wire_log_start(fd, "a", 0), start);
	ck_assert_int_eq(wire_high_watermark(fd, "a", 0), start);
	produce_round();
	check_and_stop();
}
END_TEST

START_TEST(a_trim_frees_the_space_that_a_replay_needs)
{
	if (!start_journaled_on_small_disk())
		return;
	cut_power_and_fill_disk();
	fd = session_reopen(&config);
	admin_run(&broker, "logbroker trim a --all --apply");
	ck_assert_int_eq(wire_log_start(fd, "a", 0), end);
	start = end;
	write_again_and_stop();
}
END_TEST

static bool
has_no_journal(void *)
{
	return count_files("*.journal") == 0;
}

/*
 * The logs open, but cannot store their recovery points. With `_i` 0 a trim follows the free space at once, and with 1 none does.
 * With 2 the partitions have moved to two workers, and the trim itself frees the space.
 */
START_TEST(the_journal_of_a_crash_on_a_full_disk_goes_when_there_is_space)
{
	if (!start_journaled_on_small_disk())
		return;
	broker_kill(&broker);
	close(fd);
	admin_run(&broker, "rm -f data/*/*.index; mkdir data/links; ln data/*.journal* data/links; ! cat /dev/zero >data/ballast");
	config.workers = _i == 2 ? 2 : 1;
	fd = session_reopen(&config);
	ck_assert(broker_wait_log(&broker, "stays in data_dir", ADMIN_WAIT_MS));
	if (_i != 2)
		admin_run(&broker, "rm data/ballast");
	if (_i == 1)
		ck_assert(broker_wait(has_no_journal, NULL, ADMIN_WAIT_MS));
	else
		admin_run(&broker, "logbroker trim a --all --apply");
	ck_assert(has_no_journal(NULL));
	ck_assert_int_eq(broker_count_log(&broker, "start the broker once"), 0);
	admin_run(&broker, "rm -f data/ballast");
	start = _i == 1 ? start : end;
	write_again_and_stop();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("journal_life");
	TCase *tests = unit_add_case(suite, "journal", UNIT_TIMEOUT_S);

	tcase_add_test(tests, a_full_journal_is_used_again);
	tcase_add_test(tests, a_replacement_inherits_no_journal);
	tcase_add_test(tests, records_survive_a_change_of_workers);
	tcase_add_test(tests, the_journal_waits_for_a_topic_that_is_not_configured);
	tcase_add_test(tests, a_damaged_journal_is_named_and_kept);
	tcase_add_test(tests, a_trim_fails_until_a_damaged_journal_is_deleted);
	tcase_add_test(tests, a_trim_fails_until_an_undeletable_journal_is_deleted);
	tcase_add_test(tests, a_failed_log_is_reopened_from_the_journal);
	tcase_add_test(tests, a_new_worker_waits_with_a_failed_log_and_serves_the_others);
	tcase_add_test(tests, dump_beside_the_broker_has_each_acknowledged_record);
	tcase_add_test(tests, a_removed_segment_refuses_the_next_append);
	tcase_add_loop_test(tests, a_worker_reads_the_journal_of_another_only_if_partitions_have_moved, 0, 2);
	tcase_add_test(tests, a_start_on_a_full_disk_serves_journaled_records_and_waits_for_space);
	tcase_add_test(tests, a_backup_names_the_records_that_only_the_journal_has);
	tcase_add_loop_test(tests, a_continuous_backup_waits_for_the_records_that_only_the_journal_has, 0, 4);
	tcase_add_test(tests, retention_frees_the_space_that_a_replay_needs);
	tcase_add_test(tests, a_trim_leaves_no_copy_in_the_journal);
	tcase_add_test(tests, replay_brings_no_trimmed_record_back);
	tcase_add_test(tests, a_trim_frees_the_space_that_a_replay_needs);
	tcase_add_loop_test(tests, the_journal_of_a_crash_on_a_full_disk_goes_when_there_is_space, 0, 3);
	return broker_main(suite);
}
