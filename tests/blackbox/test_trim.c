/* logbroker trim against a running broker. test_journal_life.c has the cases with a journal. */
#include <signal.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "tests/blackbox/backup_script.h"
#include "tests/kit/admin.h"
#include "tests/kit/session.h"

#define TEN_RECORDS "segment_bytes = 1KiB\n"

/* Runs under `set -e`. `says CODE TEXT ARGS...` expects that status and text from logbroker trim ARGS. */
static void
run_script(const char *text)
{
	char script[4096];

	snprintf(script, sizeof(script), "build=$1; export LOGBROKER_ADDR=unix:$PWD/sock\n%s"
	    "says() { want=$1 text=$2 code=0; shift 2; logbroker trim \"$@\" >said 2>&1 || code=$?; cat said\n"
	    "  [ $code = $want ]; grep -qF -- \"$text\" said; }\n"
	    "await() { until eval \"$1\"; do sleep 0.01; done; }\n%s", SETUP, text);
	admin_run(&broker, script);
}

static const char *const modes[] = { TEN_RECORDS, TEN_RECORDS "write_mode = mapped\n", TEN_RECORDS "visibility = written\n",
	TEN_RECORDS "retention_bytes = 1MiB\n" };

START_TEST(whole_segments_go_and_offsets_continue)
{
	broker_start(&broker, &(struct broker_config){ .log = modes[_i], .in_memory = true });
	run_script("put 0 34\n"
	    "says 0 't/0: would remove offsets 0 to 19 (2 segments, 2000 bytes); offsets 20 to 28 stay' t --before 29\n"
	    "says 0 'would remove offsets 0 to 34 (4 segments, 3500 bytes)' t --all; "
	    "holds 0 34; [ $(ls data/t-0/*.log | wc -l) = 4 ]\n"
	    "says 0 '\"limit\":29,\"old_start\":0,\"new_start\":20,\"segments\":2,\"bytes\":2000}' "
	    "t/0 --before 29 --apply -o json\n"
	    "says 0 'nothing to remove' t --before 29 --apply; says 0 'nothing to remove' t --before 3 --apply; holds 20 34\n"
	    "says 0 'removed offsets 20 to 29 (1 segment, 1000 bytes); offsets 30 to 33 stay' t --before 34 --apply\n"
	    "says 0 'removed offsets 30 to 34 (1 segment, 500 bytes); the log starts at offset 35' t --before 35 --apply\n"
	    "[ $(ls data/t-0/*.log) = data/t-0/00000000000000000035.log ]; says 0 'nothing to remove' t --all --apply");
	ck_assert_int_eq(broker_count_log(&broker, "trim of t/0: removed 2 segments with 2000 bytes"), 1);
	ck_assert_int_eq(broker_count_log(&broker, "retention removes"), 0);
	broker_kill(&broker);
	broker_restart(&broker, NULL);
	run_script("put 35 36; holds 35 36; [ $(logbroker consume --from 36 t/0) -eq 36 ]");
	session_end();
}
END_TEST

START_TEST(a_doubtful_limit_removes_nothing)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 1\nu = 2\n", .log = TEN_RECORDS, .in_memory = true });
	run_script("put 0 19; says 2 'needs either' t --apply; says 2 'needs either' t --all --before 5 --apply\n"
	    "says 2 'its own offsets' u --before 0 --apply; says 2 'in the future' t --before tomorrow --apply\n"
	    "for n in 21 1769868300; do says 8 'beyond the end, 20' t --before $n --apply; done\n"
	    "for n in 1769868300.5 -5 +5 ' 1769868300' 9223372036854775808 ''; do says 2 digits t --before \"$n\" --apply; done\n"
	    "for name in v t/1; do says 3 \"partition '$name'\" $name --all --apply; done\n"
	    "for name in t/ t/x 't&all=1'; do says 2 'is not TOPIC' $name --all --apply; done; holds 0 19");
	session_end();
}
END_TEST

/* The records of the last second may be younger than "now", as far as the time marks show. */
START_TEST(a_time_removes_nothing_younger)
{
	broker_start(&broker, &(struct broker_config){ .log = TEN_RECORDS, .in_memory = true });
	run_script("put 0 4; between=$(date +%s.%N); put 5 19; says 0 'nothing to remove' t --before @$between --apply\n"
	    "await 'logbroker trim t --before now | grep -q \"0 to 19\"'; put 20 24; between=$(date +%s.%N); put 25 34\n"
	    "says 0 'removed offsets 0 to 19' t --before @$between --apply; holds 20 34");
	session_end();
}
END_TEST

START_TEST(a_held_fetch_below_the_limit_ends_and_one_at_the_end_waits)
{
	int behind = session_open(&(struct broker_config){ .log = TEN_RECORDS, .in_memory = true }), ahead = session_connect();
	struct wire_bytes request = { 0 };

	run_script("put 0 14");
	wire_put_fetch(&request, 1, "t", 0, 12, 4096, WIRE_DEADLINE_MS, 4096);
	session_send(behind, &request);
	wire_put_fetch(&request, 2, "t", 0, 15, 4096, WIRE_DEADLINE_MS, 1);
	session_send(ahead, &request);
	session_settle("logbroker_fetch_held", NULL, 2);
	run_script("says 0 'at offset 12 would lose up to 3 records' t --all; [ $(grep -c 't/0: reader 127.0.0.1:' said) = 1 ]\n"
	    "says 0 '\"pid\":null,\"position\":12,\"loses\":3}]' t --all -o json; says 0 '\"readers\":[]' t --before 14 -o json\n"
	    "says 0 'starts at offset 15' t --all --apply");
	ck_assert_int_eq(wire_expect(behind, 1), WIRE_OFFSET_OUT_OF_RANGE);
	session_settle("logbroker_fetch_held", NULL, 1);
	run_script("put 15 15");
	ck_assert_int_eq(wire_expect(ahead, 2), WIRE_OK);
	close(ahead);
	session_close(behind);
}
END_TEST

/* The second trim is refused as busy only after the first has begun. The preview may win the race, so the first one retries. */
#define BEGIN_TRIM \
	"(await 'code=0; logbroker trim t --all --apply >late 2>&1 || code=$?; [ $code != 9 ]'; echo $code >code) >log2 2>&1 &\n" \
	"await 'logbroker trim t --all 2>&1 | grep -q busy'\n"

START_TEST(records_that_arrive_before_the_roll_stay)
{
	int fd;
	struct wire_bytes request = { 0 };

	procs_start_with_badsync(&broker, &(struct broker_config){ .log = "visibility = written\nflush_interval = off\n",
	    .in_memory = true });
	fd = session_connect();
	procs_let_barriers(&broker, "hold");
	wire_put_produce_one(&request, 1, "t", 0, WIRE_FORCED, "old", 3);
	session_send(fd, &request);
	procs_wait_held(&broker);
	run_script(BEGIN_TRIM "logbroker topics t");	/* this connection reaches the worker after the TRIM */
	wire_put_produce_one(&request, 2, "t", 0, WIRE_WRITTEN, "new", 3);
	session_send(fd, &request);
	ck_assert(procs_wait_read(fd, WIRE_DEADLINE_MS));
	run_script("[ ! -e code ]");
	procs_let_barriers(&broker, "work");
	ck_assert(wire_expect(fd, 1) == WIRE_OK && wire_expect(fd, 2) == WIRE_OK);
	run_script("await '[ -s code ]'; grep 'removed offsets 0 to 0' late; [ $(logbroker consume t) = new ]");
	session_close(fd);
}
END_TEST

/* With two busy partitions, a large append runs on a thread and may end after the trim has begun. */
START_TEST(all_records_go_beside_running_appends)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 2\n", .workers = 1, .in_memory = true });
	run_script("logbroker bench produce t --record-size 1000 --batch-records 500 --rate 100000 "
	    "--duration 1h >/dev/null 2>&1 &\n"
	    "echo $! >load; await 'logbroker trim t --all | grep -q \"would remove\"'");
	for (int i = 0; i < 30; i++)
		run_script("says 0 'starts at' t --all --apply; [ $(grep -c 'starts at' said) = 2 ]");
	run_script("kill -9 $(cat load)");
	session_end();
}
END_TEST

static const struct {
	const char *flushes, *script;
} mishaps[] = {
	{ "fail", "says 3 'cannot flush the new log start' t --before 10 --apply" },
	{ "fail", "says 3 'read-only after a disk error' t --all --apply; says 3 'read-only' t --all" },
	{ "hold", BEGIN_TRIM "kill -9 $(cat worker); await '[ -s code ]'; grep 'worker is down' late; grep 3 code" },
	{ "hold", BEGIN_TRIM "logbroker restart-worker 0 >log3 2>&1 & await '[ -s code ]'; grep 'replaced' late; grep 3 code" },
};

START_TEST(a_mishap_is_reported_and_the_trim_can_be_repeated)
{
	char script[64];

	procs_start_with_badsync(&broker, &(struct broker_config){ .log = TEN_RECORDS, .in_memory = true });
	broker.workers_may_die = true;
	snprintf(script, sizeof(script), "put 0 14; echo %d >worker", (int)broker.workers[0]);
	run_script(script);
	procs_let_barriers(&broker, mishaps[_i].flushes);
	run_script(mishaps[_i].script);
	procs_let_barriers(&broker, "work");
	run_script("await 'logbroker trim t --all --apply'; put 15 16; holds 15 16; [ $(ls data/t-0/*.log | wc -l) = 1 ]");
	session_end();
}
END_TEST

START_TEST(a_stop_fails_a_running_trim)
{
	procs_start_with_badsync(&broker, &(struct broker_config){ .in_memory = true });
	run_script("put 0 14");
	procs_let_barriers(&broker, "hold");
	run_script(BEGIN_TRIM);
	ck_assert_int_eq(kill(broker.pid, SIGTERM), 0);
	run_script("await '[ -s code ]'; grep stopping late; grep 3 code");
	procs_let_barriers(&broker, "work");
	ck_assert_int_eq(broker_wait_exit(&broker, BROKER_STOP_MS), 0);
	broker_end(&broker);
}
END_TEST

START_TEST(a_closed_partition_makes_the_trim_partial)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 2\n", .in_memory = true });
	run_script("for p in 0 1; do seq 3 | logbroker produce t/$p; done");
	broker_stop(&broker);
	run_script("rm data/t-1/$first");
	broker_restart(&broker, NULL);
	run_script("says 3 'is closed' t/1 --all --apply; says 7 't/1: the partition is closed' t --all --apply\n"
	    "grep 't/0: removed offsets 0 to 2' said; says 7 '\"partition\":1,\"done\":false,\"why\"' t --all --apply -o json");
	session_end();
}
END_TEST

START_TEST(a_running_backup_stays_valid)
{
	broker_start(&broker, &(struct broker_config){ .log = TEN_RECORDS, .in_memory = true });
	run_script("put 0 34; at '*.log*' 'env -u LD_PRELOAD logbroker trim t --before 30 --apply >said' backup b\n"
	    "grep 'removed offsets 0 to 29' said; lb restore b r; grep 'end 35,' out; logbroker verify r\n"
	    "logbroker trim t --all --apply; put 35 36; lb backup b; lb restore b s; grep 'end 37,' out; logbroker verify s");
	session_end();
}
END_TEST

#define NO_SPACE "; cat /dev/zero >data/ballast || :\n"
#define NO_INODES "; n=0; while touch data/ballast$n; do n=$((n + 1)); done\n"

static const struct {
	const char *log, *script;
} full_disks[] = {
	{ "", "put 0 999" NO_SPACE "says 0 'removed offsets 0 to 999 (1 segment' t --all --apply" },
	{ "write_mode = mapped\nsegment_bytes = 128KiB\n", "put 0 999" NO_SPACE "says 0 'to 999 (1 segment' t --all --apply" },
	{ "segment_bytes = 60000\n", "put 0 999" NO_INODES "says 0 'removed offsets 0 to 999 (2 segments' t --all --apply" },
	{ "", "put 0 999" NO_INODES "says 3 'cannot be sealed' t --all --apply; holds 0 999; rm data/ballast0\n"
	    "says 0 'to 999' t --all --apply" },
};

START_TEST(a_trim_frees_a_full_disk)
{
	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .log = full_disks[_i].log });
	ck_assert_int_eq(mkdir(broker.data_dir, 0750), 0);
	ck_assert_int_eq(mount("none", broker.data_dir, "tmpfs", 0, "size=1m,nr_inodes=20,mode=0750"), 0);
	session_launch();
	run_script(full_disks[_i].script);
	run_script("put 1000 1499; holds 1000 1499");
	session_end();
	ck_assert_int_eq(umount2(broker.data_dir, MNT_DETACH), 0);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("trim");
	TCase *tests = unit_add_case(suite, "trim", UNIT_TIMEOUT_S);

	tcase_add_loop_test(tests, whole_segments_go_and_offsets_continue, 0, sizeof(modes) / sizeof(modes[0]));
	tcase_add_test(tests, a_doubtful_limit_removes_nothing);
	tcase_add_test(tests, a_time_removes_nothing_younger);
	tcase_add_test(tests, a_held_fetch_below_the_limit_ends_and_one_at_the_end_waits);
	tcase_add_test(tests, records_that_arrive_before_the_roll_stay);
	tcase_add_test(tests, all_records_go_beside_running_appends);
	tcase_add_loop_test(tests, a_mishap_is_reported_and_the_trim_can_be_repeated, 0, sizeof(mishaps) / sizeof(mishaps[0]));
	tcase_add_test(tests, a_stop_fails_a_running_trim);
	tcase_add_test(tests, a_closed_partition_makes_the_trim_partial);
	tcase_add_test(tests, a_running_backup_stays_valid);
	tcase_add_loop_test(tests, a_trim_frees_a_full_disk, 0, sizeof(full_disks) / sizeof(full_disks[0]));
	return broker_main(suite);
}
