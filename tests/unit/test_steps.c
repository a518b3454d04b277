/* The age of a stored time after steps of the wall clock, with simulated clocks. */
#include <errno.h>
#include <stdlib.h>

#include "common/clock.h"
#include "tests/kit/logkit.h"
#include "tests/kit/unit.h"
#include "worker/storage/steps.h"

enum { DAY_MS = 86400000 };

static struct logkit kit;
static int64_t started_ns, started_wall_ms, stored_ms, stored_ns;

/*
 * a: append    t: days pass      s: the clock steps by days    h: heartbeat
 * w: new worker    b: new broker    f: the next flush fails    x: a bit flips in the file
 * r: the broker notes that it runs
 */
static void
play_event(char event, int64_t days)
{
	char path[LOGKIT_PATH_BYTES];

	if (event == 'a') {
		stored_ms = logkit_wall_ms;
		stored_ns = logkit_now_ns;
	} else if (event == 't' || event == 's') {
		logkit_wall_ms += days * DAY_MS;
		logkit_now_ns += event == 't' ? days * DAY_MS * CLOCK_NS_PER_MS : 0;
	} else if (event == 'r' || (event == 'h' && steps_check())) {
		steps_save(kit.data_fd, 0);
	} else if (event == 'f') {
		logkit_set_fault((struct logkit_fault){ .call = CALL_FDATASYNC, .at = 1, .error = EIO, .aim = LOGKIT_AT_ALL });
	} else if (event == 'x') {
		snprintf(path, sizeof(path), "%.400s/clock.steps", kit.data_path);
		logkit_flip(path, 30);
	} else if (event == 'b') {
		started_ns = ++logkit_now_ns;
		started_wall_ms = logkit_wall_ms;
	}
	if (event == 'b' || event == 'w')
		steps_load(kit.data_fd, started_ns, started_wall_ms);
}

static void
play(const char *events)
{
	for (char *next; *events != '\0'; events = next)
		play_event(*events, strtol(events + 1, &next, 10));
}

static void
set_up(void)
{
	logkit_begin(&kit, RECORD_CRC32C, 4096);
	logkit_catch_lines();
	logkit_now_ns = 0;
	logkit_wall_ms = INT64_C(20000) * DAY_MS;
	play("b");
}

static void
tear_down(void)
{
	free(logkit_caught_lines());
	logkit_end(&kit);
}

static const struct {
	const char *events;
	int64_t age_days;
} histories[] = {
	{ "a t3 s30 w", 3 },
	{ "a t3 s30 h w h w", 3 },
	{ "a t3 s30 h t5 b", 8 },
	{ "a t3 s30 h b s30 h b", 3 },
	{ "s30 a h t3 b", 3 },
	{ "a t3 s-30 h t5 b", 8 },
	{ "s-30 a t1 h t2 b", 3 },
	{ "a t3 s30 h s-30 h b", 3 },
	{ "a t3 s-30 h s30 h b", 3 },
	{ "s-30 h a t3 s30 h b", 3 },
	{ "s30 h s-30 h t5 a t3 r b", 3 },
	{ "a t3 s30 b", 33 },			/* without clock.seen, nothing shows the step */
	{ "a t3 r s3650 b", 3 },
	{ "a t3 r s3650 b r w t1 r b", 4 },
	{ "a t3 r s3650 b f r b", 3 },
	{ "a t3 r s3650 b r s-3650 b", 3 },
	{ "a t3 r t7 b", 10 },
	{ "a t3 r t8 b", 3 },
	{ "a t30 r t1 b", 31 },
	{ "a t3 s30 h s-30 b", 3 },		/* a reboot restores the clock */
	{ "a t3 s-30 h s30 b", 3 },
	{ "a t3 s-1 h b", 2 },			/* ambiguous */
	{ "a t3 s30 f h h b", 3 },
	{ "a t3 s30 h x b h t2 b", 2 },
};

START_TEST(time_ages_a_record_and_steps_do_not)
{
	play(histories[_i].events);
	ck_assert_int_eq(steps_age_ms(stored_ms), histories[_i].age_days * DAY_MS);
}
END_TEST

START_TEST(no_sequence_of_steps_makes_a_record_older)
{
	uint32_t random = unit_seed();

	for (int i = 0; i < 60; i++) {
		play(i % 6 == 0 ? "a" : "");
		play_event('t', unit_random(&random) % 10);
		play_event('s', (int64_t)(unit_random(&random) % 61) - 30);
		play(i % 2 == 0 ? "w h" : "h b");
		ck_assert_int_le(steps_age_ms(stored_ms), (logkit_now_ns - stored_ns) / CLOCK_NS_PER_MS);
		ck_assert_int_le(steps_find_lowest_reading(logkit_wall_ms - (logkit_now_ns - stored_ns) / CLOCK_NS_PER_MS - 1),
		    stored_ms);
	}
}
END_TEST

static const struct {
	const char *events;
	bool older;	/* than 7 days */
} trims[] = {
	{ "a t3 s30", false },
	{ "a t8 s30", true },
	{ "s30 h a t8", true },
	{ "s-30 h a t3 s30", false },
	{ "a t3 s9000 h s-9000", false },
	{ "a t8 s9000 h s-9000", true },
	{ "a t3 s-30 h s30 h t8", true },
};

START_TEST(a_trim_selects_a_record_by_its_age)
{
	play(trims[_i].events);
	ck_assert_int_eq(stored_ms < steps_find_lowest_reading(logkit_wall_ms - 7 * DAY_MS), trims[_i].older);
}
END_TEST

START_TEST(many_small_steps_do_not_displace_a_large_one)
{
	play("a s30 h");
	for (int i = 0; i < 100; i++) {
		logkit_wall_ms += 2000;
		play("h");
	}
	play("b");
	ck_assert_int_lt(steps_age_ms(stored_ms), 100 * 2000);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("steps");
	TCase *tests = unit_add_case(suite, "steps", UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, set_up, tear_down);
	tcase_add_loop_test(tests, time_ages_a_record_and_steps_do_not, 0, sizeof(histories) / sizeof(histories[0]));
	tcase_add_test(tests, no_sequence_of_steps_makes_a_record_older);
	tcase_add_loop_test(tests, a_trim_selects_a_record_by_its_age, 0, sizeof(trims) / sizeof(trims[0]));
	tcase_add_test(tests, many_small_steps_do_not_displace_a_large_one);
	return unit_run(suite);
}
