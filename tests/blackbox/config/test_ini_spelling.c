/* broker.ini as people and their editors write it, seen through logsupervisor -T. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/broker.h"
#include "tests/kit/runtool.h"
#include "tests/kit/unit.h"

#define ROWS(table) ((int)(sizeof(table) / sizeof((table)[0])))
#define BYTES(text) text, sizeof(text) - 1
#define TOPICS "[topics]\nt = 1\n"
#define LOG TOPICS "[log]\n"
#define BROKER TOPICS "[broker]\n"

static struct run run;

static void
print_settings(const char *file, size_t size)
{
	char program[BROKER_PATH_BYTES];
	int fd = run_file(file, size);

	broker_build_path("logsupervisor", program, sizeof(program));
	run_start_program(&run, program, "-T -f /dev/stdin", fd, -1);
	run_end(&run);
	close(fd);
}

static void
expect_line(const char *file, const char *line)
{
	const char *found;

	print_settings(file, strlen(file));
	ck_assert_msg(run.code == 0, "%s", run.err);
	found = strstr(run.out, line);
	ck_assert_msg(found != NULL && found[-1] == '\n', "no line '%s' in\n%s", line, run.out);
	found += strlen(line);
	ck_assert_int_eq(found[strspn(found, " ")], ';');
}

struct row {
	const char *file, *line;
};

static const struct row spellings[] = {
	{ LOG "retention_bytes = 10GB", "retention_bytes = 10000000000B" },
	{ LOG "retention_bytes = 10G", "retention_bytes = 10GiB" },
	{ LOG "retention_bytes = 1.5 GiB", "retention_bytes = 1536MiB" },
	{ LOG "retention_age = 7 days", "retention_age = 7d" },
	{ LOG "retention_age = 2w", "retention_age = 14d" },
	{ LOG "flush_interval = 1h30m", "flush_interval = 90min" },
	{ LOG "flush_interval = Off", "flush_interval = off" },
	{ LOG "WRITE_MODE = MAPPED", "write_mode = mapped" },
	{ LOG "write_mode = \"mapped\" # or \"file\"", "write_mode = mapped" },
	{ BROKER "http = OFF", "http = off" },
	{ BROKER "workers = 1\n\t data_dir = '/Srv/My Logs'", "data_dir = /Srv/My Logs" },
	{ BROKER "data_dir = /it's # it's: a = b", "data_dir = /it's" },
	{ BROKER "data_dir = \"/disk #2\" # new", "data_dir = \"/disk #2\"" },
	{ BROKER "data_dir = '#\"a '", "data_dir = '#\"a '" },
	{ " [ Topics ] # all\nAb = '2'\nab = 3\n[TOPIC Ab]\ngroup = 0\n", "Ab = 2" },
	{ "; comment\r[topics]\r\rAb = 3\r", "Ab = 3" },
	{ "[topics]\rAb = 3\n", "Ab = 3" },
	{ LOG "retention_bytes = 10\u00a0GB", "retention_bytes = 10000000000B" },
	{ LOG "retention_age\xa0=\xa0" "7\u202fdays\u00a0; a week", "retention_age = 7d" },
	{ "\u00a0\n\u3000; all\n[\u200btopics]\u00a0\n\ufeffmy\u2011to\u00adpic\u2003= 3\u200e", "my-topic = 3" },
	{ BROKER "data_dir =\u00a0/no/such/place\u00a0", "data_dir = /no/such/place" },
	{ BROKER "data_dir = \u201c/no/such place\u201d", "data_dir = /no/such place" },
	{ BROKER "data_dir = /no/voil\u00e0", "data_dir = /no/voil\u00e0" },
	{ LOG "segment_bytes = Auto", "segment_bytes = auto" },
	{ LOG "retention_bytes = 10MiB", "segment_bytes = auto" },
	{ LOG "retention_bytes = 10MiB\n[topic t]\nretention_bytes = off", "segment_bytes = auto" },
};

START_TEST(the_meaning_of_a_spelling_is_printed_and_reads_back)
{
	expect_line(spellings[_i].file, spellings[_i].line);
	expect_line(run.out, spellings[_i].line);
}
END_TEST

static const struct row unchanged[] = {
	{ BROKER "control = OFF", "control = OFF" },
	{ BROKER "data_dir = /a#b;c", "data_dir = /a#b;c" },
	{ BROKER "data_dir = \"a\"/b", "data_dir = \"a\"/b" },
	{ BROKER "data_dir = \"a ; b\"", "data_dir = \"a" },
	{ BROKER "data_dir = 10G", "data_dir = 10G" },
	{ LOG "segment_age = 120s ; comment\rretention_age = 1s\n", "retention_age = off" },
	{ LOG "segment_age = 120s", "segment_age = 120s" },
	{ LOG "segment_bytes = 4096", "segment_bytes = 4096" },
};

START_TEST(a_file_for_the_first_release_keeps_its_meaning)
{
	expect_line(unchanged[_i].file, unchanged[_i].line);
}
END_TEST

START_TEST(an_existing_path_keeps_its_unusual_characters)
{
	char directory[] = "/tmp/logbroker\u00a0XXXXXX", file[128], line[64];

	ck_assert_ptr_nonnull(mkdtemp(directory));
	snprintf(line, sizeof(line), "data_dir = %s/new", directory);
	snprintf(file, sizeof(file), BROKER "%s ; comment\n", line);
	expect_line(file, line);
	rmdir(directory);
}
END_TEST

static const struct {
	const char *file;
	size_t size;
	const char *message;
} refused[] = {
	{ BYTES("\xff\xfe;\0\n\0;\0\n\0"), "the file is in UTF-16 " },
	{ BYTES("\xfe\xff\0;\0\n\0;\0\n"), "the file is in UTF-16 " },
	{ BYTES("\n\0;\0\n\0"), "the file is in UTF-16LE " },
	{ BYTES("\0;\0\n\0;\0\n"), "the file is in UTF-16BE " },
	{ BYTES("\xff\xfe\0\0;\0\0\0"), "the file is in UTF-32 " },
	{ BYTES("[topics]\r\rt = x\r"), ":3: t: 'x' is not a number" },
	{ BYTES(LOG "write_mode = file\nWRITE_MODE = file\n"), ":5: key 'write_mode' is repeated" },
	{ BYTES("[topics]\nmy\u2013topic = 1\n"), "typographic dash" },
};

START_TEST(one_message_names_the_cause)
{
	print_settings(refused[_i].file, refused[_i].size);
	ck_assert_int_eq(run.code, 78);
	ck_assert_msg(strstr(run.err, refused[_i].message) != NULL, "%s", run.err);
	ck_assert_uint_eq(strcspn(run.err, "\n") + 1, run.err_bytes);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("ini_spelling");
	TCase *tests = unit_add_case(suite, "ini_spelling", 60);

	tcase_add_loop_test(tests, the_meaning_of_a_spelling_is_printed_and_reads_back, 0, ROWS(spellings));
	tcase_add_loop_test(tests, a_file_for_the_first_release_keeps_its_meaning, 0, ROWS(unchanged));
	tcase_add_loop_test(tests, one_message_names_the_cause, 0, ROWS(refused));
	tcase_add_test(tests, an_existing_path_keeps_its_unusual_characters);
	return broker_main(suite);
}
