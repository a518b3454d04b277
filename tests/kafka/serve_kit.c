#include "tests/kafka/serve_kit.h"

#include <fcntl.h>
#include <libgen.h>
#include <limits.h>
#include <signal.h>
#include <spawn.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>

enum { MAX_CLIENTS = 1000 };

rd_kafka_mock_cluster_t *cluster;
pid_t serve_pid;
static rd_kafka_t *host;
static int clients[MAX_CLIENTS], client_count;
static char directory[PATH_MAX];

static void
replace_file(const char *path, const char *head, const char *tail)
{
	FILE *file = fopen("new", "w");

	ck_assert_ptr_nonnull(file);
	fprintf(file, "%s%s\n", head, tail);
	ck_assert(fclose(file) == 0 && rename("new", path) == 0);
}

void
serve_configure(const char *kafka, const char *ini)
{
	replace_file("t", "", kafka);
	replace_file("broker.ini", "[topics]\nt = 4\n[broker]\nlisten = unix:/proc/self/cwd/socket\n", ini);
}

void
serve_rewind_ends(bool rewound)
{
	if (rewound)
		replace_file("rewind", "", "");
	else
		unlink("rewind");
}

static void
start_cluster(void)
{
	rd_kafka_conf_t *conf = rd_kafka_conf_new();

	snprintf(directory, sizeof(directory), "%s/serve.XXXXXX", getenv("TMPDIR") != NULL ? getenv("TMPDIR") : "/tmp");
	ck_assert(mkdtemp(directory) != NULL && chdir(directory) == 0);
	setenv("MOCK_TOPICS", ".", 1);
	setenv("MOCK_REWIND", "rewind", 1);
	rd_kafka_conf_set_log_cb(conf, NULL);
	rd_kafka_conf_set(conf, "test.mock.num.brokers", "2", NULL, 0);
	/* Only a flush ends a batch. */
	rd_kafka_conf_set(conf, "linger.ms", "200000", NULL, 0);
	rd_kafka_conf_set(conf, "batch.num.messages", "1000000", NULL, 0);
	host = rd_kafka_new(RD_KAFKA_PRODUCER, conf, NULL, 0);
	cluster = rd_kafka_handle_mock_cluster(host);
	/* Later versions of these answers name the leader, and the mock of librdkafka 2.8 crashes if there is none. */
	rd_kafka_mock_set_apiversion(cluster, KAFKA_PRODUCE, 0, 7);
	rd_kafka_mock_set_apiversion(cluster, KAFKA_FETCH, 0, 11);
	rd_kafka_mock_topic_create(cluster, "t", PARTITIONS, 2);
	for (int partition = 0; partition < PARTITIONS; partition++)
		rd_kafka_mock_partition_set_leader(cluster, "t", partition, 1);
	replace_file("kafka.conf", "fetch.wait.max.ms=10\nretry.backoff.ms=10\nreconnect.backoff.max.ms=100\nbootstrap.servers=",
	    rd_kafka_mock_cluster_bootstraps(cluster));
	serve_configure("", "");
}

static void
stop_cluster(void)
{
	static const char *const files[] = { "t", "broker.ini", "kafka.conf", "log" };
	int status;

	while (client_count > 0)
		close(clients[--client_count]);
	kill(serve_pid, SIGTERM);
	ck_assert_int_eq(waitpid(serve_pid, &status, 0), serve_pid);
	ck_assert_msg(status == 0 && !serve_has_logged("Sanitizer"), "serve has failed; see %s/log", directory);
	rd_kafka_destroy(host);
	for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++)
		unlink(files[i]);
	rmdir(directory);
}

TCase *
serve_add_case(Suite *suite, const char *name)
{
	TCase *tests = unit_add_case(suite, name, 2 * UNIT_TIMEOUT_S);

	tcase_add_checked_fixture(tests, start_cluster, stop_cluster);
	return tests;
}

int
serve_count_logged(const char *text)
{
	static char log[1 << 20];
	int fd = open("log", O_RDONLY), count = 0;
	ssize_t bytes = read(fd, log, sizeof(log) - 1);

	close(fd);
	log[bytes > 0 ? bytes : 0] = '\0';
	for (const char *at = log; (at = strstr(at, text)) != NULL; at++)
		count++;
	return count;
}

bool
serve_has_logged(const char *text)
{
	return serve_count_logged(text) > 0;
}

int
serve_connect(void)
{
	ck_assert_int_lt(client_count, MAX_CLIENTS);
	clients[client_count] = wire_connect_unix("socket");
	ck_assert_int_ge(clients[client_count], 0);
	return clients[client_count++];
}

int
serve_start(const char *option)
{
	return serve_start_with(option, NULL);
}

int
serve_start_with(const char *option, const char *second)
{
	char self[PATH_MAX], program[PATH_MAX];
	const char *arguments[] = { program, "serve", "-F", "kafka.conf", "-f", "broker.ini", "--no-old-data",
		option, second, NULL };
	posix_spawn_file_actions_t actions;

	ck_assert_ptr_nonnull(realpath("/proc/self/exe", self));
	snprintf(program, sizeof(program), "%s/logbroker-kafka", dirname(self));
	posix_spawn_file_actions_init(&actions);
	posix_spawn_file_actions_addopen(&actions, STDERR_FILENO, "log", O_WRONLY | O_CREAT, 0600);
	for (int fd = 3; fd < 100; fd++)
		posix_spawn_file_actions_addclose(&actions, fd);	/* the cluster's sockets */
	ck_assert_int_eq(posix_spawn(&serve_pid, program, &actions, NULL, (char **)arguments, environ), 0);
	posix_spawn_file_actions_destroy(&actions);
	AWAIT(serve_has_logged("ready: ") || waitpid(serve_pid, NULL, WNOHANG) != 0);
	ck_assert_msg(serve_has_logged("ready: "), "serve did not start; see %s/log", directory);
	return serve_connect();
}

void
serve_write_batch(const char *value, int64_t time_ms, int copies)
{
	rd_kafka_topic_t *topic = rd_kafka_topic_new(host, "t", NULL);
	const struct rd_kafka_metadata *metadata;
	size_t bytes = value != NULL ? strlen(value) : 0;

	ck_assert_int_eq(rd_kafka_metadata(host, 0, topic, &metadata, WIRE_DEADLINE_MS), 0);
	rd_kafka_metadata_destroy(metadata);
	for (int i = 0; i < copies; i++)
		if (rd_kafka_producev(host, RD_KAFKA_V_RKT(topic), RD_KAFKA_V_PARTITION(0), RD_KAFKA_V_TIMESTAMP(time_ms),
		    RD_KAFKA_V_VALUE((void *)value, bytes), RD_KAFKA_V_END) != 0)
			ck_abort_msg("librdkafka refused record %d", i);
	ck_assert_int_eq(rd_kafka_flush(host, WIRE_DEADLINE_MS), 0);
	rd_kafka_topic_destroy(topic);
}

void
serve_write_dated(const char *value, int64_t time_ms)
{
	serve_write_batch(value, time_ms, 1);
}

void
serve_write_foreign(const char *value)
{
	serve_write_dated(value, 0);
}

void
serve_expect_stored(int fd, const char *value, int64_t offset)
{
	int64_t base;

	ck_assert_int_eq(wire_produce_one(fd, "t", 0, WIRE_WRITTEN, value, strlen(value), &base), WIRE_OK);
	ck_assert_int_eq(base, offset);
}

void
serve_send_fetch(int fd, int64_t offset)
{
	struct wire_bytes request = { 0 };

	wire_put_fetch(&request, 1, "t", 0, offset, WIRE_PAYLOAD_MAX, 2 * WIRE_DEADLINE_MS, 1);
	session_send(fd, &request);
}

void
serve_expect_fetched(int fd, int error, const char *payloads)
{
	struct wire_answer answer;
	struct wire_fetched fetched = { 0 };
	struct wire_bytes joined = { 0 };
	struct wire_record record;

	ck_assert_int_eq(wire_read_answer(fd, &answer, WIRE_DEADLINE_MS), 0);
	ck_assert_int_eq(answer.error, error);
	ck_assert(error != WIRE_OK || wire_parse_fetched(&answer, &fetched) == 0);
	for (size_t position = 0; wire_next_record(fetched.payload, fetched.length, &position, true, &record, NULL);)
		wire_put(&joined, record.payload, record.length);
	wire_put_zeros(&joined, 1);
	ck_assert_str_eq((char *)joined.data, payloads);
	wire_bytes_free(&joined);
	wire_fetched_free(&fetched);
	wire_answer_free(&answer);
}
