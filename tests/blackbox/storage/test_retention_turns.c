/* Retention in more partitions than may remove files at once. */
#include "tests/kit/session.h"

enum { PARTITIONS = 8, WAIT_MS = 30000 };

static bool
only_active_segments_remain(void *unused)
{
	int64_t base;

	(void)unused;
	for (int i = 0; i < PARTITIONS; i++)
		if (broker_segments(&broker, "t", i, &base, 1) != 1)
			return false;
	return true;
}

START_TEST(partitions_take_turns_to_remove_files)
{
	static const char payload[900];
	struct broker_config config = { .workers = 1, .topics = "t = 8\n", .log = "segment_bytes = 1KiB\n" };
	int fd = session_open(&config);
	int64_t offset;

	for (int i = 0; i < 2 * PARTITIONS; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", i / 2, WIRE_WRITTEN, payload, sizeof(payload), &offset), 0);
	session_disconnect(&fd, 1);
	broker_stop(&broker);
	ck_assert(!only_active_segments_remain(NULL));
	config.log = "segment_bytes = 1KiB\nretention_bytes = 1B\nretention_check_interval = 1h\n";
	broker_restart(&broker, &config);
	ck_assert(broker_wait(only_active_segments_remain, NULL, WAIT_MS));
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("retention_turns");

	tcase_add_test(unit_add_case(suite, "turns", 120), partitions_take_turns_to_remove_files);
	return broker_main(suite);
}
