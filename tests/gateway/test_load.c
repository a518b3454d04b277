/*
 * Writers and followers use the gateway while processes are replaced or killed. Afterwards the log must agree with each answer,
 * and each follower must have received exactly the log.
 */
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/web.h"
#include "tests/kit/writers.h"

enum { PARTITIONS = 2, WRITERS = 6, FOLLOWERS = 3 * PARTITIONS, RECORDS = 3, ROUNDS = 2, PAUSE_US = 3000 };
enum trouble { REPLACE_WORKER, KILL_WORKER, RESTART_BROKER, KILL_GATEWAY, TROUBLE_COUNT };
enum reading { BY_EVENTS, BY_LONG_POLL, BY_SLOW_EVENTS };

/* The answer to one request, and how many of its records are in the log. */
struct outcome {
	int status;
	int64_t first_offset;
	int found;
};

static struct writer {
	pthread_t thread;
	struct wire_bytes outcomes;	/* struct outcome, by sequence number */
	atomic_long acknowledged;
} writers[WRITERS];

static struct follower {
	pthread_t thread;
	struct wire_bytes lines;
	atomic_long offset;
	int broken, wrong;
} followers[FOLLOWERS];

/* A Unix socket keeps its address across restarts, and no other program can take it meanwhile. */
static char address[2 * BROKER_PATH_BYTES];
static atomic_bool writing, following;

static void
connect_again(struct web *web)
{
	web_close(web);
	web->fd = wire_connect_unix(address);
	if (web->fd < 0)
		usleep(10 * PAUSE_US);
}

static void *
write_records(void *context)
{
	struct writer *writer = context;
	int number = (int)(writer - writers);
	char line[WEB_TEXT_BYTES], body[WEB_TEXT_BYTES];
	struct web web = { .fd = -1 };

	snprintf(line, sizeof(line), "POST /topics/t/%d?ack=%s", number % PARTITIONS, number < PARTITIONS ? "forced" : "written");
	while (writing) {
		size_t sequence = writer->outcomes.length / sizeof(struct outcome);
		struct outcome outcome = { 0 };

		if (web.fd < 0 || web.status < 0 || strstr(web.head, "Connection: close") != NULL) {
			connect_again(&web);
			continue;
		}
		for (int i = 0, at = 0; i < RECORDS; i++)
			at += snprintf(body + at, sizeof(body) - (size_t)at, "%d %zu %d\n", number, sequence, i);
		outcome.status = web_ask(&web, line, NULL, body);
		outcome.first_offset = web_number(&web, "Logbroker-First-Offset");
		wire_put(&writer->outcomes, &outcome, sizeof(outcome));
		writer->acknowledged += outcome.status == 204;
		usleep((useconds_t)(PAUSE_US / broker_scale() / broker_scale()));
	}
	web_close(&web);
	return NULL;
}

/* Resumes as EventSource does, which gives up after any status but 200. */
static void
read_events(struct follower *follower, struct web *web, int partition, bool slow)
{
	char line[WEB_TEXT_BYTES], last_id[WEB_TEXT_BYTES];
	struct web_event event = { 0 };
	int result = 1;

	snprintf(line, sizeof(line), "GET /topics/t/%d?offset=-1&live=sse", partition);
	snprintf(last_id, sizeof(last_id), "Last-Event-ID: %ld\r\n", follower->offset);
	if (web_ask(web, line, last_id, NULL) != 200)
		result = web->status;
	while (web->status == 200 && following && (result = web_next_any_event(web, &event)) == 1) {
		if (strcmp(event.name, "data") == 0)
			wire_put(&follower->lines, event.data.data, event.data.length);
		if (event.id >= 0)
			follower->offset = event.id;
		if (slow && writing)
			usleep(PAUSE_US);
	}
	follower->wrong += result != 1 && result != 0 && result != WIRE_LOST;
	wire_bytes_free(&event.data);
}

static void
read_long_polls(struct follower *follower, struct web *web, int partition)
{
	char line[WEB_TEXT_BYTES];

	while (following) {
		snprintf(line, sizeof(line), "GET /topics/t/%d?offset=%ld&live=long-poll", partition, follower->offset);
		if (web_ask(web, line, NULL, NULL) != 200 && web->status != 204) {
			follower->wrong += web->status != 503 && web->status != WIRE_LOST;
			return;
		}
		wire_put(&follower->lines, web->body.data, web->body.length);
		follower->offset = web_number(web, "Stream-Next-Offset");
	}
}

static void *
follow_records(void *context)
{
	struct follower *follower = context;
	int partition = (int)(follower - followers) % PARTITIONS, reading = (int)(follower - followers) / PARTITIONS;
	struct web web = { .fd = -1 };

	while (following) {
		connect_again(&web);
		if (web.fd >= 0 && reading == BY_LONG_POLL)
			read_long_polls(follower, &web, partition);
		else if (web.fd >= 0)
			read_events(follower, &web, partition, reading == BY_SLOW_EVENTS);
		follower->broken += following;
	}
	web_close(&web);
	return NULL;
}

static long
count_acks(int writer)
{
	return writers[writer].acknowledged;
}

static void
wait_progress(void)
{
	writers_wait_progress(WRITERS, count_acks, 5L * broker_scale(), WIRE_DEADLINE_MS);
}

static void
kill_process(pid_t pid)
{
	ck_assert_int_gt(pid, 0);
	ck_assert_int_eq(kill(pid, SIGKILL), 0);
	ck_assert(broker_wait_gone(pid, WIRE_DEADLINE_MS));
}

/* Each fourth kill restarts the broker instead, because the supervisor's delay doubles with each. */
static void
cause_trouble(enum trouble trouble, int round)
{
	if (trouble == REPLACE_WORKER)
		admin_run(&broker, round % 2 == 0 ? "logbroker restart-worker 0 >/dev/null" :
		    "logbroker restart-worker 1 >/dev/null");
	else if (trouble == RESTART_BROKER || round % 4 == 3)
		session_restart();
	else
		kill_process(trouble == KILL_GATEWAY ? broker_gateway(&broker) :
		    broker_worker_of(&broker, "t", round % PARTITIONS));
	broker.workers_may_die = true;
}

static void
note_record(const char *text, int64_t offset)
{
	char *next;
	size_t number = strtoul(text, &next, 10), sequence = strtoul(next, &next, 10);
	long index = strtol(next, NULL, 10);
	struct outcome *outcome = (struct outcome *)writers[number].outcomes.data + sequence;

	if (index != outcome->found++ || (outcome->status == 204 && offset != outcome->first_offset + index))
		ck_abort_msg("record %zu %zu %ld is doubled or misplaced at offset %lld", number, sequence,
		    index, (long long)offset);
}

static bool
has_caught_up(void *ends)
{
	for (int i = 0; i < FOLLOWERS; i++)
		if (followers[i].offset < ((int64_t *)ends)[i % PARTITIONS])
			return false;
	return true;
}

static struct wire_bytes
read_lines(int fd, int partition, int64_t end)
{
	struct wire_bytes log = { 0 }, lines = { 0 };
	struct wire_record record;
	size_t position = 0;

	ck_assert_int_eq(wire_read_log(fd, "t", partition, 0, end, 1 << 20, true, &log), end);
	for (int64_t offset = 0; wire_next_record(log.data, log.length, &position, true, &record, NULL); offset++) {
		wire_put(&lines, record.payload, record.length);
		wire_put_i8(&lines, '\n');
		note_record((char *)lines.data + lines.length - record.length - 1, offset);
	}
	wire_bytes_free(&log);
	return lines;
}

static void
check_outcomes(enum trouble trouble, int rounds)
{
	long stored = 0, refused = 0, unknown = 0, lost = 0;

	for (struct writer *writer = writers; writer < writers + WRITERS; writer++) {
		for (size_t i = 0; i < writer->outcomes.length / sizeof(struct outcome); i++) {
			const struct outcome *outcome = (struct outcome *)writer->outcomes.data + i;
			int status = outcome->status;

			if (status == 204 ? outcome->found != RECORDS :
			    status == 503 ? outcome->found != 0 : status != 502 && status != WIRE_LOST)
				ck_abort_msg("a request got %d, and the log has %d of its records", status, outcome->found);
			++*(status == 204 ? &stored : status == 503 ? &refused : status == 502 ? &unknown : &lost);
		}
		wire_bytes_free(&writer->outcomes);
	}
	printf("trouble %d, %d times: %ld got 204, %ld 503, %ld 502, %ld no answer\n", trouble, rounds, stored,
	    refused, unknown, lost);
	ck_assert(trouble != REPLACE_WORKER || refused + unknown + lost == 0);
	ck_assert(trouble == KILL_WORKER || unknown == 0);
}

static void
check_followers(enum trouble trouble, struct wire_bytes *logs)
{
	for (struct follower *follower = followers; follower < followers + FOLLOWERS; follower++) {
		const struct wire_bytes *log = &logs[(follower - followers) % PARTITIONS];

		pthread_join(follower->thread, NULL);
		ck_assert_uint_eq(follower->lines.length, log->length);
		ck_assert_int_eq(memcmp(follower->lines.data, log->data, log->length), 0);
		ck_assert_int_eq(follower->wrong, 0);
		ck_assert(trouble != REPLACE_WORKER || follower->broken == 0);
		wire_bytes_free(&follower->lines);
	}
	for (int i = 0; i < PARTITIONS; i++)
		wire_bytes_free(&logs[i]);
}

static void
start_crowd(void)
{
	static char listen[3 * BROKER_PATH_BYTES];
	const struct broker_config config = { .gateway = listen, .topics = "t = 2\n", .workers = 2, .in_memory = true };

	broker_prepare(&broker, &config);
	snprintf(address, sizeof(address), "%s/web", broker.directory);
	snprintf(listen, sizeof(listen), "listen = unix:%s\n", address);
	broker_restart(&broker, &config);
	writing = following = true;
	for (int i = 0; i < WRITERS; i++)
		ck_assert_int_eq(pthread_create(&writers[i].thread, NULL, write_records, &writers[i]), 0);
	for (int i = 0; i < FOLLOWERS; i++)
		ck_assert_int_eq(pthread_create(&followers[i].thread, NULL, follow_records, &followers[i]), 0);
}

START_TEST(answers_agree_with_the_log_and_followers_have_no_gap)
{
	int rounds = ROUNDS * broker_scale(), fd;
	struct wire_bytes logs[PARTITIONS];
	int64_t ends[PARTITIONS];

	start_crowd();
	wait_progress();
	for (int round = 0; round < rounds; round++) {
		cause_trouble(_i, round);
		wait_progress();
	}
	writing = false;
	for (int i = 0; i < WRITERS; i++)
		pthread_join(writers[i].thread, NULL);
	fd = session_connect();
	for (int i = 0; i < PARTITIONS; i++) {
		ends[i] = wire_high_watermark(fd, "t", i);
		logs[i] = read_lines(fd, i, ends[i]);
	}
	ck_assert(broker_wait(has_caught_up, ends, WIRE_DEADLINE_MS));
	following = false;
	session_close(fd);
	check_outcomes(_i, rounds);
	check_followers(_i, logs);
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_load");
	TCase *troubles = unit_add_case(suite, "troubles", 120.0 * broker_scale());

	tcase_add_loop_test(troubles, answers_agree_with_the_log_and_followers_have_no_gap, 0, TROUBLE_COUNT);
	return broker_main(suite);
}
