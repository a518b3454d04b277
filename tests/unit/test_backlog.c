/* The allowance of a disk, with simulated workers, producers and a disk that serves one flush at a time. */
#include <string.h>
#include <sys/param.h>

#include "common/clock.h"
#include "tests/kit/unit.h"
#include "worker/requests/backlog.h"

#define S ((int64_t)CLOCK_NS_PER_S)
#define MB INT64_C(1000000)

enum { WORKERS_MAX = 8, LOGS_MAX = 64, TICK_NS = 200 * 1000, FLUSH_BYTES = 16 << 20 };

struct load {
	int64_t disk_rate;
	int workers, logs;
	int64_t batch_bytes;
};

static struct backlog backlogs[WORKERS_MAX];
static struct log {
	struct backlog *backlog;
	int64_t bytes, flushing_bytes, flush_began_ns;
} logs[LOGS_MAX], *queue[LOGS_MAX];
static int queued, next_log[WORKERS_MAX];
static int64_t now_ns, disk_bytes;

/* The results of the last call of run(). */
static struct figures {
	int64_t admitted_bytes, most_bytes, longest_wait_ns;
} figures;

static void
begin(const struct load *load)
{
	memset(backlogs, 0, sizeof(backlogs));
	for (int i = 0; i < load->logs; i++)
		logs[i] = (struct log){ .backlog = &backlogs[i % load->workers] };
	for (int i = 0; i < load->workers; i++)
		next_log[i] = i;
	queued = 0;
	disk_bytes = 0;
	now_ns = 1000 * S;
}

static void
add_bytes(struct log *log, int64_t bytes)
{
	backlog_count(log->backlog, log->bytes, log->bytes + bytes, now_ns - log->flush_began_ns, now_ns);
	log->bytes += bytes;
}

static void
move_disk(int64_t rate)
{
	disk_bytes = queued == 0 ? 0 : disk_bytes + rate * TICK_NS / S;
	while (queued > 0 && disk_bytes >= queue[0]->flushing_bytes) {
		disk_bytes -= queue[0]->flushing_bytes;
		add_bytes(queue[0], -queue[0]->flushing_bytes);
		queue[0]->flushing_bytes = 0;
		memmove(queue, queue + 1, (size_t)--queued * sizeof(struct log *));
	}
}

/* Returns the unflushed bytes of all logs. */
static int64_t
start_flushes(const struct load *load)
{
	int64_t bytes = 0;

	for (struct log *log = logs; log < logs + load->logs; log++) {
		bytes += log->bytes;
		if (log->flushing_bytes == 0 &&
		    (log->bytes >= FLUSH_BYTES || backlog_wants_flush(log->backlog, log->bytes, now_ns))) {
			log->flushing_bytes = log->bytes;
			log->flush_began_ns = now_ns;
			queue[queued++] = log;
		}
	}
	return bytes;
}

/* Each worker has one producer, which writes to its logs in turn. */
static bool
offer_batch(const struct load *load, int worker)
{
	struct log *log = &logs[next_log[worker]];
	double cost = backlog_find_cost(log->backlog, now_ns);

	if (!backlog_is_quiet(log->backlog, log->bytes + load->batch_bytes, now_ns)) {
		if (backlog_pause_end(&log->backlog->pause, cost) > now_ns)
			return false;
		backlog_pause_begin(&log->backlog->pause, cost, load->batch_bytes, now_ns);
	}
	add_bytes(log, load->batch_bytes);
	next_log[worker] = (next_log[worker] + load->workers) % load->logs;
	return true;
}

static void
run(const struct load *load, int64_t duration_ns)
{
	int64_t admitted_ns = now_ns;

	figures = (struct figures){ 0 };
	for (int64_t end_ns = now_ns + duration_ns; now_ns < end_ns; now_ns += TICK_NS) {
		int64_t bytes;

		for (int worker = 0; worker < load->workers; worker++) {
			if (offer_batch(load, worker)) {
				figures.admitted_bytes += load->batch_bytes;
				admitted_ns = now_ns;
			}
		}
		move_disk(load->disk_rate);
		bytes = start_flushes(load);
		figures.most_bytes = MAX(figures.most_bytes, bytes);
		figures.longest_wait_ns = MAX(figures.longest_wait_ns, now_ns - admitted_ns);
	}
}

static const struct load loads[] = {
	{ 10 * MB, 1, 1, MB },
	{ 10 * MB, 2, 4, MB / 4 },
	{ 10 * MB, 2, 64, MB / 16 },
	{ 10 * MB, 2, 64, MB },
	{ 50 * MB, 1, 1, MB / 16 },
	{ 50 * MB, 8, 64, MB },
	{ 2000 * MB, 1, 1, MB },
};

START_TEST(producers_settle_at_the_speed_of_the_disk_with_about_two_seconds_unflushed)
{
	const struct load *load = &loads[_i];

	begin(load);
	run(load, 20 * S);
	ck_assert_int_le(figures.most_bytes, load->disk_rate * 9 / 4);
	ck_assert_int_ge(figures.admitted_bytes, load->disk_rate * 19);
	ck_assert_int_le(figures.longest_wait_ns, S);
}
END_TEST

START_TEST(producers_trickle_while_a_slowed_disk_catches_up)
{
	struct load load = { 500 * MB, 2, 4, MB };

	begin(&load);
	run(&load, 3 * S);
	load.disk_rate = 10 * MB;
	run(&load, 90 * S);
	ck_assert_int_le(figures.most_bytes, 420 * MB);
	ck_assert_int_le(figures.longest_wait_ns, 10 * S);
	run(&load, 10 * S);
	ck_assert_int_le(figures.most_bytes, load.disk_rate * 9 / 4);
	ck_assert_int_ge(figures.admitted_bytes, load.disk_rate * 9);
}
END_TEST

START_TEST(a_fast_disk_is_forgotten_while_it_is_idle)
{
	struct load load = { 500 * MB, 1, 1, MB };

	begin(&load);
	run(&load, 3 * S);
	add_bytes(&logs[0], -logs[0].bytes);
	logs[0].flushing_bytes = queued = 0;
	now_ns += 30 * S;
	load.disk_rate = 10 * MB;
	run(&load, 10 * S);
	ck_assert_int_le(figures.most_bytes, load.disk_rate * 9 / 4);
}
END_TEST

START_TEST(a_log_with_little_of_the_backlog_is_quiet)
{
	begin(&loads[_i]);
	run(&loads[_i], 5 * S);
	ck_assert(backlog_is_quiet(&backlogs[0], 32000, now_ns));
	ck_assert(!backlog_wants_flush(&backlogs[0], 32000, now_ns));
}
END_TEST

START_TEST(bursts_that_pass_as_quiet_do_not_multiply_the_backlog)
{
	struct backlog backlog = { .flushed_bytes = 10 * MB, .flushed_ns = S };

	backlog_count(&backlog, 0, 10 * MB, 0, S);
	for (int i = 1; i < LOGS_MAX; i++)
		for (int64_t bytes = 0; backlog_is_quiet(&backlog, bytes + 10000, S); bytes += 10000)
			backlog_count(&backlog, bytes, bytes + 10000, 0, S);
	ck_assert_int_le(backlog.bytes, 30 * MB);
}
END_TEST

START_TEST(a_long_flush_counts_with_its_speed_and_not_its_size)
{
	struct backlog backlog = { 0 };

	backlog_count(&backlog, 0, 200 * MB, 0, S);
	backlog_count(&backlog, 200 * MB, 20 * MB, 18 * S, 19 * S);
	ck_assert(backlog_find_cost(&backlog, 19 * S) > 0);
}
END_TEST

/* Pausing the producers of quiet logs would make the flushes smaller, but not fewer. */
START_TEST(thousands_of_quiet_logs_pause_nobody)
{
	struct backlog backlog = { 0 };

	for (int i = 0; i < 10000; i++)
		backlog_count(&backlog, 0, 10000, 0, S);
	ck_assert(backlog_find_cost(&backlog, S) == 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("backlog");
	TCase *tests = unit_add_case(suite, "backlog", UNIT_TIMEOUT_S);
	const int load_count = sizeof(loads) / sizeof(loads[0]);

	tcase_add_loop_test(tests, producers_settle_at_the_speed_of_the_disk_with_about_two_seconds_unflushed, 0, load_count);
	tcase_add_test(tests, producers_trickle_while_a_slowed_disk_catches_up);
	tcase_add_test(tests, a_fast_disk_is_forgotten_while_it_is_idle);
	tcase_add_loop_test(tests, a_log_with_little_of_the_backlog_is_quiet, 0, load_count);
	tcase_add_test(tests, bursts_that_pass_as_quiet_do_not_multiply_the_backlog);
	tcase_add_test(tests, a_long_flush_counts_with_its_speed_and_not_its_size);
	tcase_add_test(tests, thousands_of_quiet_logs_pause_nobody);
	return unit_run(suite);
}
