/* What a start logs about partitions that it creates and about caches that a power cut tore. */
#include <stdio.h>
#include <unistd.h>

#include "tests/kit/session.h"

START_TEST(created_partitions_are_logged_in_one_line)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 12\n", .workers = 1 });
	ck_assert_int_eq(broker_count_log(&broker, "created partition t-0 and 11 more"), 1);
	ck_assert_int_eq(broker_count_log(&broker, "created partition"), 1);
	session_restart();
	ck_assert_int_eq(broker_count_log(&broker, "created partition"), 0);
	broker_stop(&broker);
	broker_restart(&broker, &(struct broker_config){ .topics = "t = 13\n", .workers = 1 });
	ck_assert_int_eq(broker_count_log(&broker, "created partition t-12 in "), 1);
	session_end();
}
END_TEST

static const struct {
	const char *file;
	int added_bytes;	/* negative: removed */
} tears[] = {
	{ "t-0/00000000000000000000.index", -1 },
	{ "t-0/00000000000000000001.index", -1 },
	{ "t-0/00000000000000000001.index", 20 },
	{ "t-0/manifest", -40 },
	{ "t-0/manifest", 20 },
	{ "worker-0.stopped", -1 },
};

START_TEST(a_torn_cache_is_info_and_not_damage)
{
	static const char payload[40000] = "x";
	char path[2 * BROKER_PATH_BYTES];
	struct wire_fetched fetched;
	int64_t offset;
	int fd;

	fd = session_open(&(struct broker_config){ .log = "segment_bytes = 64KiB\n" });
	for (int i = 0; i < 2; i++)
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, payload, sizeof(payload), &offset), 0);
	close(fd);
	broker_stop(&broker);
	snprintf(path, sizeof(path), "%s/%s", broker.data_dir, tears[_i].file);
	ck_assert_int_eq(truncate(path, procs_file_size(path) + tears[_i].added_bytes), 0);
	fd = session_reopen(NULL);
	ck_assert_int_eq(wire_fetch(fd, "t", 0, 0, 100, 0, 0, &fetched), 0);
	wire_fetched_free(&fetched);
	close(fd);
	ck_assert_int_eq(broker_count_log(&broker, tears[_i].file), 1);
	ck_assert_int_eq(broker_count_log(&broker, "damaged"), 0);
	ck_assert_int_eq(broker_count_log(&broker, " warning worker"), 0);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("start_lines");
	TCase *tests = unit_add_case(suite, "start_lines", 120);

	tcase_add_test(tests, created_partitions_are_logged_in_one_line);
	tcase_add_loop_test(tests, a_torn_cache_is_info_and_not_damage, 0, sizeof(tears) / sizeof(tears[0]));
	return broker_main(suite);
}
