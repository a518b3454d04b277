/* What verify, dump, repair, backup and a failing start do when acknowledged records exist only in a journal. */
#include <errno.h>
#include <stdio.h>

#include "common/log.h"
#include "tests/kit/admin.h"
#include "tests/kit/logkit.h"
#include "tests/kit/session.h"
#include "worker/recovery/replay.h"
#include "worker/storage/tail.h"

/* The active segment begins at offset 9. It is flushed up to offset 11, and the journal has a frame for each later record. */
enum { PAYLOAD_BYTES = 92, RECORD_BYTES = 100, BASE = 9, FLUSHED = 11, END = 15 };

#define ACTIVE "t-0/00000000000000000009.log"
#define CUT "truncate -s 250 " ACTIVE "; "
#define SAVED "exits 6 verify .; says journaled; exits 6 repair --apply .; says 'were copied'; cmp t-0/*11.cut tail; "

static const struct {
	const char *name;
	const char *script;	/* runs in the data directory, before a start */
	bool whole;		/* the start finds all records of the active segment */
} rows[] = {
	{ "a complete segment needs no note", "exits 0 verify .; says '\"findings\":..,'; exits 0 dump .", true },
	{ "a short segment is not torn", CUT "exits 0 verify .; says 'offsets 11 to 14 must'; says '\"torn_bytes\":0'", true },
	{ "a hole is no damage", "zero " ACTIVE " 250; exits 0 verify t-0; says journaled; exits 1 dump .; says incomplete", true },
	{ "a plan changes nothing", CUT "exits 0 repair .; says journaled; test $(wc -c <" ACTIVE ") = 250", true },
	{ "repair replays", CUT "(cd t-0; exits 0 repair --apply .; says replayed); rm *.journal", true },
	{ "repair replays before it accepts a loss", CUT "rm t-0/*00.log; exits 6 repair --apply .; says accepted_loss", true },
	{ "a linked log finds its journal",
	    CUT "mkdir far; mv t-0 far/x; ln -s far/x t-0; exits 0 verify t-0; says journaled", true },
	{ "a damaged journal is corruption", "zero *.journal 4120; exits 6 verify .; says bad_journal", true },
	{ "a lost manifest loses no record", CUT "rm t-0/manifest; exits 0 verify .; says journaled", true },
	{ "repair saves records that follow lost ones", "truncate -s 100 " ACTIVE "; " SAVED "exits 0 verify .", false },
	{ "repair saves records that follow damage", "zero " ACTIVE " 100; " SAVED, false },
	{ "repair saves the records of a missing segment", "rm " ACTIVE "; " SAVED "exits 0 verify .", false },
};

static struct logkit kit;

static void
make_crashed_log(void)
{
	struct journal journal = { 0 };
	struct journal_entry entry;

	logkit_begin(&kit, RECORD_CRC32C, BASE * RECORD_BYTES);
	logkit_open(&kit);
	logkit_append(&kit, FLUSHED, PAYLOAD_BYTES);
	ck_assert_int_eq(logkit_barrier(&kit), 0);
	ck_assert_int_eq(journal_create(&journal, kit.data_fd, &(struct journal_owner){ .worker = 7 }, JOURNAL_MIN_BYTES), 0);
	for (int offset = FLUSHED; offset < END; offset++) {
		partition_keep_tail(kit.p, true);
		logkit_append(&kit, 1, PAYLOAD_BYTES);
		ck_assert(partition_fits_journal(kit.p));
		partition_journal_begin(kit.p, &entry);
		ck_assert(journal_add(&journal, &entry));
		ck_assert_int_eq(journal_commit(&journal), 0);
		partition_journal_finish(kit.p, &entry);
	}
	journal_close(&journal);
	logkit_close(&kit);
}

START_TEST(the_offline_commands_keep_journaled_records)
{
	char script[2048];
	int fd;

	make_crashed_log();
	broker_prepare(&broker, &(struct broker_config){ .data_dir = kit.data_path });
	snprintf(script, sizeof(script), "out=$PWD/out; cd '%s'; tail -c 400 " ACTIVE " >tail\n"
	    "exits() { want=$1 got=0; shift; logbroker \"$@\" -o json >$out 2>&1 || got=$?; cat $out; test $got = $want; }\n"
	    "says() { grep -q \"$1\" $out; }\n"
	    "zero() { dd if=/dev/zero of=$1 bs=1 seek=$2 count=100 conv=notrunc; }\n%s", kit.data_path, rows[_i].script);
	admin_run(&broker, script);
	fd = session_reopen(NULL);
	ck_assert_int_ge(wire_high_watermark(fd, "t", 0), END);	/* no offset is reused */
	session_close(fd);
	logkit_open(&kit);
	if (rows[_i].whole) {
		ck_assert_int_eq(partition_log_end(kit.p), END);
		logkit_expect(&kit, BASE, END, PAYLOAD_BYTES);
	}
	logkit_end(&kit);
}
END_TEST

/* Returns the log end, or -1 if the log stays closed. */
static int64_t
start_worker(void)
{
	struct journal_set set = { 0 };
	struct partition_opened opened;
	int64_t end;

	journal_set_read(&set, kit.data_fd, NULL);
	partition_open(kit.data_fd, "t-0", &kit.settings,
	    &(struct partition_known){ .start = START_COLD, .journals = &set }, &opened);
	end = opened.partition == NULL ? -1 : partition_log_end(opened.partition);
	partition_close(opened.partition);
	replay_sweep(kit.data_fd, &set, NULL);
	journal_set_free(&set);
	return end;
}

START_TEST(a_replay_loses_nothing_when_any_call_fails)
{
	char path[LOGKIT_PATH_BYTES];
	bool hit = true;

	log_open("test", LOG_ERROR);
	for (int at = 1; hit; at++) {
		int64_t end;

		make_crashed_log();
		logkit_segment_path(&kit, BASE, path);
		logkit_truncate(path, 350);
		logkit_set_fault((struct logkit_fault){ LOGKIT_ANY, at, _i == 0 ? EIO : ENOSPC, _i != 0, LOGKIT_AT_ALL });
		end = start_worker();
		hit = logkit_fault_hit();
		logkit_clear_fault();
		ck_assert_msg((end == -1 || end == END) && start_worker() == END, "records are lost when call %d fails", at);
		logkit_end(&kit);
	}
}
END_TEST

START_TEST(a_log_that_awaits_space_keeps_its_journal_when_retention_writes_a_new_manifest)
{
	char path[LOGKIT_PATH_BYTES];
	struct journal_set set;

	log_open("test", LOG_ERROR);
	make_crashed_log();
	logkit_segment_path(&kit, BASE, path);
	logkit_truncate(path, 350);
	logkit_remove_manifest(&kit);
	ck_assert_int_eq(journal_set_read(&set, kit.data_fd, NULL), 0);
	kit.known.journals = &set;
	kit.settings.retention_bytes = 1;
	logkit_set_fault((struct logkit_fault){ .call = CALL_PWRITE, .at = 1, .error = ENOSPC });
	partition_open(kit.data_fd, "t-0", &kit.settings, &kit.known, &kit.opened);
	kit.p = kit.opened.partition;
	ck_assert(kit.p != NULL && partition_awaits_space(kit.p) && logkit_retire(&kit) == 0);
	ck_assert_int_eq(partition_log_start(kit.p), BASE);
	logkit_close(&kit);
	ck_assert_int_eq(start_worker(), END);
	journal_set_free(&set);
	logkit_end(&kit);
}
END_TEST

START_TEST(a_backup_has_the_journaled_records_and_no_journal)
{
	int fd = session_open(&(struct broker_config){ .log = "segment_bytes = 256KiB\n" });

	for (int i = 0; i < 80; i++) {
		ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_FORCED, "x", 1, NULL), WIRE_OK);
		if (i == 70)
			admin_run(&broker, "until test -e data/*.journal; do sleep 0.02; done");
	}
	admin_run(&broker, "logbroker verify data; logbroker backup copy; logbroker restore copy new; test ! -e new/*.journal; "
	    "logbroker verify new | grep ' 80 records'");
	session_close(fd);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("journal_files");

	for (int i = 0; i < (int)(sizeof(rows) / sizeof(rows[0])); i++) {
		TCase *tests = unit_add_case(suite, rows[i].name, 120);

		tcase_add_loop_test(tests, the_offline_commands_keep_journaled_records, i, i + 1);
	}
	tcase_add_loop_test(unit_add_case(suite, "calls", 120), a_replay_loses_nothing_when_any_call_fails, 0, 2);
	tcase_add_test(unit_add_case(suite, "full", 120),
	    a_log_that_awaits_space_keeps_its_journal_when_retention_writes_a_new_manifest);
	tcase_add_test(unit_add_case(suite, "backup", 120), a_backup_has_the_journaled_records_and_no_journal);
	return broker_main(suite);
}
