/*
 * Writers send plain and keyed batches while a seeded random choice of processes is killed, stopped, frozen and reloaded.
 * Afterwards the log has all records of each 204, no record of an answer with "Logbroker-Stored: no", and no record twice.
 */
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "tests/kit/admin.h"
#include "tests/kit/web.h"
#include "tests/kit/writers.h"

#define UNTIL_NOT_BUSY(command) "until " command " >/dev/null; do [ $? = 9 ] || exit; sleep 0.05; done"

enum { PARTITIONS = 200, WRITERS = 6, ROUNDS = 12, PAUSE_US = 3000 };
enum trouble { KILL_WORKER, KILL_GATEWAY, STOP_GATEWAY, RESTART_BROKER, REPLACE_WORKER, FORBID_WRITING,
	FORBID_WHILE_FROZEN, TROUBLE_COUNT };

struct outcome {
	int status, sent, found;
	bool denies;	/* the answer has Logbroker-Stored: no */
};

static struct writer {
	pthread_t thread;
	uint64_t random;
	struct wire_bytes outcomes;	/* a struct outcome for each sequence number */
	atomic_long acknowledged;
} writers[WRITERS];

/* A Unix socket keeps its address across restarts. */
static char address[2 * BROKER_PATH_BYTES];
static atomic_bool writing;

/* Each line is "key:writer sequence". The largest batches have more shares than the gateway sends at once. */
static void
send_request(struct writer *writer, struct web *web, struct outcome *outcome)
{
	static const int sizes[] = { 1, 3, 20, 600 };
	uint64_t choice = wire_random(&writer->random);
	struct wire_bytes body = { 0 };
	char text[WEB_TEXT_BYTES];

	outcome->sent = sizes[choice % 4];
	for (int i = 0; i < outcome->sent; i++)
		wire_put(&body, text, (size_t)snprintf(text, sizeof(text), "%d:%d %zu\n",
		    (int)(wire_random(&writer->random) % 10000), (int)(writer - writers),
		    writer->outcomes.length / sizeof(*outcome)));
	wire_put_i8(&body, 0);
	snprintf(text, sizeof(text), "POST /topics/t?ack=%s%s", choice & 4 ? "forced" : "written",
	    choice & 24 ? "&key_delim=:" : "");
	outcome->status = web_ask(web, text, NULL, (char *)body.data);
	outcome->denies = outcome->status > 0 && strstr(web->head, "Logbroker-Stored: no\r\n") != NULL;
	wire_bytes_free(&body);
}

static void *
write_records(void *context)
{
	struct writer *writer = context;
	struct web web = { .fd = -1 };

	for (; writing; usleep(PAUSE_US)) {
		struct outcome outcome = { 0 };

		if (web.fd < 0 || web.status < 0 || strstr(web.head, "Connection: close") != NULL) {
			web_close(&web);
			web.fd = wire_connect_unix(address);
			continue;
		}
		send_request(writer, &web, &outcome);
		wire_put(&writer->outcomes, &outcome, sizeof(outcome));
		writer->acknowledged += outcome.status == 204;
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
	writers_wait_progress(WRITERS, count_acks, 2, 3 * WIRE_DEADLINE_MS);
}

static void
end_process(pid_t pid, int signal_number)
{
	ck_assert_int_gt(pid, 0);
	ck_assert_int_eq(kill(pid, signal_number), 0);
	ck_assert(broker_wait_gone(pid, WIRE_DEADLINE_MS));
}

static bool
refuses_writes(void *unused)
{
	struct web web = { .fd = wire_connect_unix(address) };
	int status = web_ask(&web, "POST /topics/t?framing=pairs", NULL, "");

	(void)unused;
	web_close(&web);
	return status == 403;
}

/* `frozen` is a worker to freeze until the gateway has the new rule, or 0. */
static void
forbid_writing(pid_t frozen)
{
	admin_run(&broker, "cp broker.ini old.ini && printf '[log]\\nallow_write = none\\n' >>broker.ini");
	if (frozen > 0)
		broker_freeze(frozen);
	kill(broker.pid, SIGHUP);
	ck_assert(broker_wait(refuses_writes, NULL, WIRE_DEADLINE_MS));
	if (frozen > 0)
		kill(frozen, SIGCONT);
	admin_run(&broker, "mv old.ini broker.ini && " UNTIL_NOT_BUSY("logbroker reload"));
}

static void
cause_trouble(enum trouble trouble, int partition)
{
	pid_t worker = broker_wait_worker_of(&broker, "t", partition, 0, WIRE_DEADLINE_MS);

	if (trouble == KILL_WORKER)
		end_process(worker, SIGKILL);
	else if (trouble == KILL_GATEWAY || trouble == STOP_GATEWAY)
		end_process(broker_gateway(&broker), trouble == KILL_GATEWAY ? SIGKILL : SIGTERM);
	else if (trouble == RESTART_BROKER)
		session_restart();
	else if (trouble == REPLACE_WORKER)
		admin_run(&broker, UNTIL_NOT_BUSY("logbroker restart-worker --all"));
	else
		forbid_writing(trouble == FORBID_WHILE_FROZEN ? worker : 0);
	broker.workers_may_die = true;
}

static void
count_record(const char *text)
{
	char *next;
	struct writer *writer = &writers[strtoul(strchr(text, ':') != NULL ? strchr(text, ':') + 1 : text, &next, 10)];

	((struct outcome *)writer->outcomes.data)[strtoul(next, NULL, 10)].found++;
}

static bool
agrees_with_log(const struct outcome *outcome)
{
	if (outcome->status == 204)
		return !outcome->denies && outcome->found == outcome->sent;
	if (outcome->status == 502 || outcome->status == WIRE_LOST)
		return !outcome->denies && outcome->found <= outcome->sent;
	return outcome->denies && outcome->found == 0;
}

static void
check_outcomes(void)
{
	long stored = 0, denied = 0, unknown = 0;

	for (struct writer *writer = writers; writer < writers + WRITERS; writer++) {
		for (size_t i = 0; i < writer->outcomes.length / sizeof(struct outcome); i++) {
			const struct outcome *outcome = (struct outcome *)writer->outcomes.data + i;

			if (!agrees_with_log(outcome))
				ck_abort_msg("a request got %d %s Logbroker-Stored, and the log has %d of its %d records",
				    outcome->status, outcome->denies ? "with" : "without", outcome->found, outcome->sent);
			++*(outcome->status == 204 ? &stored : outcome->denies ? &denied : &unknown);
		}
		wire_bytes_free(&writer->outcomes);
	}
	printf("%ld requests were stored, %ld certainly not, %ld had an unknown outcome\n", stored, denied, unknown);
}

START_TEST(no_answer_that_denies_follows_a_stored_record)
{
	static char listen[3 * BROKER_PATH_BYTES];
	const struct broker_config config = { .gateway = listen, .topics = "t = 200\n", .in_memory = true };
	uint64_t random = broker_seed("no_answer_that_denies_follows_a_stored_record");
	int fd;

	broker_prepare(&broker, &config);
	snprintf(address, sizeof(address), "%s/web", broker.directory);
	snprintf(listen, sizeof(listen), "listen = unix:%s\n", address);
	broker_restart(&broker, &config);
	writing = true;
	for (int i = 0; i < WRITERS; i++) {
		writers[i].random = wire_random(&random);
		ck_assert_int_eq(pthread_create(&writers[i].thread, NULL, write_records, &writers[i]), 0);
	}
	/* The supervisor's delay doubles with each death, so each fourth round restarts the broker. */
	for (int round = 1; round <= ROUNDS * broker_scale(); round++) {
		enum trouble trouble = round % 4 == 0 ? RESTART_BROKER : wire_random(&random) % TROUBLE_COUNT;

		wait_progress();
		cause_trouble(trouble, (int)(wire_random(&random) % PARTITIONS));
	}
	wait_progress();
	writing = false;
	for (int i = 0; i < WRITERS; i++)
		pthread_join(writers[i].thread, NULL);
	fd = session_connect();
	for (int i = 0; i < PARTITIONS; i++)
		writers_visit_log(fd, i, count_record);
	session_close(fd);
	check_outcomes();
}
END_TEST

int
main(void)
{
	Suite *suite = suite_create("gateway_stored");

	tcase_add_test(unit_add_case(suite, "random", 240.0 * broker_scale()), no_answer_that_denies_follows_a_stored_record);
	return broker_main(suite);
}
