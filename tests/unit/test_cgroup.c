/* The limits in faked cgroup trees, and the settings that follow from them. Each test has a directory of its own. */
#include "common/config/cgroup.h"

#include <sched.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <unistd.h>

#include "common/config/placement.h"
#include "common/config/reload.h"
#include "tests/kit/unit.h"

#define MIB INT64_C(1048576)
#define V2(root) "20 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 20 0:26 " root " v2 rw,nosuid shared:4 - cgroup2 cgroup2 rw,nsdelegate\n"
#define V1(root) "31 20 0:27 " root " mem rw - cgroup cgroup rw,memory\n32 20 0:28 " root " cpu rw - cgroup cgroup rw,cpu,cpuacct\n"
#define TOPICS "[topics]\nt = 65\n[log]\nvisibility = written\n"	/* too large for one worker */
#define GATEWAY "[gateway]\nlisten = 127.0.0.1:0\n"

static char directory[] = "/tmp/test_cgroup.XXXXXX";

static int machine_processors = 2;
static rlim_t descriptor_limit = 1024, process_limit = RLIM_INFINITY;

/* Replaces the C library's function. The sanitizers call it before they are ready, so it must not use them or memset. */
__attribute__((no_sanitize("address", "undefined"))) int
sched_getaffinity(pid_t pid, size_t size, cpu_set_t *set)
{
	volatile unsigned char *bytes = (unsigned char *)set;

	(void)pid;
	for (size_t i = 0; i < size; i++)
		bytes[i] = 0;
	for (int i = 0; i < machine_processors; i++)
		CPU_SET_S(i, size, set);
	return 0;
}

static void
write_file(const char *path, const char *text)
{
	FILE *file;

	for (const char *slash = path; (slash = strchr(slash + 1, '/')) != NULL;) {
		char parent[256];

		snprintf(parent, sizeof(parent), "%.*s", (int)(slash - path), path);
		mkdir(parent, 0700);
	}
	file = fopen(path, "we");
	ck_assert(file != NULL && fputs(text, file) >= 0 && fclose(file) == 0);
}

static void
enter_directory(void)
{
	char own[] = "XXXXXX";

	ck_assert(chdir(directory) == 0 && mkdtemp(own) != NULL && chdir(own) == 0);
	cgroup_process = ".";
	cgroup_faked_machine_bytes = 65536 * MIB;
	machine_processors = 2;
	descriptor_limit = 1024;
	process_limit = RLIM_INFINITY;
}

static const struct {
	const char *mounts, *groups, *files[4][2];
	int64_t memory_bytes, processors;
} trees[] = {
	/* No limits. */
	{ "", "", { { NULL } }, 0, 0 },
	{ V2("/"), "0::/a\n", { { "v2/a/memory.max", "max\n" }, { "v2/a/cpu.max", "max 100000\n" } }, 0, 0 },
	{ V1("/"), "2:cpu,cpuacct:/\n1:memory:/\n", { { "mem/memory.limit_in_bytes", "9223372036854771712\n" },
	    { "cpu/cpu.cfs_quota_us", "-1\n" }, { "cpu/cpu.cfs_period_us", "100000\n" } }, 0, 0 },
	/* The lowest limit on the way to the root counts, and a quota is rounded up. */
	{ V2("/"), "0::/a/b:c\n", { { "v2/a/b:c/memory.max", "9000\n" }, { "v2/a/memory.max", "5000\n" },
	    { "v2/a/b:c/cpu.max", "75000 50000\n" }, { "v2/a/cpu.max", "400000 100000\n" } }, 5000, 2 },
	{ V2("/"), "0::/a\n", { { "v2/a/memory.max", "9000\n" }, { "v2/a/memory.high", "7000\n" } }, 7000, 0 },
	{ V1("/") V2("/"), "3:cpuset:/c\n2:cpu,cpuacct:/a/b\n1:memory:/c/d\n0::/\n", { { "mem/c/memory.limit_in_bytes", "5000\n" },
	    { "mem/a/memory.limit_in_bytes", "1\n" }, { "cpu/a/cpu.cfs_quota_us", "3000\n" },
	    { "cpu/a/cpu.cfs_period_us", "100000\n" } }, 5000, 1 },
	/* A container sees its own group as the root, with or without a cgroup namespace. */
	{ V2("/"), "0::/\n", { { "v2/memory.max", "5000\n" }, { "v2/cpu.max", "300000 100000\n" } }, 5000, 3 },
	{ V1("/pod/x"), "1:memory:/pod/x\n", { { "mem/memory.limit_in_bytes", "5000\n" } }, 5000, 0 },
	{ V1("/a\\134x2db\\040c"), "1:memory:/a\\x2db c/d\n", { { "mem/d/memory.limit_in_bytes", "5000\n" } }, 5000, 0 },
	{ V1("/pod/x"), "1:memory:/pod/x\n", { { "mem/memory.stat", "cache 1\nhierarchical_memory_limit 5000\n" } }, 5000, 0 },
	/* The mount shows other groups. */
	{ V2("/pod/x"), "0::/pod/xy\n", { { "v2/memory.max", "5000\n" } }, 0, 0 },
	{ V2("/pod/x"), "0::/\n", { { "v2/memory.max", "5000\n" } }, 0, 0 },
	{ V2("/"), "0::/../a\n", { { "v2/memory.max", "5000\n" } }, 0, 0 },
	/* Nonsense is no limit. */
	{ "x - cgroup2\n" V2("/"), "?\n0::/\n", { { "v2/memory.max", "" }, { "v2/cpu.max", "5 0\n" } }, 0, 0 },
};

START_TEST(limits_are_read_from_the_tree)
{
	struct cgroup_limits limits;

	write_file("mountinfo", trees[_i].mounts);
	write_file("cgroup", trees[_i].groups);
	for (int i = 0; i < 4 && trees[_i].files[i][0] != NULL; i++)
		write_file(trees[_i].files[i][0], trees[_i].files[i][1]);
	limits = cgroup_read_limits();
	ck_assert_int_eq(limits.memory_bytes, trees[_i].memory_bytes);
	ck_assert_int_eq(limits.processors, trees[_i].processors);
}
END_TEST

/* 0 is no limit. */
static void
set_limits(long long memory_mib, int processors)
{
	char text[64];

	write_file("mountinfo", V2("/"));
	write_file("cgroup", "0::/\n");
	snprintf(text, sizeof(text), "%lld\n", memory_mib * MIB);
	write_file("v2/memory.max", text);
	snprintf(text, sizeof(text), "%d 1\n", processors);
	write_file("v2/cpu.max", text);
}

static const struct {
	int memory_mib, processors;
	const char *config;
	int workers, buffer_mib, gateway_mib;
	bool warns;
	const char *printed;
} hosts[] = {
	{ 0, 1, TOPICS, 1, 256, 256, false, "1 started: the CPU quota allows no more\n" },
	{ 0, 1, TOPICS "[topic t]\ngroup = 1\n", 2, 256, 256, false, "2 started: " },
	{ 0, 1, "[broker]\nworkers = 5\n" TOPICS, 5, 256, 256, false, "5 started\n" },
	{ 128, 0, TOPICS GATEWAY, 1, 64, 64, false, "1 started: the memory limit allows no more\n" },
	{ 128, 0, TOPICS "[topic t]\ngroup = 1\n" GATEWAY, 2, 32, 64, false, "buffer_bytes = 32MiB " },
	{ 64, 0, TOPICS, 1, 32, 64, false, "; default, for a memory limit of 64MiB\n" },
	{ 64, 0, TOPICS GATEWAY, 1, 32, 64, true, "buffer_bytes = 64MiB " },
	{ 512, 0, "[broker]\nworkers = 3\n" TOPICS GATEWAY, 3, 85, 128, false, "buffer_bytes = 128MiB " },
	{ 512, 0, "[broker]\nworkers = 32\n" TOPICS, 32, 32, 128, true, "" },
	{ 8192, 1, TOPICS GATEWAY, 1, 256, 256, false, "" },
	{ 128, 0, "[broker]\nmax_frame_bytes = 64MiB\n" TOPICS, 1, 256, 64, true, "" },
	{ 128, 0, "[broker]\nbuffer_bytes = 1GiB\n" TOPICS, 1, 1024, 64, true, "; broker.ini:2\n" },
	{ 128, 0, TOPICS GATEWAY "buffer_bytes = 256MiB\n", 1, 64, 256, true, "" },
};

START_TEST(defaults_follow_the_limits)
{
	char warnings[1024] = "", printed[8192] = "";
	struct settings settings;
	FILE *to;

	set_limits(hosts[_i].memory_mib, hosts[_i].processors);
	write_file("broker.ini", hosts[_i].config);
	ck_assert_int_eq(settings_read("broker.ini", &settings, stderr), 0);
	ck_assert_int_eq(settings.workers, hosts[_i].workers);
	ck_assert_int_eq(settings.buffer_bytes, hosts[_i].buffer_mib * MIB);
	ck_assert_int_eq(settings.gateway_buffer_bytes, hosts[_i].gateway_mib * MIB);
	to = fmemopen(warnings, sizeof(warnings), "w");
	settings_warn(&settings, "broker.ini", to);
	fclose(to);
	ck_assert_int_eq(strstr(warnings, "the memory limit is") != NULL, hosts[_i].warns);
	settings_free(&settings);
	to = fmemopen(printed, sizeof(printed), "w");
	ck_assert_int_eq(settings_print("broker.ini", to, stderr), 0);
	fclose(to);
	ck_assert_msg(strstr(printed, hosts[_i].printed) != NULL, "%s", printed);
	write_file("printed.ini", printed);
	ck_assert_int_eq(settings_read("printed.ini", &settings, stderr), 0);
	ck_assert_int_eq(settings.buffer_bytes, hosts[_i].buffer_mib * MIB);
	settings_free(&settings);
}
END_TEST

static const struct {
	int machine_mib, processors, cgroup_mib;
	const char *config;
	int workers, buffer_mib, gateway_mib, limit_mib;
	const char *printed;
} machines[] = {
	{ 65536, 64, 0, TOPICS, 8, 256, 256, 0, "8 started: auto starts no more\n" },
	{ 65536, 8, 0, TOPICS, 8, 256, 256, 0, "8 started: one for each processor\n" },
	{ 65536, 64, 0, TOPICS "[topic t]\ngroup = 40\n", 41, 256, 256, 0, "41 started: a group needs them\n" },
	{ 65536, 1, 0, TOPICS "[topic t]\ngroup = 1\n", 2, 256, 256, 0, "2 started: a group needs them\n" },
	{ 65536, 64, 0, "[broker]\nworkers = 64\n" TOPICS, 64, 256, 256, 0, "64 started\n" },
	{ 65536, 64, 0, "[topics]\nt = 5000\n", 15, 256, 256, 0, "15 started: the descriptor limit needs them\n" },
	{ 378, 2, 0, TOPICS GATEWAY, 2, 94, 94, 378, "; default, for a machine of 378MiB\n" },
	{ 378, 4, 0, TOPICS, 3, 63, 94, 378, "3 started: the machine's memory allows no more\n" },
	{ 378, 2, 1024, TOPICS, 2, 94, 94, 378, "for a machine of 378MiB\n" },
	{ 378, 2, 128, TOPICS, 1, 64, 64, 128, "for a memory limit of 128MiB\n" },
	{ 4096, 2, 8192, TOPICS, 2, 256, 256, 8192, "for a memory limit of 8192MiB\n" },
	{ 378, 1, 0, "[broker]\nbuffer_bytes = 5GiB\n" TOPICS, 1, 5120, 94, 378,
	    "the machine's memory is 378MiB, but buffers can take 5120MiB, "
	    "so the kernel may kill a process under load (add memory, " },
};

START_TEST(defaults_follow_the_machine)
{
	char printed[8192] = "";
	struct settings settings;
	FILE *to = fmemopen(printed, sizeof(printed), "w");

	cgroup_faked_machine_bytes = machines[_i].machine_mib * MIB;
	machine_processors = machines[_i].processors;
	set_limits(machines[_i].cgroup_mib, 0);
	write_file("broker.ini", machines[_i].config);
	ck_assert_int_eq(settings_read("broker.ini", &settings, stderr), 0);
	ck_assert_int_eq(settings.workers, machines[_i].workers);
	ck_assert_int_eq(settings.buffer_bytes, machines[_i].buffer_mib * MIB);
	ck_assert_int_eq(settings.gateway_buffer_bytes, machines[_i].gateway_mib * MIB);
	ck_assert_int_eq(settings.memory_limit, machines[_i].limit_mib * MIB);
	settings_warn(&settings, "broker.ini", to);
	ck_assert_int_eq(settings_print("broker.ini", to, stderr), 0);
	fclose(to);
	ck_assert_msg(strstr(printed, machines[_i].printed) != NULL, "%s", printed);
	settings_free(&settings);
}
END_TEST

/* Replaces the C library's function, because a process cannot raise its hard limit again. */
__attribute__((no_sanitize("address", "undefined"))) int
getrlimit(__rlimit_resource_t resource, struct rlimit *limit)
{
	limit->rlim_cur = limit->rlim_max = resource == RLIMIT_NOFILE ? descriptor_limit : process_limit;
	return resource == RLIMIT_NOFILE || resource == RLIMIT_NPROC ? 0 : prlimit(0, resource, NULL, limit);
}

#define FOUR_TOPICS "[topics]\nclicks = 32\nclicks-dlq = 1\norders = 16\norders-dlq = 1\n"
#define WRITTEN "[log]\nvisibility = written\n"
#define FOUR_LARGE(prefix) prefix "a = 64\n" prefix "b = 64\n" prefix "c = 64\n" prefix "d = 64\n"
#define LARGE_TOPICS "[topics]\n" FOUR_LARGE("a") FOUR_LARGE("b") FOUR_LARGE("c") FOUR_LARGE("d")	/* 1,024 partitions */
#define CONNECTIONS(number) "[broker]\nmax_connections = " #number "\n"

/* `homes` has the worker of each topic, or "-" if it is spread. */
static const struct {
	int processors, descriptors;
	const char *config;
	int workers, allowed;
	const char *homes, *printed;
} placements[] = {
	{ 8, 65536, "[topics]\nt = 64\n", 1, 8, "0",
	    "1 started: each topic lives in one worker; 8 allowed: one for each processor\n" },
	{ 8, 65536, "[topics]\nt = 1\n", 1, 1, "0", "1 started: there are no more partitions\n" },
	{ 8, 65536, "[broker]\nworkers = 8\n[topics]\nt = 64\n", 8, 8, "-", "t = 64 ; broker.ini:4\n" },
	/* Durable topics share a worker until it has 1,024 partitions. */
	{ 2, 65536, FOUR_TOPICS, 1, 2, "0000", "" },
	{ 8, 65536, FOUR_TOPICS, 1, 8, "0000", "1 started: each topic lives in one worker; 8 allowed" },
	{ 8, 65536, LARGE_TOPICS, 1, 8, "0000000000000000", "" },
	{ 8, 65536, LARGE_TOPICS "e = 1\nf = 1\n", 2, 8, "000000000000000011", "" },
	{ 3, 65536, "[topics]\na = 1\nb = 1\nt = 1023\n", 2, 3, "010", "" },
	{ 3, 65536, "[topics]\na = 1\nb = 1\nt = 1025\n", 3, 3, "00-", "" },
	/* They do not join a written topic, whether that is placed before or after them. */
	{ 8, 65536, FOUR_TOPICS "[topic clicks]\nvisibility = written\n", 2, 8, "0111", "" },
	{ 8, 65536, FOUR_TOPICS "[topic orders]\nvisibility = written\n", 2, 8, "0010", "" },
	/* In one worker, these would leave too few descriptors for connections. */
	{ 8, 4096, "[topics]\na = 20\nb = 20\n", 2, 8, "01", "2 started: each topic lives in one worker; 8 allowed" },
	/* Written topics share few flushes, so they use all workers. */
	{ 8, 65536, FOUR_TOPICS WRITTEN, 4, 8, "0213", "orders = 16 ; broker.ini:4, in worker 1\n" },
	{ 2, 65536, FOUR_TOPICS WRITTEN, 2, 2, "0111", "2 started: one for each processor\n" },
	{ 2, 65536, "[topics]\na = 8\nb = 1\nc = 8\nd = 1\n" WRITTEN, 2, 2, "0011", "" },
	/* Whole topics get different workers, however the spread one is divided. */
	{ 3, 65536, "[topics]\na = 1\nb = 1\nc = 1\nt = 65\n" WRITTEN, 3, 3, "012-", "t = 65 ; broker.ini:5, spread\n" },
	/* A group keeps its worker to itself while there are others. */
	{ 2, 65536, FOUR_TOPICS "[topic orders-dlq]\ngroup = 0\n", 2, 2, "1110", "" },
	{ 8, 65536, "[topics]\na = 8\nb = 1\n[topic b]\ngroup = 5\n", 6, 8, "05", "" },
	{ 2, 65536, FOUR_TOPICS "[topic clicks]\ngroup = 0\n[topic clicks-dlq]\ngroup = 1\n", 2, 2, "0111", "" },
	/* One worker would have no descriptors left for connections, or a quarter fewer. */
	{ 2, 170, "[topics]\nt = 64\n", 2, 2, "-", "2 started: one for each processor; the descriptor limit spreads the topics\n" },
	{ 8, 4096, "[topics]\nt = 64\n", 8, 8, "-", "t = 64 ; broker.ini:2, spread\n" },
	{ 8, 4096, "[topics]\na = 64\nb = 1\n[topic b]\ngroup = 3\n", 8, 8, "-3", "" },
	/* With 8 partitions, one worker allows 1,958 connections, and eight allow 2,011. */
	{ 8, 4096, "[topics]\nt = 8\n", 1, 8, "0", "" },
	{ 8, 4096, CONNECTIONS(1958) "[topics]\nt = 8\n", 1, 8, "0", "" },
	{ 8, 4096, CONNECTIONS(1959) "[topics]\nt = 8\n", 8, 8, "-", "" },
	{ 8, 4096, CONNECTIONS(2011) "[topics]\nt = 8\n", 8, 8, "-", "" },
	{ 8, 4096, CONNECTIONS(2012) "[topics]\nt = 8\n", 1, 8, "0", "" },
	{ 8, 4096, CONNECTIONS(1000) "[topics]\nt = 64\n", 1, 8, "0", "" },
	/* 27 partitions lower it from 1,984 to 1,787, which is just below a tenth. 28 leave 1,778. */
	{ 8, 4096, "[topics]\nt = 27\n", 1, 8, "0", "" },
	{ 8, 4096, "[topics]\nt = 28\n", 8, 8, "-", "" },
};

START_TEST(auto_keeps_a_topic_in_one_worker_if_it_can)
{
	char homes[32] = "", printed[8192] = "";
	struct settings settings;
	struct topics topics;
	FILE *to = fmemopen(printed, sizeof(printed), "w");

	machine_processors = placements[_i].processors;
	descriptor_limit = (rlim_t)placements[_i].descriptors;
	write_file("broker.ini", placements[_i].config);
	ck_assert(settings_read("broker.ini", &settings, stderr) == 0 && placement_build(&settings, &topics) == 0);
	for (int32_t i = 0; i < topics.count; i++)
		homes[i] = (char)(topics.list[i].spread ? '-' : '0' + topics.list[i].first_group);
	ck_assert_str_eq(homes, placements[_i].homes);
	ck_assert_int_eq(topics.group_count, placements[_i].workers);
	ck_assert_int_eq(settings.workers_allowed, placements[_i].allowed);
	ck_assert_int_eq(settings_print("broker.ini", to, stderr), 0);
	fclose(to);
	ck_assert_msg(strstr(printed, placements[_i].printed) != NULL, "%s", printed);
	topics_free(&topics);
	settings_free(&settings);
}
END_TEST

static const struct {
	const char *before, *after, *report;
} reloads[] = {
	{ "", "[broker]\nworkers = auto\n", "nothing has changed\n" },
	{ "", "[broker]\nworkers = 2\n", "workers: auto -> 2 (needs a restart of the service)\n" },
	{ "[broker]\nworkers = 2\n", "", "workers: 2 -> auto (needs a restart of the service)\n" },
	{ "", "[topic t]\ngroup = 1\n", "[topic t] group: none -> 1 (needs a restart of the service)\n" },
	{ "", CONNECTIONS(1980), "a restart of the service would spread the topics over 2 workers, to allow more connections\n" },
	{ CONNECTIONS(1980), CONNECTIONS(1980), "nothing has changed\n" },
	{ "u = 1\n" WRITTEN, "u = 1\n", "[log] visibility: written -> durable (applied by restarting the workers)\n"
	    "all topics stay in their workers; a restart of the service would place them anew, and move 'u'\n" },
};

START_TEST(a_reload_reports_what_would_move_a_topic)
{
	char text[256], report[1024] = "";
	struct settings settings;
	struct topics topics;
	struct reload_changes changes;
	int64_t generation = 0;
	const struct reload reload = { "broker.ini", false, 1958, &settings, &topics, &generation, NULL, NULL };
	FILE *to = fmemopen(report, sizeof(report), "w");

	descriptor_limit = 4096;
	snprintf(text, sizeof(text), "[topics]\nt = 8\n%s", reloads[_i].before);
	write_file("broker.ini", text);
	ck_assert(settings_read("broker.ini", &settings, stderr) == 0 && placement_build(&settings, &topics) == 0);
	settings.max_connections = reload.connections_allowed;
	snprintf(text, sizeof(text), "[topics]\nt = 8\n%s", reloads[_i].after);
	write_file("broker.ini", text);
	ck_assert_int_eq(reload_apply(&reload, to, &changes), 0);
	fclose(to);
	ck_assert_msg(strstr(report, reloads[_i].report) == report, "%s", report);
	topics_free(&topics);
	settings_free(&settings);
}
END_TEST

static const struct {
	int workers, memory_mib;
	const char *pids_max;
	rlim_t nproc;
	uint32_t threads;
} threads[] = {
	{ 1, 0, "max\n", RLIM_INFINITY, 128 },
	{ 8, 0, "4915\n", 4096, 16 },
	{ 1, 0, "32\n", RLIM_INFINITY, 16 },
	{ 2, 0, "64\n", 32, 8 },
	{ 1, 128, "max\n", RLIM_INFINITY, 10 },
};

START_TEST(the_workers_share_the_threads_that_the_limits_allow)
{
	struct settings settings;
	char text[128];

	set_limits(threads[_i].memory_mib, 0);
	write_file("v2/pids.max", threads[_i].pids_max);
	process_limit = threads[_i].nproc;
	snprintf(text, sizeof(text), "[broker]\nworkers = %d\n" TOPICS, threads[_i].workers);
	write_file("broker.ini", text);
	ck_assert_int_eq(settings_read("broker.ini", &settings, stderr), 0);
	ck_assert_uint_eq(settings_count_threads(&settings), threads[_i].threads);
	settings_free(&settings);
}
END_TEST

START_TEST(the_memory_of_this_machine_is_read)
{
	struct sysinfo info;

	cgroup_faked_machine_bytes = 0;
	ck_assert_int_eq(sysinfo(&info), 0);
	ck_assert_int_eq(cgroup_read_limits().machine_bytes / MIB, (int64_t)info.totalram * info.mem_unit / MIB);
}
END_TEST

START_TEST(advice_to_raise_a_buffer_names_the_memory_limit)
{
	char errors[1024] = "";
	struct settings settings;
	FILE *to = fmemopen(errors, sizeof(errors), "w");

	ck_assert_ptr_nonnull(strstr(cgroup_advise_memory(), "memory to spare"));
	cgroup_faked_machine_bytes = 378 * MIB;
	ck_assert_ptr_nonnull(strstr(cgroup_advise_memory(), "machine, which has 378MiB"));
	set_limits(128, 0);
	ck_assert_ptr_nonnull(strstr(cgroup_advise_memory(), "memory limit, which is 128MiB"));
	write_file("broker.ini", "[broker]\nbuffer_bytes = 1MiB\n" TOPICS);
	ck_assert_int_eq(settings_read("broker.ini", &settings, to), -1);
	fclose(to);
	ck_assert_ptr_nonnull(strstr(errors, "at least 32MiB; the memory limit is 128MiB)"));
}
END_TEST

START_TEST(a_reload_shares_the_new_limit_among_the_running_workers)
{
	struct settings settings;
	struct topics topics;
	struct reload_changes changes;
	int64_t generation = 0;
	const struct reload reload = { "broker.ini", false, INT64_MAX, &settings, &topics, &generation, NULL, NULL };

	set_limits(1024, 0);
	write_file("broker.ini", "[broker]\nworkers = 4\n" TOPICS);
	ck_assert(settings_read("broker.ini", &settings, stderr) == 0 && placement_build(&settings, &topics) == 0);
	ck_assert_int_eq(reload_apply(&reload, stdout, &changes), 0);
	ck_assert_int_eq(generation, 0);
	set_limits(512, 0);
	write_file("broker.ini", "[broker]\nworkers = 1\n" TOPICS);
	ck_assert_int_eq(reload_apply(&reload, stdout, &changes), 0);
	ck_assert_int_eq(settings.memory_limit, 512 * MIB);
	ck_assert_int_eq(settings.buffer_bytes, 64 * MIB);
	ck_assert_int_eq(settings.gateway_buffer_bytes, 128 * MIB);
	topics_free(&topics);
	settings_free(&settings);
}
END_TEST

static const struct { const char *groups, *service; } services[] = {
	{ "0::/system.slice/logbroker.service\n", "logbroker.service" },
	{ "3:cpu:/\n1:name=systemd:/system.slice/system-logbroker.slice/logbroker@b.service\n", "logbroker@b.service" },
	{ "0::/user.slice/user-1000.slice/user@1000.service/app.slice/broker.service\n", NULL },
	{ "0::/system.slice/docker-1.scope\n", NULL },
	{ "0::/\n", NULL },
};

START_TEST(only_a_system_service_is_named)
{
	ck_assert_ptr_null(cgroup_name_service());
	write_file("cgroup", services[_i].groups);
	ck_assert_pstr_eq(cgroup_name_service(), services[_i].service);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("cgroup");
	TCase *tcase = unit_add_case(suite, "cgroup", UNIT_TIMEOUT_S);
	char command[64];
	int status;

	if (mkdtemp(directory) == NULL)
		return EXIT_FAILURE;
	tcase_add_checked_fixture(tcase, enter_directory, NULL);
	tcase_add_loop_test(tcase, limits_are_read_from_the_tree, 0, sizeof(trees) / sizeof(trees[0]));
	tcase_add_loop_test(tcase, defaults_follow_the_limits, 0, sizeof(hosts) / sizeof(hosts[0]));
	tcase_add_loop_test(tcase, defaults_follow_the_machine, 0, sizeof(machines) / sizeof(machines[0]));
	tcase_add_loop_test(tcase, auto_keeps_a_topic_in_one_worker_if_it_can, 0, sizeof(placements) / sizeof(placements[0]));
	tcase_add_loop_test(tcase, a_reload_reports_what_would_move_a_topic, 0, sizeof(reloads) / sizeof(reloads[0]));
	tcase_add_loop_test(tcase, the_workers_share_the_threads_that_the_limits_allow, 0, sizeof(threads) / sizeof(threads[0]));
	tcase_add_test(tcase, the_memory_of_this_machine_is_read);
	tcase_add_test(tcase, advice_to_raise_a_buffer_names_the_memory_limit);
	tcase_add_test(tcase, a_reload_shares_the_new_limit_among_the_running_workers);
	tcase_add_loop_test(tcase, only_a_system_service_is_named, 0, sizeof(services) / sizeof(services[0]));
	status = unit_run(suite);
	snprintf(command, sizeof(command), "rm -rf %s", directory);
	return system(command) == 0 ? status : EXIT_FAILURE;
}
