/* Warnings about settings and input that are valid but unlikely to be intended. */
#include <netinet/in.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>

#include "tests/kit/admin.h"
#include "tests/kit/clockhold.h"
#include "tests/kit/procs.h"
#include "tests/kit/runtool.h"
#include "tests/kit/session.h"

#define LARGE "segment_bytes = 512MiB\n"
#define EXCEEDS "segment_bytes (512MiB) exceeds retention_bytes (1MiB)"

static struct run run;
static char command[8 * BROKER_PATH_BYTES];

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

static const struct {
	const char *lines, *warning;
} doubts[] = {
	{ "[gateway]\nallow_host = a, .example\n", "allow_host: 'a, .example' has a word with a leading dot.*in full" },
	{ "[log]\nretention_bytes = 10B\nretention_age = 6min\n[topic t]\nretention_bytes = 1048576\n"
	    "retention_age = 1h30m\n", NULL },
	{ "[gateway]\nallow_host = a, log.example\n", NULL },
};

START_TEST(check_reload_and_start_warn_of_a_doubtful_value_until_it_is_corrected)
{
	const char *warning = doubts[_i].warning != NULL ? doubts[_i].warning : "\\(means\\|leading dot\\)";

	broker_prepare(&broker, NULL);
	snprintf(command, sizeof(command), "sed -i '/^.log.$/d' broker.ini; cp broker.ini good; printf '%s' | cat good - >new\n"
	    "expect() { cat out; test $(grep -c \"ini:[0-9]*: .*%s\" out) = $1; }; count=%d\n"
	    "cp new broker.ini; logsupervisor -t -f broker.ini 2>out; expect $count\n"
	    "logsupervisor -f broker.ini 2>out & trap 'kill $!; wait $!' EXIT\n"
	    "until grep -q ready: out; do kill -0 $!; sleep 0.05; done; expect $count; mv out log\n"
	    "cp good broker.ini; logbroker reload >out; expect 0; cp new broker.ini; logbroker reload >out; expect $count",
	    doubts[_i].lines, warning, doubts[_i].warning != NULL);
	admin_run(&broker, command);
	broker_end(&broker);
}
END_TEST

static const struct {
	const char *line, *readings;
} ambiguous[] = {
	{ "retention_bytes = 100", "write 100B .* 100MiB" },
	{ "retention_bytes = 2048", "write 2048B .* 2048MiB" },
	{ "retention_age = 6m", "write 6min, or 180d" },
	{ "retention_age = 1.5 m", "write 1.5min, or 45d" },
};

/* The records fill several segments, and are an hour old at the second start. */
START_TEST(an_ambiguous_limit_is_refused_and_a_start_leaves_it_off)
{
	broker_start(&broker, &(struct broker_config){ .log = "segment_bytes = 1KiB\n", .in_memory = true });
	admin_run(&broker, "seq -f %0500g 20 | logbroker -b unix:$PWD/sock produce t");
	broker_stop(&broker);
	snprintf(command, sizeof(command), "sed -i '/^segment_bytes/a %s' broker.ini; readings='%s'\n"
	    "rm data/t-0/manifest data/t-0/*.index; touch -d '1 hour ago' data/t-0/*.log\n"
	    ": >log; logsupervisor -f broker.ini 2>>log & trap 'kill $!; wait $!' EXIT\n"
	    "until grep -q ready: log; do kill -0 $!; sleep 0.05; done\n"
	    "test $(logbroker -b unix:$PWD/sock consume t | wc -l) = 20; grep \"$readings.* is off\" log\n"
	    "logbroker status -o json | grep 'config_invalid.:true'\n"
	    "logsupervisor -t -f broker.ini 2>out || status=$?; test $status = 78; grep \"$readings\" out\n"
	    "if logbroker reload >out 2>&1; then exit 1; fi; grep \"$readings\" out\n"
	    "sed -i '/^retention_[ab]/s/=.*/= off/' broker.ini; logbroker reload\n"
	    "logbroker status -o json | grep 'config_invalid.:false'", ambiguous[_i].line, ambiguous[_i].readings);
	admin_run(&broker, command);
	broker_end(&broker);
}
END_TEST

#define LIMIT "[log]\nretention_bytes = "

/* The disk has 64 MiB. `prepare` runs on it, and data_dir is disk/data. */
static const struct {
	const char *prepare, *lines, *warning;
} disks[] = {
	{ "", "t = 8\n", NULL },
	{ "", "t = 8\n" LIMIT "4MiB\n", NULL },
	{ "", "t = 8\n" LIMIT "32MiB\n",
	    "8 partitions can take 3..MiB .* has 64MiB (set retention_bytes = 5MiB in each section that has a higher one)" },
	{ "", "t = 8\n" LIMIT "7680KiB\n", "8 partitions" },
	{ "", "t = 1\n" LIMIT "16MiB\nsegment_bytes = 1KiB\n", "1 partition can" },
	{ "", "t = 2\n" LIMIT "32MiB\nsegment_bytes = 32MiB\n", "and segment_bytes = auto)" },
	{ "", "t = 4\n" LIMIT "8MiB\nsegment_bytes = 8MiB\n", "(set segment_bytes = auto)" },
	{ "", "t = 2\nu = 1\n[topic t]\nretention_bytes = 1048576TiB\n", "2 partitions .* such as .u., need space too" },
	{ "", "t = 1\nu = 30\n[topic t]\nretention_bytes = 16MiB\n", NULL },
	{ "", "t = 1\nu = 399\n[topic t]\nretention_bytes = 16MiB\n", "1 partition can take 68MiB" },	/* larger journals */
	{ "", "t = 2000\n" LIMIT "1MiB\n", "use a larger disk" },
	{ "fallocate -l 40M other", "t = 8\n" LIMIT "4MiB\n", "has 64MiB, of which the partitions can use 24MiB" },
	{ "mkdir -p data/t-0; fallocate -l 40M data/t-0/own", "t = 8\n" LIMIT "4MiB\n", NULL },
	{ "mkdir -p data/t-1; mount -t tmpfs -o size=64M none data/t-1", "t = 2\n" LIMIT "32MiB\n", NULL },
	{ "mkdir data small; mount -t tmpfs -o size=8M none small; ln -s ../small data/t-1", "t = 2\n" LIMIT "16MiB\n",
	    "1 partition can take 18MiB .*data/t-1. has 8MiB" },
};

/* Runs `script` where "disk" is a file system of 64 MiB, and broker.ini ends with [topics] and `lines`. */
static void
run_on_small_disk(const char *prepare, const char *lines, const char *script)
{
	if (!procs_may_mount()) {
		unit_skip("cannot create namespaces");
		return;
	}
	broker_prepare(&broker, NULL);
	snprintf(command, sizeof(command), "mkdir disk; unshare -m sh -e <<'END'\n"
	    "mount -t tmpfs -o size=64M none disk; cd disk; %s\ncd ..\n"
	    "printf '[broker]\nlisten = 127.0.0.1:0\nhttp = off\ncontrol = sock\ndata_dir = disk/data\nworkers = 2\n"
	    "[topics]\n%s' >broker.ini\n%s\nEND", prepare, lines, script);
	admin_run(&broker, command);
	broker_end(&broker);
}

START_TEST(a_check_warns_of_limits_above_the_disk_and_proposes_one_that_passes)
{
	char script[1024] = "logsupervisor -t -f broker.ini 2>out; cat out; test -z \"$(grep -v tmpfs out)\"";

	if (disks[_i].warning != NULL)
		snprintf(script, sizeof(script), "logsupervisor -t -f broker.ini 2>out; cat out; grep -q '%s' out\n"
		    "for key in retention_bytes segment_bytes; do\n"
		    "  new=$(grep -o \"$key = [0-9A-Za-z]*\" out) && sed -i \"s/^$key.*/$new/\" broker.ini\n"
		    "done\n"
		    "grep -q 'larger disk' out || test -z \"$(logsupervisor -t -f broker.ini 2>&1 >/dev/null | grep -v tmpfs)\"",
		    disks[_i].warning);
	run_on_small_disk(disks[_i].prepare, disks[_i].lines, script);
}
END_TEST

START_TEST(start_and_reload_warn_of_limits_above_the_disk_also_for_pending_partitions)
{
	run_on_small_disk("", "t = 8\n" LIMIT "32MiB\n",
	    ": >log; logsupervisor -f broker.ini 2>>log & trap 'kill $!; wait $!' EXIT\n"
	    "until grep -q ready: log; do kill -0 $!; sleep 0.05; done; grep '8 partitions can take' log\n"
	    "reload() { sed -i \"$1\" broker.ini; logbroker reload --control sock >out; test $(grep -c 'can take' out) = $2; }\n"
	    "reload s/32MiB/16MiB/ 1; reload s/16MiB/4MiB/ 0; reload 's/t = 8/t = 16/' 1");
}
END_TEST

/* A listing can take seconds on a slow disk, and the supervisor serves nothing meanwhile. Each listing sets the access time. */
START_TEST(a_reload_lists_no_partition)
{
	run_on_small_disk("mount -o remount,bind,strictatime .; mkdir -p data/t-0", "t = 8\n" LIMIT "32MiB\n",
	    ": >log; logsupervisor -f broker.ini 2>>log & trap 'kill $!; wait $!' EXIT\n"
	    "until grep -q ready: log; do kill -0 $!; sleep 0.05; done; touch -a -d @1000 disk/data/t-0\n"
	    "logbroker reload --control sock | grep 'can take'; test $(stat -c %X disk/data/t-0) = 1000");
}
END_TEST

START_TEST(a_check_does_not_take_unreadable_partitions_for_other_files)
{
	run_on_small_disk("mkdir -p data/t-0; fallocate -l 40M data/t-0/own; chmod 0 data/t-0", "t = 8\n" LIMIT "4MiB\n",
	    "setpriv --bounding-set -all logsupervisor -t -f broker.ini >out 2>&1 || :\n"
	    "cat out; grep -q 'configuration ok' out; test $(grep -c 'can take' out) = 0");
}
END_TEST

static const struct {
	const char *lines, *message;
} ineffective[] = {
	{ "retention_age = 7\n", "ini:3: .retention_age. in .topics. is a topic with 7 partitions" },
	{ "retention_bytes = 1GiB\n", "ini:3: .retention_bytes. is a key of .log." },
	{ "[log]\nretention_age = 1h\nretention_check_interval = 1d\n",
	    "retention_check_interval (1d) exceeds retention_age (1h)" },
	{ "visibility = 1\n[log]\nretention_age = 1s\n", NULL },
};

START_TEST(a_check_names_a_retention_key_that_would_not_take_effect)
{
	const char *message = ineffective[_i].message;

	broker_prepare(&broker, NULL);
	snprintf(command, sizeof(command), "printf '[topics]\nt = 1\n%s[broker]\ndata_dir = data\n' >broker.ini\n"
	    "test $(logsupervisor -t -f broker.ini 2>&1 | grep -v tmpfs | grep -c '%s') = %d", ineffective[_i].lines,
	    message != NULL ? message : "retention\\|visibility", message != NULL);
	admin_run(&broker, command);
	broker_end(&broker);
}
END_TEST

/* `line` is that of the only warning, or 0. The topics t and u take the lines 1 to 3. */
static const struct {
	const char *keys;
	int line;
} flush_keys[] = {
	{ "[log]\nflush_interval = 20s\n", 5 },
	{ "[log]\nflush_interval = off\nvisibility = durable\n", 5 },
	{ "[log]\nflush_interval = 1s\nflush_records = 100\n", 6 },
	{ "[log]\nvisibility = written\n[topic u]\nvisibility = durable\nflush_interval = 20s\n", 8 },
	{ "[log]\nflush_interval = 20s\n[topic u]\nvisibility = written\nflush_interval = 5s\n", 5 },
	{ "[log]\nflush_interval = 1s\n", 0 },
	{ "[log]\nflush_interval = 1000ms\nflush_records = off\n", 0 },
	{ "[log]\nflush_interval = 20s\nflush_records = 100\nvisibility = written\n", 0 },
	{ "[log]\nflush_interval = 20s\n[topic u]\nvisibility = written\n", 0 },
};

START_TEST(a_check_names_a_flush_key_that_no_written_topic_uses)
{
	int count = flush_keys[_i].line != 0;

	broker_prepare(&broker, NULL);
	snprintf(command, sizeof(command), "printf '[topics]\nt = 1\nu = 1\n%s[broker]\ndata_dir = data\n' >broker.ini\n"
	    "logsupervisor -t -f broker.ini >out 2>&1; test $(grep -c flush_ out) = %d\n"
	    "test $(grep -c 'ini:%d: flush_.* has no effect.*set visibility = written' out) = %d", flush_keys[_i].keys, count,
	    flush_keys[_i].line, count);
	admin_run(&broker, command);
	broker_end(&broker);
}
END_TEST

START_TEST(start_and_reload_say_that_flush_interval_has_no_effect)
{
	broker_start(&broker, &(struct broker_config){ .log = "flush_interval = 20s\n" });
	ck_assert(broker_wait_log(&broker, "flush_interval: '20s' has no effect", ADMIN_WAIT_MS));
	admin_run(&broker, "logbroker reload 2>&1 | grep 'has no effect.*set visibility = written'\n"
	    "sed -i '/^flush_interval/a visibility = written' broker.ini\n"
	    "logbroker reload >out 2>&1; grep 'visibility: durable -> written' out; test $(grep -c 'no effect' out) = 0");
	broker.workers_may_die = true;
	session_end();
}
END_TEST

START_TEST(the_printed_settings_say_whose_limits_they_show)
{
	broker_prepare(&broker, NULL);
	admin_run(&broker, "logsupervisor -T -f broker.ini | grep '^; [^=]*limits of this command[^=]*$'");
	broker_end(&broker);
}
END_TEST

/* Round 0 gives the supervisor more processors, and round 1 a directory for the default control socket. */
START_TEST(a_reload_leaves_nothing_pending_when_only_the_machine_has_changed)
{
	char script[1024];
	cpu_set_t set;

	if (_i == 0 && (sched_getaffinity(0, sizeof(set), &set) != 0 || CPU_COUNT(&set) < 2)) {
		unit_skip("needs two processors");
		return;
	}
	snprintf(script, sizeof(script), "mount -t tmpfs none /run; sed -i '/^workers/d; /^control/d' broker.ini\n"
	    "all=$(taskset -pc $$ | sed 's/.* //'); : >log\n"
	    "taskset -c ${all%%%%[,-]*} logsupervisor -f broker.ini 2>>log & trap 'kill $!; wait $!' EXIT\n"
	    "until grep -q ready: log; do kill -0 $!; sleep 0.05; done; %s\n"
	    "reload() { logbroker reload --control disk/data/control.sock; }; reload | grep 'nothing has changed'\n"
	    "sed -i '1a workers = 3' broker.ini; reload | grep 'restart pending: workers;'",
	    _i == 0 ? "taskset -pc $all $!" : "mkdir /run/logbroker");
	run_on_small_disk("", "t = 8\n", script);
}
END_TEST

/* Connects from 127.0.0.`host`. */
static int
connect_from(int host, int port)
{
	struct sockaddr_in address = { .sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK - 1 + (uint32_t)host) };
	int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);

	ck_assert_int_eq(bind(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
	address.sin_port = htons((uint16_t)port);
	ck_assert_int_eq(connect(fd, (struct sockaddr *)&address, sizeof(address)), 0);
	return fd;
}

/* Round 0 fills the broker, and round 1 the gateway. The refused client is not the one that leaks. */
START_TEST(a_leak_of_connections_gets_a_notice_and_its_address_is_logged)
{
	static const int hosts[] = { 2, 3, 3, 4, 3, 2, 3, 3, 5 };
	int fds[sizeof(hosts) / sizeof(hosts[0])];

	if (_i == 1 && !session_need_gateway())
		return;
	clockhold_stop();
	clockhold_resume();
	broker_start(&broker, &(struct broker_config){ .broker = "max_connections = 8\n", .gateway = _i == 1 ? "" : NULL });
	admin_run(&broker, "test $(logbroker status | grep -c max_connections) = 0");
	clockhold_stop();	/* the search for the address has a time limit */
	for (size_t i = 0; i < sizeof(fds) / sizeof(fds[0]); i++)
		fds[i] = connect_from(hosts[i], _i == 0 ? broker.port : broker.gateway_port);
	ck_assert(broker_wait_log(&broker, "connections: 127.0.0.3 has 5;", ADMIN_WAIT_MS));
	clockhold_resume();
	admin_wait_page(&broker, "/status", _i == 0 ? "the broker refuses new connections" : "the gateway refuses new connections");
	admin_run(&broker, "logbroker status --check");
	session_disconnect(fds, sizeof(fds) / sizeof(fds[0]));
	admin_run(&broker, "while logbroker status | grep max_connections; do sleep 0.05; done");
	session_end();
}
END_TEST

/* A sparse file imitates the kernel's socket table on a host with very many sockets. */
START_TEST(a_long_table_of_sockets_does_not_block_the_supervisor)
{
	if (!procs_may_mount()) {
		unit_skip("cannot create namespaces");
		return;
	}
	broker_prepare(&broker, &(struct broker_config){ .broker = "listen = 127.0.0.1:0\nhttp = off\nmax_connections = 1\n" });
	admin_run(&broker, "mkdir net; truncate -s 1T net/tcp\n"
	    "unshare -m sh -c 'mount --bind net /proc/$$/net; exec logsupervisor -f broker.ini' 2>err & pid=$!\n"
	    "trap 'kill -KILL $pid' EXIT; until grep -q ^ready: err; do kill -0 $pid; sleep 0.05; done\n"
	    "port=$(sed -n 's/^ready: listen=[^:]*:\\([0-9]*\\).*/\\1/p' err)\n"
	    "bash -c 'exec 3<>$0 4<>$0; timeout 20 cat <&4' /dev/tcp/127.0.0.1/$port\n"
	    "logbroker status --check; grep 'refused a client; ss ' err; trap - EXIT; kill $pid; wait $pid");
	broker_end(&broker);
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
	tcase_add_loop_test(tests, check_reload_and_start_warn_of_a_doubtful_value_until_it_is_corrected, 0,
	    sizeof(doubts) / sizeof(doubts[0]));
	tcase_add_loop_test(tests, an_ambiguous_limit_is_refused_and_a_start_leaves_it_off, 0,
	    sizeof(ambiguous) / sizeof(ambiguous[0]));
	tcase_add_loop_test(tests, a_check_warns_of_limits_above_the_disk_and_proposes_one_that_passes, 0,
	    sizeof(disks) / sizeof(disks[0]));
	tcase_add_test(tests, start_and_reload_warn_of_limits_above_the_disk_also_for_pending_partitions);
	tcase_add_test(tests, a_reload_lists_no_partition);
	tcase_add_test(tests, a_check_does_not_take_unreadable_partitions_for_other_files);
	tcase_add_loop_test(tests, a_check_names_a_flush_key_that_no_written_topic_uses, 0,
	    sizeof(flush_keys) / sizeof(flush_keys[0]));
	tcase_add_test(tests, start_and_reload_say_that_flush_interval_has_no_effect);
	tcase_add_loop_test(tests, a_check_names_a_retention_key_that_would_not_take_effect, 0,
	    sizeof(ineffective) / sizeof(ineffective[0]));
	tcase_add_test(tests, the_printed_settings_say_whose_limits_they_show);
	tcase_add_loop_test(tests, a_reload_leaves_nothing_pending_when_only_the_machine_has_changed, 0, 2);
	tcase_add_loop_test(tests, a_leak_of_connections_gets_a_notice_and_its_address_is_logged, 0, 2);
	tcase_add_test(tests, a_long_table_of_sockets_does_not_block_the_supervisor);
	return broker_main(suite);
}
