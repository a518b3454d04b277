/* Backup and restore under load, on a full disk, for another user, on a terminal, and with edited lists. */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/crc32c.h"
#include "tests/blackbox/backup_script.h"
#include "tests/kit/admin.h"
#include "tests/kit/session.h"

/* Runs under `set -e`. `exits CODE COMMAND...` expects a status, and leaves the messages in "err". */
static void
run_script(const char *text)
{
	char script[4096];

	snprintf(script, sizeof(script), "build=$1; export LOGBROKER_ADDR=unix:$PWD/sock\n%s"
	    "exits() { want=$1 code=0; shift; \"$@\" 2>err || code=$?; cat err; [ $code = $want ]; }\n%s", SETUP, text);
	admin_run(&broker, script);
}

#define RETAINED "segment_bytes = 2KiB\nretention_bytes = 12KiB\nretention_check_interval = 5ms\n"
static const char *const modes[] = { RETAINED, RETAINED "write_mode = mapped\nrecord_format = plain\n" };

/* Each record contains its offset. The file "acked" grows by a line for every 50 acknowledged records. */
START_TEST(killed_backups_under_load_restore_what_was_acknowledged)
{
	uint32_t state = (uint32_t)broker_seed("backup") | 1;
	char script[2048];

	broker_start(&broker, &(struct broker_config){ .log = modes[_i] });
	run_script("put 0 199; seq 4 >acked; lb backup b; echo 200 >promised");
	for (int round = 0; round < 3 * broker_scale(); round++) {
		snprintf(script, sizeof(script), "acked() { echo $(($(wc -l <acked) * 50)); }\n"
		    "check() { rm -rf r; lb restore b r; IFS=' ,' read -r _ _ start _ end _ <out; cat out promised\n"
		    "  [ $end -ge $(cat promised) ]; logbroker verify r; seq -f %%092g $start $((end - 1)) >wanted\n"
		    "  logbroker dump --framing lines r/t-0 | cmp - wanted; }\n"
		    "touch go; trap 'rm -f go' EXIT\n"
		    "while [ -e go ]; do n=$(acked); put $n $((n + 49)); echo >>acked; done &\n"
		    "at %u \"$die\" backup b || [ $? = 137 ]; check\n"
		    "acked >promised; at %u 'cp acked seen; while cmp -s acked seen; do sleep 0.01; done' backup b\n"
		    "rm go; wait $!; check", 1 + unit_random(&state) % 12, 1 + unit_random(&state) % 6);
		run_script(script);
	}
	broker_stop(&broker);
	run_script("rm -r data; mv r data");
	broker_restart(&broker, &(struct broker_config){ .log = modes[_i] + strlen(RETAINED) });
	run_script("logbroker consume t | cmp - wanted; IFS=' ,' read -r _ _ _ _ end _ <out\n"
	    "echo next | logbroker produce t; [ $(logbroker consume --from $end t/0) = next ]");
	session_end();
}
END_TEST

START_TEST(a_full_destination_keeps_the_previous_backup)
{
	char path[BROKER_PATH_BYTES + 8];

	if (!procs_may_mount()) {
		unit_skip("cannot mount");
		return;
	}
	broker_start(&broker, &(struct broker_config){ .log = "segment_bytes = 64KiB\n" });
	snprintf(path, sizeof(path), "%s/b", broker.directory);
	ck_assert_int_eq(mkdir(path, 0700), 0);
	ck_assert_int_eq(mount("tmpfs", path, "tmpfs", 0, "size=128k"), 0);
	run_script("put 1 3; logbroker backup b; seq 20000 | logbroker produce -a forced t; find b | sort >before\n"
	    "exits 1 logbroker backup b; grep 'cannot write b/t-0/.*No space left' err; find b | sort | diff - before\n"
	    "lb restore b r; grep 'end 3,' out");
	ck_assert_int_eq(mount("tmpfs", path, "tmpfs", MS_REMOUNT, "size=4m"), 0);
	run_script("logbroker backup b; logbroker restore b b/r | grep 'end 20003,'");
	session_end();
}
END_TEST

START_TEST(root_restores_for_the_owner_of_the_directory)
{
	if (geteuid() != 0) {
		unit_skip("needs root");
		return;
	}
	broker_start(&broker, NULL);
	run_script("put 1 3; lb backup b; install -d -m 750 -o 4711 -g 4712 r; umask 077; lb restore b r\n"
	    "[ \"$(find r -printf '%y %m %U:%G\\n' | sort -u | xargs)\" = 'd 750 4711:4712 f 640 4711:4712' ]\n"
	    "exits 0 lb restore b new; grep 'belong to root' err");
	session_end();
}
END_TEST

START_TEST(root_backs_up_for_the_owner_of_the_directory)
{
	if (geteuid() != 0) {
		unit_skip("needs root");
		return;
	}
	broker_start(&broker, NULL);
	run_script("put 1 3; install -d -m 750 -o 4711 -g 4712 b; lb backup b; cp -al b older; put 4 5; lb backup b\n"
	    "[ \"$(find b older -printf '%U:%G\\n' | sort -u)\" = 4711:4712 ]");
	session_end();
}
END_TEST

START_TEST(a_killed_repair_leaves_no_lock_of_root)
{
	if (geteuid() != 0) {
		unit_skip("needs root");
		return;
	}
	broker_start(&broker, NULL);
	run_script("put 1 3; lb backup b; install -d -m 750 -o 4711 -g 4712 r; lb restore b r; echo torn >>r/t-0/$first\n"
	    "exits 137 at 'fsync *' \"$die\" repair --apply r/t-0; [ $(stat -c %u:%g r/lock) = 4711:4712 ]");
	session_end();
}
END_TEST

START_TEST(a_removed_topic_stays_until_its_copy_is_removed)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 1\nu = 1\n" });
	run_script("put 1 3; lb backup b");
	broker_stop(&broker);
	broker_restart(&broker, &(struct broker_config){ .topics = "u = 1\n" });
	run_script("exits 0 lb backup b; grep 'no longer serves t-0' err; lb restore b r; grep 'end 3,' out\n"
	    "flip b/t-0/$first 50; exits 6 lb backup b; grep '00.log is damaged' err\n"
	    "rm -r r b/t-0; lb backup b; lb restore b r; [ ! -e r/t-0 ]");
	session_end();
}
END_TEST

START_TEST(a_slow_or_failed_flush_is_reported)
{
	procs_start_with_badsync(&broker, &(struct broker_config){ .log = "visibility = written\nflush_interval = off\n" });
	run_script("put 1 3; seq 2 | logbroker produce t");
	procs_let_barriers(&broker, "hold");
	run_script("exits 7 lb backup --timeout 2s b; grep 'end 3,' out; grep 't-0: .* lacks 2 .* offset 3.*--timeout' err\n"
	    "logbroker ping");
	procs_let_barriers(&broker, "fail");
	run_script("exits 7 lb backup --timeout 1h b; grep 'end 3,' out; grep 't-0: .* lacks 2 .*has failed' err");
	procs_let_barriers(&broker, "work");
	broker_kill(&broker);
	broker_end(&broker);
}
END_TEST

START_TEST(threads_flush_each_of_many_partitions)
{
	broker_start(&broker, &(struct broker_config){ .topics = "t = 24\n", .in_memory = true });
	run_script("lb backup b; [ $(grep -c '^fsync t-' calls) = 24 ]; exits 1 at 'fsync t-20' false backup b");
	session_end();
}
END_TEST

START_TEST(plain_records_are_checked_by_their_lengths)
{
	broker_start(&broker, &(struct broker_config){ .log = "record_format = plain\nsegment_bytes = 1KiB\n" });
	run_script("put 1 15; exits 0 lb backup b; grep 'record_format = plain' err\n"
	    "flip data/t-0/$first 3; exits 6 lb backup c; flip data/t-0/$first 3\n"
	    "flip data/t-0/*10.log 50; put 16 16; exits 8 lb backup b; grep 'logbroker verify' err; [ -z \"$(grep remove err)\" ]");
	session_end();
}
END_TEST

START_TEST(progress_appears_only_on_a_terminal)
{
	int terminal = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
	char script[128], shown[256] = "";

	if (terminal == -1 || unlockpt(terminal) != 0) {
		unit_skip("no pseudo-terminal");
		return;
	}
	broker_start(&broker, NULL);
	snprintf(script, sizeof(script), "exits 0 lb backup a; [ ! -s err ]; lb backup b 2>%s", ptsname(terminal));
	run_script(script);
	ck_assert_int_gt(read(terminal, shown, sizeof(shown) - 1), 0);
	ck_assert_ptr_nonnull(strstr(shown, "MiB copied"));
	close(terminal);
	session_end();
}
END_TEST

static const struct {
	const char *directory, *file;
	int status;
} lists[] = { { "t-0", "x", 0 }, { "..", "x", 6 }, { "../t-0", "x", 6 }, { ".", "../x", 6 }, { ".", "t-0/../../x", 6 } };

START_TEST(names_in_the_list_stay_inside_the_backup)
{
	char list[128], script[512];

	snprintf(list, sizeof(list), "logbroker-backup 1 1\ndirectory %s - 0 0\nfile %s 0 0 0 0\n",
	    lists[_i].directory, lists[_i].file);
	snprintf(script, sizeof(script), "mkdir -p t-0 b/t-0; touch x t-0/x b/t-0/x; echo '%ssum %u' >b/backup.list\n"
	    "exits %d lb restore b r", list, crc32c(list, strlen(list)), lists[_i].status);
	broker_prepare(&broker, NULL);
	run_script(script);
	broker_end(&broker);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("backup_system");
	TCase *load = unit_add_case(suite, "load", 2 * UNIT_TIMEOUT_S * broker_scale());
	TCase *tcase = unit_add_case(suite, "system", UNIT_TIMEOUT_S);

	tcase_add_loop_test(load, killed_backups_under_load_restore_what_was_acknowledged, 0, sizeof(modes) / sizeof(modes[0]));
	tcase_add_test(tcase, a_full_destination_keeps_the_previous_backup);
	tcase_add_test(tcase, root_restores_for_the_owner_of_the_directory);
	tcase_add_test(tcase, root_backs_up_for_the_owner_of_the_directory);
	tcase_add_test(tcase, a_killed_repair_leaves_no_lock_of_root);
	tcase_add_test(tcase, a_removed_topic_stays_until_its_copy_is_removed);
	tcase_add_test(tcase, a_slow_or_failed_flush_is_reported);
	tcase_add_test(tcase, threads_flush_each_of_many_partitions);
	tcase_add_test(tcase, plain_records_are_checked_by_their_lengths);
	tcase_add_test(tcase, progress_appears_only_on_a_terminal);
	tcase_add_loop_test(tcase, names_in_the_list_stay_inside_the_backup, 0, sizeof(lists) / sizeof(lists[0]));
	return broker_main(suite);
}
