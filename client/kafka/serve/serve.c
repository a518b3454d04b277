/*
 * The verb serve: the broker's protocol, with the records in Kafka. This file starts, listens and stops.
 *
 *   connections.c -> requests.c -> condition.c, delivery.c                     PRODUCE
 *                               -> fetch.c, times.c -> cache.c <- streams.c    FETCH, TIMES
 *                               -> metadata.c, find.c -> offsets.c             METADATA, FIND
 *   http.c runs loggateway, which is one more client of connections.c.
 */
#include <inttypes.h>
#include <malloc.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/param.h>
#include <unistd.h>

#include "client/kafka/serve/condition.h"
#include "client/kafka/serve/connections.h"
#include "client/kafka/serve/http.h"
#include "client/kafka/serve/offsets.h"
#include "client/kafka/serve/quota.h"
#include "client/kafka/serve/renewal.h"
#include "client/kafka/serve/requests.h"
#include "client/kafka/serve/streams.h"
#include "common/service/acceptor.h"
#include "common/process.h"

enum { KAFKA_DESCRIPTORS = 512, ACCEPT_RETRY_MS = 250, READY_CHECK_MS = 5, STOP_CHECK_MS = 10 };

static int64_t max_connections, stop_deadline_ns;

static int
take_client(int fd)
{
	if (connections_count() < max_connections) {
		connections_add(fd);
		return 0;
	}
	LOG_LIMITED(LOG_WARNING, "refused a client: %" PRId64 " connections are open; raise %s", max_connections,
	    max_connections < setup.max_connections ? "the limit on open files" : "max_connections");
	close(fd);
	return 0;
}

static struct acceptor acceptor = { .take = take_client, .advice = "" };

static void
resume_accepting(void)
{
	acceptor_resume(&acceptor);
}

static void
announce_when_ready(evutil_socket_t fd, short what, void *unused)
{
	static const struct timeval pause = { .tv_usec = READY_CHECK_MS * 1000L };
	char fields[32];

	(void)fd, (void)what, (void)unused;
	if (stop_deadline_ns != 0)
		return;
	if (http_is_starting() && event_base_once(loop_base, -1, EV_TIMEOUT, announce_when_ready, NULL, &pause) == 0)
		return;
	snprintf(fields, sizeof(fields), " partitions=%d", served.partition_count);
	acceptor_announce(&acceptor, fields, http_endpoints());
}

static int
begin_listening(void)
{
	for (int i = 0; i < setup.listen_count; i++)
		if (endpoints_open(&acceptor.endpoints, &setup.listen[i], ENDPOINT_LISTEN_MODE) != 0)
			return -1;
	if (!served.options->read_only)
		endpoints_warn_exposed(&acceptor.endpoints, &setup);
	acceptor_start(&acceptor, loop_base, loop_check);
	loop_repeat(resume_accepting, ACCEPT_RETRY_MS);
	http_open(take_client);
	announce_when_ready(-1, 0, NULL);
	return 0;
}

/* The gateway needs its connections until it has answered its open requests. */
static void
check_stopped(void)
{
	if (http_is_running())
		return;
	connections_stop(CONNECTIONS_ALL);
	if ((connections_count() == 0 && delivery_is_idle()) || clock_now_ns() >= stop_deadline_ns)
		event_base_loopbreak(loop_base);
}

static void
on_signal(evutil_socket_t number, short what, void *unused)
{
	(void)what, (void)unused;
	if (number == SIGHUP) {
		setup_reload_rules(served.options, &served.topics);
		connections_wake();
		http_reload();
	} else if (stop_deadline_ns == 0) {
		log_info("stopping");
		acceptor_close(&acceptor);
		http_stop();
		connections_stop(CONNECTIONS_PUBLIC);
		stop_deadline_ns = clock_now_ns() + MS(setup.drain_timeout_ms);
		loop_repeat(check_stopped, STOP_CHECK_MS);
	}
}

static void
watch_signal(int number)
{
	event_add(loop_check(evsignal_new(loop_base, number, on_signal, NULL)), NULL);
}

/* Only the quotas shrink: the cache and librdkafka must hold the largest records. */
static void
fit_memory(int64_t limit_mib)
{
	enum { NEEDED_MIB = 256 };

	if (limit_mib == 0 || limit_mib >= NEEDED_MIB)
		return;
	quota_requests.free_bytes = quota_requests.free_bytes / NEEDED_MIB * (size_t)limit_mib;
	quota_answers.free_bytes = quota_answers.free_bytes / NEEDED_MIB * (size_t)limit_mib;
	log_warning("%s is %dMiB, so the kernel may kill the server under load (raise it to %dMiB)", settings_name_memory(&setup),
	    (int)limit_mib, NEEDED_MIB);
}

static int
run_server(const struct kafka_options *options)
{
	int64_t descriptors = process_raise_descriptor_limit();
	int status;

	if (process_open_standard_descriptors() != 0)
		return KAFKA_EXIT_INTERNAL;
	if (setup_read(options) != 0)
		return KAFKA_EXIT_USAGE;
	max_connections = MIN(setup.max_connections, descriptors - MIN(KAFKA_DESCRIPTORS, descriptors / 2));
	fit_memory(setup.memory_limit / MIB);
	/* Each thread reuses a buffer of the largest record, because new pages are slow. glibc's own limits would keep more. */
	mallopt(M_MMAP_THRESHOLD, 9 * MIB);
	mallopt(M_TRIM_THRESHOLD, 10 * MIB);
	loop_open();
	watch_signal(SIGHUP);
	if ((status = served_open(options)) != KAFKA_EXIT_DONE)
		return status;
	renewal_open();
	if (!options->read_only)
		delivery_open();
	offsets_open();
	condition_open();
	streams_open();
	requests_open_find();
	watch_signal(SIGTERM);
	watch_signal(SIGINT);
	if (begin_listening() != 0)
		return KAFKA_EXIT_INTERNAL;
	if (event_base_dispatch(loop_base) < 0)
		return KAFKA_EXIT_INTERNAL;
	if (!delivery_is_idle())
		log_warning("Kafka has not confirmed some writes within drain_timeout; their clients got no acknowledgement");
	return KAFKA_EXIT_DONE;
}

/* Does not return: threads may still wait for Kafka, and exit handlers would free the TLS state that they use. */
int
kafka_verb_serve(const struct kafka_options *options)
{
	int status = run_server(options);

	acceptor_close(&acceptor);
	http_stop();
	_Exit(status);
}
