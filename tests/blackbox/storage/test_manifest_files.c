/* How verify, the start and repair react when the manifest and the directory differ: see logsupervisor(8), FILES. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/session.h"

enum { PAYLOAD_BYTES = 292, RECORD_BYTES = 300, CORRUPT = 6, CLOSED = -1 };

/* The log has eight records, three to a segment. */
#define S0 "00000000000000000000"
#define S3 "00000000000000000003"
#define S4 "00000000000000000004"
#define S6 "00000000000000000006"
#define S8 "00000000000000000008"
#define S9 "00000000000000000009"
#define REPAIR "exits 6 logbroker repair --apply .; "

static const struct row {
	const char *name;
	const char *change;	/* shell commands in the partition's directory, while the broker is stopped */
	const char *kind;	/* the kind of finding that verify reports; NULL: none */
	const char *logged;	/* text that the start logs once; NULL: no warning and no error */
	const char *records;	/* per offset: + readable, x damaged, - before the log start; NULL: the partition is closed */
	const char *remedy;	/* commands that make verify succeed; set only if verify finds corruption */
	const char *remedied;	/* like `records`, after the remedy */
} rows[] = {
	{ "files that agree open", ":", .records = "++++++++" },
	{ "a roll without its rename is undone", "cp " S0 ".log " S8 ".log.tmp", "leftover", .records = "++++++++" },
	{ "a roll without its entry is finished", "truncate -s -20 manifest", .records = "++++++++" },
	{ "a missing sealed segment is a damaged range", "rm " S3 ".log", "missing_records", S3 ".log is missing",
	    "+++xxx++", REPAIR "grep 'offsets 3 to 5 are lost' $out", "+++xxx++" },
	{ "a missing first segment is not taken for retention", "rm " S0 ".log", "missing_records", S0 ".log is missing",
	    "xxx+++++", REPAIR, "---+++++" },
	{ "a short sealed segment is a damaged range", "truncate -s 400 " S3 ".log", "bad_record", S3 ".log: it has 400 bytes",
	    "++++xx++", REPAIR "test $(wc -c <" S3 ".cut) = 100", "++++xx++" },
	{ "a missing active segment closes the partition", "rm " S6 ".log", "missing_records", "logbroker repair --apply",
	    NULL, REPAIR "grep 'continues at offset 8' $out", "++++++xx" },
	{ "a short active segment closes the partition", "truncate -s 400 " S6 ".log", "lost_records", "logbroker repair --apply",
	    NULL, REPAIR, "+++++++x" },
	{ "a log without segments keeps its offsets", "rm *.log", "missing_records", S6 ".log is missing",
	    NULL, REPAIR, "--------" },
	{ "a segment can be restored after repair", "mv " S6 ".log ../..", "missing_records", S6 ".log is missing",
	    NULL, REPAIR "mv ../../*.log .; rm manifest", "++++++++" },
	{ "unlisted segments that continue the log are added", "cp ../../first-manifest manifest", NULL, "out of date",
	    .records = "++++++++" },
	{ "a segment beyond the end closes the partition", "cp " S0 ".log " S9 ".log", "missing_records", S9 ".log begins beyond",
	    NULL, "rm " S9 ".log", "++++++++" },
	{ "repair does not give up a renamed segment", "mv " S3 ".log " S4 ".log", "misnamed", S4 ".log does not belong",
	    "+++xxx++", REPAIR "grep 'loss is not accepted' $out; mv " S4 ".log " S3 ".log", "++++++++" },
	{ "another file is ignored", "echo x >notes", "foreign", "t-0/notes", .records = "++++++++" },
	{ "zeros in a sealed segment are unused space", "truncate -s 1024 " S3 ".log; logbroker dump .", .records = "++++++++" },
	{ "padded segments without a manifest open", "rm manifest *.index; truncate -s 1024 *.log", .records = "++++++++" },
	{ "a damaged manifest is rebuilt", "printf x | dd of=manifest bs=1 seek=45 conv=notrunc", "wrong_list",
	    "manifest: it is damaged", .records = "++++++++" },
};

static void
run_in_partition(const char *commands)
{
	char script[1024];

	snprintf(script, sizeof(script), "out=$PWD/out; cd data/t-0\n"
	    "exits() { want=$1 got=0; shift; \"$@\" >$out 2>&1 || got=$?; cat $out; test $got = $want; }\n%s", commands);
	admin_run(&broker, script);
}

/* Appends a record whose first byte shows its offset. */
static void
produce_at(int fd, int64_t offset)
{
	char payload[PAYLOAD_BYTES];
	int64_t base = CLOSED;

	memset(payload, 'b' + (int)offset, sizeof(payload));
	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, payload, sizeof(payload), &base),
	    offset == CLOSED ? WIRE_STORAGE_FAILURE : WIRE_OK);
	ck_assert_int_eq(base, offset);
}

static void
expect_records(int fd, const char *records)
{
	for (int i = 0; records[i] != '\0'; i++) {
		struct wire_fetched fetched = { 0 };
		int error = wire_fetch(fd, "t", 0, i, RECORD_BYTES, 0, 0, &fetched);

		if (records[i] == '+')
			ck_assert(error == WIRE_OK && fetched.length == RECORD_BYTES && fetched.payload[8] == 'b' + i);
		else
			ck_assert_int_eq(error, records[i] == 'x' ? WIRE_STORAGE_FAILURE : WIRE_OFFSET_OUT_OF_RANGE);
		wire_fetched_free(&fetched);
	}
}

/* Neither verify nor repair without --apply changes a file. dump fails where they do. */
static void
expect_finding(const struct row *row)
{
	char commands[256];

	snprintf(commands, sizeof(commands), "sums=$(cksum *); for verb in verify repair; do exits %d logbroker $verb -o json .; "
	    "grep -F '%s' $out; done; test \"$sums\" = \"$(cksum *)\"", row->remedy != NULL ? CORRUPT : 0,
	    row->kind != NULL ? row->kind : "\"findings\":[]");
	run_in_partition(commands);
	run_in_partition(row->remedy != NULL ? "exits 6 logbroker dump --framing lines ." : "exits 0 logbroker dump .");
}

static void
expect_health(bool is_well)
{
	admin_run(&broker, is_well ? "logbroker status --check" :
	    "logbroker status --check >out 2>&1 || status=$?; test $status = 3; grep 'partition t-0' out");
}

static void
expect_reaction(int fd, const struct row *row)
{
	expect_health(row->records != NULL && strchr(row->records, 'x') == NULL);
	if (row->records == NULL)
		produce_at(fd, CLOSED);
	else
		expect_records(fd, row->records);
	if (row->logged != NULL)
		ck_assert_int_eq(broker_count_log(&broker, row->logged), 1);
	else
		ck_assert_int_eq(broker_count_log(&broker, " warning worker") + broker_count_log(&broker, " error "), 0);
}

START_TEST(each_difference_from_the_manifest_has_its_reaction)
{
	const struct row *row = &rows[_i];
	int fd = session_open(&(struct broker_config){ .log = "segment_bytes = 1KiB\n" });

	run_in_partition("cp manifest ../../first-manifest");
	for (int i = 0; i < 8; i++)
		produce_at(fd, i);
	close(fd);
	broker_stop(&broker);
	run_in_partition(row->change);
	expect_finding(row);
	fd = session_reopen(NULL);
	expect_reaction(fd, row);
	if (row->remedy != NULL) {
		close(fd);
		broker_stop(&broker);
		run_in_partition(row->remedy);
		fd = session_reopen(NULL);
		ck_assert_int_eq(broker_count_log(&broker, " error "), 0);
		expect_records(fd, row->remedied);
		expect_health(true);
	}
	produce_at(fd, 8);
	run_in_partition("exits 0 logbroker verify -o json .; test -s manifest; test ! -e *.log.tmp; ! grep wrong_list $out");
	run_in_partition("exits 0 logbroker dump .");
	session_close(fd);
}
END_TEST

static const struct {
	const char *change, *arguments;
	int code;
	const char *said;
} dumps[] = {
	{ "rm " S0 ".log", "-n 1", CORRUPT, "offsets 0 to 2 are missing" },
	{ "rm " S0 ".log " S3 ".log", "", CORRUPT, "offsets 0 to 5 are missing" },
	{ ": >" S0 ".log", "", CORRUPT, "offsets 0 to 2 are missing" },
	{ "rm " S0 ".log", "--from 3", 0, "" },
	{ "rm " S6 ".log", "", CORRUPT, "records from offset 6 on are missing" },
	{ "rm " S3 ".log " S6 ".log", "--from 7", CORRUPT, "records from offset 3 on are missing" },
	{ "rm " S6 ".log", "-n 6", 0, "" },
};

START_TEST(dump_names_the_lost_ends_that_its_output_lacks)
{
	int fd = session_open(&(struct broker_config){ .log = "segment_bytes = 1KiB\n" });
	char commands[512];

	for (int i = 0; i < 8; i++)
		produce_at(fd, i);
	close(fd);
	broker_stop(&broker);
	snprintf(commands, sizeof(commands), "%s; exits %d logbroker dump %s .; grep -F '%s' $out", dumps[_i].change,
	    dumps[_i].code, dumps[_i].arguments, dumps[_i].said);
	run_in_partition(commands);
	broker_end(&broker);
}
END_TEST

START_TEST(a_segment_that_a_read_misses_fails_the_check_until_it_leaves_the_log)
{
	int fd = session_open(&(struct broker_config){ .log = "segment_bytes = 1KiB\n" });

	for (int i = 0; i < 5; i++)
		produce_at(fd, i);
	close(fd);
	broker_stop(&broker);
	fd = session_reopen(NULL);
	run_in_partition("rm " S0 ".log");
	expect_records(fd, "xxx++");
	expect_health(false);
	admin_run(&broker, "logbroker trim t --all --apply");
	expect_health(true);
	session_close(fd);
}
END_TEST

START_TEST(an_interrupted_removal_is_finished)
{
	const struct broker_config keep = { .log = "segment_bytes = 1KiB\n" };
	int fd = session_open(&keep);

	for (int i = 0; i < 5; i++)
		produce_at(fd, i);
	close(fd);
	broker_stop(&broker);
	run_in_partition("cp " S0 ".log ../..");
	broker_restart(&broker, &(struct broker_config){ .log = "segment_bytes = 1KiB\nretention_bytes = 1B\n" });
	run_in_partition("while test -e " S0 ".log; do sleep 0.02; done");
	broker_stop(&broker);
	run_in_partition("mv ../../*.log .");
	expect_finding(&rows[0]);
	fd = session_reopen(&keep);
	expect_records(fd, "---++");
	run_in_partition("while test -e " S0 ".log; do sleep 0.02; done");
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("manifest_files");

	for (int i = 0; i < (int)(sizeof(rows) / sizeof(rows[0])); i++) {
		TCase *tests = unit_add_case(suite, rows[i].name, 120);

		tcase_add_loop_test(tests, each_difference_from_the_manifest_has_its_reaction, i, i + 1);
	}
	tcase_add_test(unit_add_case(suite, "removal", 120), an_interrupted_removal_is_finished);
	tcase_add_test(unit_add_case(suite, "read", 120), a_segment_that_a_read_misses_fails_the_check_until_it_leaves_the_log);
	tcase_add_loop_test(unit_add_case(suite, "dump", 120), dump_names_the_lost_ends_that_its_output_lacks, 0,
	    sizeof(dumps) / sizeof(dumps[0]));
	return broker_main(suite);
}
