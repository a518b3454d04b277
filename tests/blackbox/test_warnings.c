/* Warnings about settings and input that are valid but unlikely to be intended. */
#include <stdio.h>
#include <string.h>

#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

#define LARGE "segment_bytes = 512MiB\n"
#define EXCEEDS "segment_bytes (512MiB) exceeds retention_bytes (1MiB)"

static struct run run;
static char command[2 * BROKER_PATH_BYTES];

static const struct {
	const char *log, *sections, *warning;
} limits[] = {
	{ "retention_bytes = 1MiB\n", NULL, NULL },
	{ LARGE "retention_bytes = 1MiB\n", NULL, "[log]: " EXCEEDS },
	{ LARGE, "[topic u]\nretention_bytes = 1MiB\n", "[topic u]: " EXCEEDS },
	{ LARGE "retention_bytes = 512MiB\n", NULL, NULL },
	{ LARGE "retention_bytes = 1MiB\n", "[topic t]\nsegment_bytes = 4KiB\n[topic u]\nretention_bytes = off\n", NULL },
};

START_TEST(a_check_warns_once_of_a_segment_above_the_retention_limit)
{
	struct broker_config config = { .topics = "t = 1\nu = 1\n", .log = limits[_i].log, .sections = limits[_i].sections };
	char program[BROKER_PATH_BYTES];
	const char *found;

	broker_prepare(&broker, &config);
	broker_build_path("logsupervisor", program, sizeof(program));
	snprintf(command, sizeof(command), "-t -f %s/broker.ini", broker.directory);
	run_start_program(&run, program, command, -1, -1);
	run_end(&run);
	ck_assert_int_eq(run.code, 0);
	found = strstr(run.err, "exceeds");
	if (limits[_i].warning == NULL)
		ck_assert_ptr_null(found);
	else
		ck_assert(found != NULL && strstr(found + 1, "exceeds") == NULL && strstr(run.err, limits[_i].warning) != NULL);
	broker_end(&broker);
}
END_TEST

START_TEST(start_and_reload_warn_of_a_segment_above_the_retention_limit)
{
	broker_start(&broker, &(struct broker_config){ .log = LARGE "retention_bytes = 1MiB\n" });
	ck_assert_int_eq(broker_count_log(&broker, EXCEEDS), 1);
	snprintf(command, sizeof(command), "reload --control %s", broker.control_path);
	run_tool(&run, NULL, command, "", 0);
	ck_assert_int_eq(run.code, 0);
	ck_assert_ptr_nonnull(strstr(run.out, EXCEEDS));
	session_end();
}
END_TEST

START_TEST(produce_names_zcat_and_sends_compressed_input_unchanged)
{
	static const char input[] = "\x1f\x8b\x08 and\nmore\n";
	char address[32];

	broker_start(&broker, &(struct broker_config){ 0 });
	snprintf(address, sizeof(address), "127.0.0.1:%d", broker.port);
	run_tool(&run, address, "produce t", input, strlen(input));
	ck_assert_int_eq(run.code, 0);
	ck_assert_ptr_nonnull(strstr(run.err, "zcat"));
	run_tool(&run, address, "consume t", "", 0);
	ck_assert_str_eq(run.out, input);
	session_end();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("warnings");
	TCase *tests = unit_add_case(suite, "warnings", 120);

	tcase_add_loop_test(tests, a_check_warns_once_of_a_segment_above_the_retention_limit, 0,
	    sizeof(limits) / sizeof(limits[0]));
	tcase_add_test(tests, start_and_reload_warn_of_a_segment_above_the_retention_limit);
	tcase_add_test(tests, produce_names_zcat_and_sends_compressed_input_unchanged);
	return broker_main(suite);
}
