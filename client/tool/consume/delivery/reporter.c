/* See reporter.h. The reader's thread sends a byte to ask for a report at once, and ends its side of that socket to stop. */
#include "client/tool/consume/delivery/reporter.h"

#include <sys/param.h>
#include <sys/socket.h>

#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/lib/logbroker-private.h"
#include "client/tool/cli/selection.h"
#include "common/array.h"
#include "common/clock.h"
#include "common/crc32c.h"

enum {
	INTERVAL_MS = 5000,
	TIMEOUT_MS = 20000,	/* A silent connection is replaced well before the broker drops the reader from its lists. */
	FINISH_MS = 250,
	HASH_BYTES = sizeof("123abc-") - 1,
};

struct reporter {
	struct reporter_source source;	/* owns its strings */
	char topic[LB_TOPIC_NAME_MAX + 1];
	pthread_t thread;
	int reader_fd, thread_fd;

	pthread_mutex_t mutex;		/* for this paragraph */
	int64_t *offsets;		/* by partition; -1: none is saved */
	size_t count, capacity;
	_Atomic bool has_changed;	/* since the offsets were last sent */

	/* Only the thread uses the rest. */
	struct lb_connection *connection;
	struct lb_metadata *metadata;	/* of this connection; NULL until it arrives */
	size_t unanswered;
	int64_t due_ns;
	bool is_broken;			/* the next report needs a new connection */
	bool is_unsupported;
};

/* ---- the name ---- */

static bool
fits_name(char c)
{
	return codec_topic_name_valid((char[]){ 'a', c }, 2);
}

void
reporter_choose_name(struct reporter_source *source, const char *path)
{
	char *absolute = realpath(path, NULL);
	const char *text = absolute != NULL ? absolute + 1 : path;
	size_t length = strlen(text), room = CODEC_READER_NAME_MAX - HASH_BYTES;
	bool is_exact = length <= CODEC_READER_NAME_MAX;
	char *to = source->name;

	for (const char *at = text; *at != '\0'; at++)
		is_exact &= *at == '/' || fits_name(*at);
	if (!is_exact) {
		to += snprintf(to, HASH_BYTES + 1, "%06x-", crc32c(text, length) & 0xffffff);
		text += length - MIN(length, room);
	}
	memcpy(to, text, strlen(text) + 1);
	for (; *to != '\0'; to++)
		if (!fits_name(*to))
			*to = *to == '/' ? '.' : '_';
	free(absolute);
}

/* ---- the thread ---- */

static void
note_answer(void *context, const struct lb_error *error)
{
	struct reporter *reporter = context;

	reporter->unanswered--;
	if (error != NULL && error->code == LB_UNSUPPORTED_VERSION)
		reporter->is_unsupported = true;
	else if (error != NULL && error->code < 0)
		reporter->is_broken = true;
}

static void
submit_offset(struct reporter *reporter, int32_t partition)
{
	const struct reporter_source *source = &reporter->source;
	struct lb_report request = { reporter->topic, partition, reporter->offsets[partition], source->name, source->follows };

	if (request.offset < 0 || !selection_has(source->selection, partition))
		return;
	if (lb_connection_submit_report(reporter->connection, &request, note_answer, reporter, NULL) == LB_OK)
		reporter->unanswered++;
	else
		reporter->is_broken = true;
}

/* Goes through the workers in turn, because the broker moves the connection to the worker of each request. */
static void
submit_offsets(struct reporter *reporter)
{
	const struct lb_topic_metadata *topic = lb_metadata_find(reporter->metadata, reporter->topic);
	int32_t count;

	pthread_mutex_lock(&reporter->mutex);
	count = MIN(topic->partition_count, (int32_t)reporter->count);
	for (int64_t group = -1, next; group != INT64_MAX; group = next) {
		next = INT64_MAX;
		for (int32_t i = 0; i < count; i++) {
			if (topic->partitions[i].group == group)
				submit_offset(reporter, i);
			else if (topic->partitions[i].group > group)
				next = MIN(next, topic->partitions[i].group);
		}
	}
	reporter->has_changed = reporter->is_broken;
	pthread_mutex_unlock(&reporter->mutex);
}

static void
note_metadata(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct reporter *reporter = context;

	note_answer(reporter, error);
	reporter->metadata = metadata;
	if (metadata != NULL)
		submit_offsets(reporter);
	else
		reporter->is_broken = true;
}

static void
close_connection(struct reporter *reporter)
{
	lb_connection_free(reporter->connection);
	lb_metadata_free(reporter->metadata);
	reporter->connection = NULL;
	reporter->metadata = NULL;
	reporter->is_broken = false;
}

static void
open_connection(struct reporter *reporter)
{
	struct lb_connection_options how = lb_connection_defaults();
	const char *topic = reporter->topic;

	close_connection(reporter);
	how.timeout_ms = TIMEOUT_MS;
	if (lb_connection_open(&reporter->connection, reporter->source.address, &how, NULL) != LB_OK)
		return;
	if (lb_connection_submit_describe(reporter->connection, &topic, 1, note_metadata, reporter, NULL) == LB_OK)
		reporter->unanswered++;
	else
		reporter->is_broken = true;
}

/* A connection that the broker has closed refuses the requests, and is replaced at once. A new one reports after its METADATA. */
static void
send_report(struct reporter *reporter)
{
	reporter->due_ns = clock_now_ns() + INTERVAL_MS * (int64_t)CLOCK_NS_PER_MS;
	if (reporter->metadata != NULL && !reporter->is_broken)
		submit_offsets(reporter);
	if (reporter->connection == NULL || reporter->is_broken)
		open_connection(reporter);
}

/* Waits for the connection, for `wake_fd` unless it is -1, or for the next report. Returns true if `wake_fd` is readable. */
static bool
turn_connection(struct reporter *reporter, int wake_fd)
{
	struct lb_wants wants = { .fd = -1, .timeout_ms = -1 };
	int timeout_ms = (int)(MAX(reporter->due_ns - clock_now_ns(), 0) / CLOCK_NS_PER_MS) + 1;
	struct pollfd fds[2] = { { .fd = wake_fd, .events = POLLIN } };

	if (reporter->connection != NULL)
		wants = lb_source_wants(lb_connection_source(reporter->connection));
	fds[1] = (struct pollfd){ .fd = wants.fd, .events = wants.events };
	if (wants.timeout_ms >= 0 && (reporter->unanswered > 0 || wants.timeout_ms < timeout_ms))
		timeout_ms = wants.timeout_ms;
	poll(fds, 2, timeout_ms);
	if (reporter->connection != NULL)
		lb_source_process(lb_connection_source(reporter->connection));
	return fds[0].revents != 0;
}

/* The last positions do not wait for earlier answers, so that they reach a distant broker before the program exits. */
static void
send_last_report(struct reporter *reporter)
{
	if (reporter->has_changed && !reporter->is_unsupported)
		send_report(reporter);
	while (reporter->unanswered > 0 && !reporter->is_unsupported)
		turn_connection(reporter, -1);
}

static void *
run_reports(void *context)
{
	struct reporter *reporter = context;
	char requests[64];

	while (!reporter->is_unsupported) {
		if (reporter->unanswered == 0 && clock_now_ns() >= reporter->due_ns)
			send_report(reporter);
		if (!turn_connection(reporter, reporter->thread_fd))
			continue;
		if (read(reporter->thread_fd, requests, sizeof(requests)) <= 0)
			break;
		reporter->due_ns = 0;
	}
	send_last_report(reporter);
	close_connection(reporter);
	shutdown(reporter->thread_fd, SHUT_RDWR);
	return NULL;
}

/* ---- the reader's side ---- */

/* Returns true if a partition has its first position. */
static bool
copy_offsets(struct reporter *reporter, const struct checkpoint *checkpoint)
{
	bool has_first = false;

	if (array_reserve(&reporter->offsets, &reporter->capacity, (size_t)checkpoint->count, sizeof(*reporter->offsets)) != 0)
		return false;
	for (int32_t i = 0; i < checkpoint->count; i++) {
		int64_t before = (size_t)i < reporter->count ? reporter->offsets[i] : -1;

		reporter->offsets[i] = checkpoint_get(checkpoint, i);
		if (reporter->offsets[i] != before)
			reporter->has_changed = true;
		has_first |= before < 0 && reporter->offsets[i] >= 0;
	}
	reporter->count = (size_t)checkpoint->count;
	return has_first;
}

void
reporter_note_save(struct reporter *reporter, const struct checkpoint *checkpoint)
{
	bool has_first;

	if (reporter == NULL)
		return;
	pthread_mutex_lock(&reporter->mutex);
	has_first = copy_offsets(reporter, checkpoint);
	pthread_mutex_unlock(&reporter->mutex);
	if (has_first)
		send(reporter->reader_fd, "", 1, MSG_DONTWAIT | MSG_NOSIGNAL);
}

static void
free_reporter(struct reporter *reporter)
{
	close(reporter->reader_fd);
	close(reporter->thread_fd);
	free((char *)reporter->source.address);
	free((char *)reporter->source.selection);
	free(reporter->offsets);
	free(reporter);
}

/* The thread takes no signal, because the reader's thread waits for SIGCHLD and must be interrupted by a stop. */
static bool
start_thread(struct reporter *reporter)
{
	sigset_t all, before;
	int error;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	error = pthread_create(&reporter->thread, NULL, run_reports, reporter);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return error == 0;
}

struct reporter *
reporter_start(const struct reporter_source *source, const struct checkpoint *checkpoint)
{
	struct reporter *reporter = malloc(sizeof(*reporter));
	bool has_strings;
	int ends[2];

	if (reporter == NULL || socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, ends) != 0) {
		free(reporter);
		return NULL;
	}
	*reporter = (struct reporter){ .source = *source, .reader_fd = ends[0], .thread_fd = ends[1],
		.mutex = PTHREAD_MUTEX_INITIALIZER };
	memcpy(reporter->topic, checkpoint->topic, sizeof(reporter->topic));
	reporter->source.address = strdup(source->address);
	reporter->source.selection = source->selection != NULL ? strdup(source->selection) : NULL;
	has_strings = reporter->source.address != NULL && (source->selection == NULL || reporter->source.selection != NULL);
	copy_offsets(reporter, checkpoint);
	if (has_strings && start_thread(reporter))
		return reporter;
	free_reporter(reporter);
	return NULL;
}

/* A thread that still waits, for the broker or for a name server, keeps its memory and ends with the program. */
void
reporter_finish(struct reporter *reporter)
{
	int ready;

	if (reporter == NULL)
		return;
	shutdown(reporter->reader_fd, SHUT_WR);
	do
		ready = poll(&(struct pollfd){ .fd = reporter->reader_fd, .events = POLLIN }, 1, FINISH_MS);
	while (ready < 0 && errno == EINTR);
	if (ready != 1) {
		pthread_detach(reporter->thread);
		return;
	}
	pthread_join(reporter->thread, NULL);
	free_reporter(reporter);
}
