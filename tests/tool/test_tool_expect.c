/* `logbroker produce --expect` against a fake broker, for answers that a real one cannot be made to give. See also expect.sh. */
#include <signal.h>
#include <string.h>

#include <logbroker.h>

#include "tests/kit/clockhold.h"
#include "tests/kit/fakebroker.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

static const char command[] = "produce --expect 0 --offsets -o json t/0";
static struct fake fake;

static const struct {
	struct fake_faults faults;
	int code, produces;
	const char *message;
} failures[] = {
	{ { .close_at_produce = 1 }, 7, 1, "the outcome is unknown; repeat the same append until t/0 has a record at offset 0" },
	{ { .cut_produces = 1, .cut_bytes = 12 }, 7, 1, "the outcome is unknown" },
	{ { .produce_error = LB_STORAGE_FAILURE, .produce_error_at = 1 }, 3, 1, "the outcome is unknown" },
	{ { .produce_error = 99, .produce_error_at = 1 }, 3, 1, "the outcome is unknown" },
	{ { .produce_error = LB_UNSUPPORTED_VERSION, .produce_error_at = 1 }, 3, 1,
	    "nothing was written; the broker does not support --expect" },
	{ { .produce_error = LB_UNSUPPORTED_VERSION, .produce_error_at = 1 }, 3, 1,
	    "in this version; it may be logbroker-kafka serve --shared" },
	{ { .produce_error = LB_OFFSET_MISMATCH, .produce_error_at = 1 }, 11, 1, "the end is now 0, but" },
	{ { .metadata_error = LB_ACCESS_DENIED }, 3, 0, "ACCESS_DENIED" },
};

static void
start_fake(struct fake_faults faults)
{
	faults.produce_v2 = true;
	fake_start(&fake, 1, true);
	fake_change(&fake, &faults);
}

START_TEST(a_failure_is_explained_and_nothing_is_resent)
{
	struct run run = { 0 };

	start_fake(failures[_i].faults);
	run_tool(&run, fake.address, command, "a\nb\n", 4);
	fake_stop(&fake);
	ck_assert_msg(run.code == failures[_i].code && strstr(run.err, failures[_i].message) != NULL, "%d: %s", run.code, run.err);
	ck_assert_ptr_null(strstr(run.err, "--retry"));
	ck_assert_str_eq(run.out, failures[_i].produces > 0 ? "[]\n" : "");
	ck_assert_int_eq(fake.produces, failures[_i].produces);
	ck_assert_int_eq(fake.connections, 1);
	run_free(&run);
}
END_TEST

START_TEST(a_mismatch_keeps_its_status_when_the_end_cannot_be_learned)
{
	static const uint8_t mismatch[] = { 0, 0, 0, 6, 0, 0, 0, 1, 0, LB_OFFSET_MISMATCH };
	struct run run = { 0 };

	start_fake((struct fake_faults){ .greets = true, .raw = mismatch, .raw_bytes = sizeof(mismatch) });
	run_tool(&run, fake.address, command, "a\n", 2);
	fake_stop(&fake);
	ck_assert_msg(run.code == 11 && strstr(run.err, "the end is unknown") != NULL, "%d: %s", run.code, run.err);
	run_free(&run);
}
END_TEST

static bool
ends_after_a_second(void *run)
{
	clockhold_advance(1000);
	return broker_wait_gone(((struct run *)run)->pid, 10);
}

START_TEST(a_signal_ends_an_endless_wait_with_an_unknown_outcome)
{
	struct run run = { 0 };

	start_fake((struct fake_faults){ .silent = true });
	run_start_held(&run, fake.address, "produce --expect 0 --timeout off t/0", run_file("a\n", 2));
	ck_assert(fake_wait_produces(&fake, 1));
	ck_assert_int_eq(kill(run.pid, SIGTERM), 0);
	ck_assert(broker_wait(ends_after_a_second, &run, WIRE_DEADLINE_MS));
	run_end(&run);
	fake_stop(&fake);
	ck_assert_msg(run.code == 7 && strstr(run.err, "the outcome is unknown") != NULL, "%d: %s", run.code, run.err);
	run_free(&run);
}
END_TEST

START_TEST(a_signal_ends_an_endless_wait_for_the_first_answer)
{
	struct run run = { 0 };

	start_fake((struct fake_faults){ .mute = true });
	run_start_held(&run, fake.address, "produce --expect 0 --timeout off t/0", run_file("a\n", 2));
	ck_assert(fake_wait_count(&fake, &fake.connections, 1));
	ck_assert_int_eq(kill(run.pid, SIGTERM), 0);
	ck_assert(broker_wait(ends_after_a_second, &run, WIRE_DEADLINE_MS));
	run_end(&run);
	fake_stop(&fake);
	ck_assert_msg(run.code == 5 && strstr(run.err, "stopped while waiting for the broker") != NULL,
	    "%d: %s", run.code, run.err);
	run_free(&run);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("tool_expect");
	TCase *tcase = unit_add_case(suite, "outcomes", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tcase, a_failure_is_explained_and_nothing_is_resent, 0, sizeof(failures) / sizeof(failures[0]));
	tcase_add_test(tcase, a_mismatch_keeps_its_status_when_the_end_cannot_be_learned);
	tcase_add_test(tcase, a_signal_ends_an_endless_wait_with_an_unknown_outcome);
	tcase_add_test(tcase, a_signal_ends_an_endless_wait_for_the_first_answer);
	return broker_main(suite);
}
