/* `logbroker produce`: reads the inputs and passes their records to the library. account.c tracks the outcomes. */
#include <sys/param.h>
#include <sys/stat.h>

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/shared/output.h"
#include "client/tool/produce/account.h"
#include "client/tool/produce/expect.h"
#include "client/tool/produce/lines.h"
#include "client/tool/produce/underway.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"
#include "common/codec.h"

enum {
	PRODUCE_TURN_BYTES = 64 * 1024,			/* of input between two looks at the connection */
	PRODUCE_RETRY_MS = 100,				/* between two attempts to reach the broker at the start */
	PRODUCE_ABSENT_MS = 2000,			/* covers an ordinary restart */
	PRODUCE_OPEN_MS = 5000,				/* the most that lb_topic_open waits */
	PRODUCE_DRAIN_MS = 5000,			/* after a signal, for the program that writes to a pipe to end */
	PRODUCE_MEMORY_BYTES = 16 * 1024 * 1024,	/* of records that wait or are under way */
};

/*
 * Returns how much longer the input may be read, or -1 before a signal. A signal usually stops the whole pipeline, and the last
 * lines of the writing program are still to come.
 */
static int
find_reading_ms(struct produce *produce)
{
	if (!tool_stopped())
		return -1;
	if (!produce->drains)
		return 0;
	if (produce->drain_end_ns == 0)
		produce->drain_end_ns = clock_now_ns() + PRODUCE_DRAIN_MS * (int64_t)CLOCK_NS_PER_MS;
	return (int)howmany(MAX(produce->drain_end_ns - clock_now_ns(), 0), CLOCK_NS_PER_MS);
}

/* Is there any sense in reading on? */
static bool
going(struct produce *produce)
{
	return produce->failure.code == LB_OK && !produce->input_bad && find_reading_ms(produce) != 0;
}

/* ---- the connection's turns ---- */

/* The library keeps the number of partitions of its start, so that each key keeps its order. */
static void
say_partition_count(struct produce *produce)
{
	int32_t used, count;

	if (!produce->count_watched || produce->producer == NULL)
		return;
	used = lb_topic_partition_count(produce->topic);
	count = lb_topic_latest_partition_count(produce->topic);
	produce->count_watched = count == used;
	if (count != used)
		tool_say("%s now has %d partition%s, but this run still divides keys among %d; restart it to choose like new producers",
		    produce->topic_name, count, tool_plural(count), used);
}

static void
process(struct produce *produce)
{
	produce->unseen_bytes = 0;
	if (produce->producer != NULL)
		lb_source_process(lb_producer_source(produce->producer));
	account_say_refusal(produce);
	account_say_retried(produce);
	say_partition_count(produce);
}

/* Waits for one of the two descriptors (-1: none), or for something to process, and processes it. A limit of -1 is none. */
static void
wait_for_event(struct produce *produce, int input_fd, int stop_fd, int limit_ms)
{
	struct lb_wants wants = produce->producer != NULL ? lb_source_wants(lb_producer_source(produce->producer)) :
	    (struct lb_wants){ .fd = -1, .timeout_ms = -1 };
	struct pollfd fds[] = {
		{ .fd = input_fd, .events = POLLIN },
		{ .fd = stop_fd, .events = POLLIN },
		{ .fd = wants.fd, .events = wants.events },
	};

	poll(fds, 3, limit_ms < 0 || (wants.timeout_ms >= 0 && wants.timeout_ms < limit_ms) ? wants.timeout_ms : limit_ms);
	process(produce);
}

/* The same, but the wait also ends when the reading must end. */
static void
wait_while_reading(struct produce *produce, int input_fd)
{
	int limit_ms = find_reading_ms(produce);

	wait_for_event(produce, input_fd, limit_ms < 0 ? tool_stop_fd() : -1, limit_ms);
}

/* ---- records ---- */

static void
reject_record(struct produce *produce, const char *input, const char *problem, bool skip)
{
	if (skip) {
		account_note_skip(produce, input, problem);
		process(produce);
		return;
	}
	tool_say("%s: %s", input, problem);
	produce->input_bad = true;
}

static void
say_bad_record(struct produce *produce, const char *input, const struct framing_record *record, bool has_key)
{
	const char *delimiter = produce->options->key_delimiter;
	char problem[512];

	if (has_key)
		snprintf(problem, sizeof(problem), "record %" PRId64 " at byte %" PRId64 " is empty after its key",
		    produce->record_number, record->position);
	else
		snprintf(problem, sizeof(problem), "record %" PRId64 " at byte %" PRId64 " has no key: --key-delim '%s' is not in it%s",
		    produce->record_number, record->position, delimiter,
		    strchr(delimiter, '\\') == NULL ? "" :
		    " (backslash escapes are not interpreted; a tab is $'\\t' in most shells)");
	reject_record(produce, input, problem, produce->options->skip_bad_records);
}

static enum lb_code
hand_over(struct produce *produce, const struct framing_record *record, const uint8_t *key, size_t key_bytes,
    struct lb_error *error)
{
	struct underway_record *place = underway_take(produce->underway, produce->record_number, record->size);
	int32_t partition = produce->fixed_partition >= 0 ? produce->fixed_partition : record->route.partition;
	enum lb_code code;

	if (place == NULL)
		return LB_WOULD_BLOCK;
	if (partition >= 0)
		code = lb_topic_send_to(produce->topic, partition, record->payload, record->size,
		    account_take_receipt, place, error);
	else
		code = lb_topic_send(produce->topic, key, key_bytes, record->payload, record->size, account_take_receipt, place, error);
	if (code != LB_OK)
		underway_give_back(produce->underway, place);
	return code;
}

/* No record can join a batch meanwhile, so none lingers. Returns false if the work has failed, or is to end. */
static bool
wait_for_link(struct produce *produce)
{
	if (!lb_producer_is_ahead(produce->producer))
		return true;
	lb_producer_flush(produce->producer, 0, NULL);
	while (going(produce) && lb_producer_is_ahead(produce->producer))
		wait_while_reading(produce, -1);
	return going(produce);
}

/* Waits for room when there is none; the record may still be here when the work has failed meanwhile, or is to end. */
static void
send_record(struct produce *produce, const char *input, const struct framing_record *record, const uint8_t *key, size_t key_bytes)
{
	struct lb_error error;
	enum lb_code code;

	(void)input;
	if (!wait_for_link(produce))
		return;
	while ((code = hand_over(produce, record, key, key_bytes, &error)) == LB_WOULD_BLOCK) {
		wait_while_reading(produce, -1);
		if (!going(produce))
			return;
	}
	if (code != LB_OK) {
		produce->failure = error;
		return;
	}
	produce->accepted++;
	produce->unseen_bytes += record->size;
	if (produce->unseen_bytes >= PRODUCE_TURN_BYTES)
		process(produce);
}

static void
hold_record(struct produce *produce, const char *input, const struct framing_record *record, const uint8_t *key, size_t key_bytes)
{
	(void)key, (void)key_bytes;
	if (!expect_add(produce->expect, record->payload, record->size))
		reject_record(produce, input, "with --expect, the whole input must fit one request of 8 MiB", false);
}

static void
say_bad_partition(struct produce *produce, const char *input, int32_t partition)
{
	char problem[256];

	if (partition == INT32_MAX)	/* see struct json_route */
		snprintf(problem, sizeof(problem), "the member \"partition\" of record %" PRId64 " must be a number from 0 to %d, "
		    "without quotes; change it, as with jq -c '.partition |= tonumber', or choose one with -p",
		    produce->record_number, produce->partition_count - 1);
	else
		snprintf(problem, sizeof(problem), "the member \"partition\" of record %" PRId64 " is not one from 0 to %d; "
		    "change it, as with jq -c '.partition %%= %d', or choose one with -p", produce->record_number,
		    produce->partition_count - 1, produce->partition_count);
	reject_record(produce, input, problem, produce->options->skip_bad_records);
}

/* The members of a jsonl record choose its partition, unless an option does or the topic has only one. */
static void
settle_route(struct produce *produce, struct json_route *route)
{
	if (produce->fixed_partition >= 0 || produce->options->key_delimiter != NULL || produce->partition_count == 1)
		*route = (struct json_route){ .partition = -1 };
	if (route->key != NULL && route->partition < 0 && !produce->has_key_members)
		produce->has_key_members = produce->count_watched = true;
}

static void
take_record(struct produce *produce, const char *input, struct framing_record *record)
{
	const char *delimiter = produce->options->key_delimiter;
	const uint8_t *key;
	size_t key_bytes;
	bool has_key;

	settle_route(produce, &record->route);
	key = record->route.key;
	key_bytes = record->route.key_bytes;
	has_key = delimiter == NULL ||
	    framing_cut_key(produce->options->framing, record, delimiter, strlen(delimiter), &key, &key_bytes);
	if (!has_key || record->size == 0)
		say_bad_record(produce, input, record, has_key);
	else if (record->route.partition >= produce->partition_count)
		say_bad_partition(produce, input, record->route.partition);
	else
		produce->take(produce, input, record, key, key_bytes);
}

/* ---- inputs ---- */

static void
note_unterminated(const struct produce *produce, const char *input)
{
	if (produce->options->framing == FRAMING_LINES)
		tool_say("%s: the last line has no newline; it will come back with one", input);
	else
		tool_say("%s: the last record has no final NUL byte; it will come back with one", input);
}

static void
take_bad_input(struct produce *produce, const char *input, struct framing_reader *reader)
{
	char problem[256];
	bool skipped;

	snprintf(problem, sizeof(problem), "%s", framing_problem(reader));
	skipped = framing_skip(reader);
	produce->record_number += skipped;
	reject_record(produce, input, problem, skipped);
}

/* Sends the record, unless it must be skipped or ends the reading. */
static void
examine_record(struct produce *produce, const char *input, struct framing_record *record, struct lines *lines)
{
	enum framing framing = produce->options->framing;

	produce->record_number++;	/* also for an empty line, so that messages count lines as an editor does */
	if (framing == FRAMING_LINES && lines_skip_empty(lines, record))
		return;
	/* The signal may have killed the writing program inside this record. */
	if (tool_stopped() && (record->unterminated || framing == FRAMING_NONE)) {
		produce->drains = false;
		return;
	}
	if (record->is_cut) {
		reject_record(produce, input, record->warning, produce->options->skip_bad_records);
		return;
	}
	if (framing == FRAMING_LINES)
		produce->input_bad = !lines_check(lines, record);
	else if (record->warning != NULL)
		tool_say("%s: %s; sending it unchanged", input, record->warning);
	if (produce->input_bad)
		return;
	if (record->unterminated)
		note_unterminated(produce, input);
	take_record(produce, input, record);
}

static void
send_records(struct produce *produce, const char *input, int fd, struct framing_reader *reader)
{
	struct lines lines = { .options = produce->options, .input = input };

	while (going(produce)) {
		struct framing_record record;

		switch (framing_next(reader, &record)) {
		case FRAMING_RECORD:
			examine_record(produce, input, &record, &lines);
			break;
		case FRAMING_PAUSE:
			output_flush(&produce->offsets);
			wait_while_reading(produce, fd);
			break;
		case FRAMING_END:
			produce->ended = true;
			return;
		case FRAMING_BAD:
			take_bad_input(produce, input, reader);
		}
	}
	produce->record_number += framing_drop_rest(reader);
}

static bool
is_pipe(int fd)
{
	struct stat status;

	return fstat(fd, &status) == 0 && (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode));
}

static void
send_input(struct produce *produce, const char *input, int fd)
{
	size_t overhead_bytes = codec_produce_overhead_bytes(strlen(produce->topic_name), produce->options->expected_offset >= 0, 1);
	struct framing_reader *reader = framing_open(produce->options->framing, fd, LB_FRAME_MAX_BYTES - overhead_bytes);

	if (reader == NULL) {
		produce->failure = (struct lb_error){ .code = LB_NO_MEMORY, .text = "out of memory" };
		return;
	}
	if (produce->options->skip_bad_records)
		framing_allow_skips(reader);
	produce->drains = produce->expect == NULL && is_pipe(fd);
	send_records(produce, input, fd, reader);
	produce->drains = false;
	framing_close(reader);
}

static void
send_file(struct produce *produce, const char *path)
{
	int fd;

	if (strcmp(path, "-") == 0) {
		send_input(produce, "standard input", STDIN_FILENO);
		return;
	}
	fd = open(path, O_RDONLY | O_CLOEXEC);
	if (fd < 0 && tool_stopped())	/* a signal while a named pipe waited for its writer */
		return;
	if (fd < 0) {
		tool_say("%s: %s", path, tool_explain(errno));
		produce->input_bad = true;
		return;
	}
	send_input(produce, path, fd);
	close(fd);
}

static void
send_inputs(struct produce *produce)
{
	const struct options *options = produce->options;

	if (options->operand_count == 1)
		send_file(produce, "-");
	for (int32_t i = 1; i < options->operand_count; i++) {
		produce->ended = false;
		if (going(produce))
			send_file(produce, options->operands[i]);
	}
}

/* 0, or an errno: why it is no input. */
static int
input_problem(const char *path)
{
	struct stat status;

	if (access(path, R_OK) != 0 || stat(path, &status) != 0)
		return errno;
	return S_ISDIR(status.st_mode) ? EISDIR : 0;
}

/* All inputs are looked at before the first record leaves: a mistyped name should not leave half of the work done. */
static int
check_inputs(const struct options *options)
{
	for (int32_t i = 1; i < options->operand_count; i++) {
		const char *path = options->operands[i];
		int problem = strcmp(path, "-") == 0 ? 0 : input_problem(path);

		if (problem == 0)
			continue;
		tool_say("%s: %s", path, tool_explain(problem));
		if (problem == ENOENT || problem == ENAMETOOLONG)
			tool_say("the words after the topic name files; to send text, run: echo TEXT | logbroker produce %s",
			    options->operands[0]);
		return TOOL_USAGE;
	}
	return TOOL_DONE;
}

/* ---- the end ---- */

/* The library ends each record after a silence of the timeout. A signal must still be able to end a wait that has no limit. */
static void
await_receipts(struct produce *produce)
{
	int64_t progress_ns = clock_now_ns();

	while (produce->producer != NULL && account_outstanding(produce) > 0) {
		int64_t before = account_outstanding(produce);
		bool endless = produce->options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS || produce->waits_for_space;

		wait_for_event(produce, -1, -1, -1);
		if (account_outstanding(produce) < before || !tool_stopped() || !endless) {
			progress_ns = clock_now_ns();
		} else if ((clock_now_ns() - progress_ns) / CLOCK_NS_PER_MS >= ACCOUNT_STOP_MS) {
			produce->wait_stopped = produce->failure.code == LB_OK;
			account_give_up(produce);
		}
	}
}

/* Until everything that was handed over is accounted for. */
static void
drain(struct produce *produce)
{
	bool endless = produce->options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS;

	if (produce->producer != NULL)
		lb_producer_flush(produce->producer, 0, NULL);
	await_receipts(produce);
	if (produce->producer == NULL)
		return;
	/* With LB_ACK_NONE it waits until the broker has read everything. Its error may be that of a skipped record. */
	lb_producer_close(produce->producer, endless && tool_stopped() ? ACCOUNT_STOP_MS : produce->options->timeout_ms, NULL,
	    produce->failure.code == LB_OK && produce->refused == 0 ? &produce->failure : NULL);
	produce->producer = NULL;
}

/* Returns LB_OK if the broker answers within left_ms, even with a refusal. */
static enum lb_code
probe_broker(const struct produce *produce, int left_ms, struct lb_error *error)
{
	struct lb_connection_options how = lb_connection_defaults();
	struct lb_connection *connection;
	struct lb_metadata *metadata = NULL;
	enum lb_code code;

	how.timeout_ms = left_ms;
	code = lb_connection_open(&connection, produce->options->address, &how, error);
	if (code == LB_OK)
		code = lb_connection_describe(connection, &produce->topic_name, 1, &metadata, error);
	lb_metadata_free(metadata);
	lb_connection_free(connection);
	return (int)code < 0 ? code : LB_OK;
}

/* lb_topic_open has a timeout of its own, so the last attempts begin with a probe. */
static enum lb_code
open_topic(struct produce *produce, int left_ms, struct lb_error *error)
{
	enum lb_code code = left_ms < PRODUCE_OPEN_MS ? probe_broker(produce, MAX(left_ms - PRODUCE_RETRY_MS, PRODUCE_RETRY_MS), error) : LB_OK;

	if (code == LB_OK)
		code = lb_topic_open(&produce->topic, produce->producer, produce->topic_name, error);
	if (code == LB_OK)
		produce->partition_count = lb_topic_partition_count(produce->topic);
	return code;
}

/*
 * Repeats `attempt` up to the timeout, for a broker that is starting, and checks the partition. Without --retry or --timeout off, an
 * absent broker gets only a short time. Returns an exit status.
 */
static int
reach_topic(struct produce *produce, enum lb_code (*attempt)(struct produce *produce, int left_ms, struct lb_error *error))
{
	const struct options *options = produce->options;
	bool patient = options->retry || options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS;
	int64_t began_ns = clock_now_ns();
	struct pollfd stop = { .fd = tool_stop_fd(), .events = POLLIN };
	struct lb_error error;
	enum lb_code code;

	verb_limit_lookup(options);
	code = attempt(produce, PRODUCE_OPEN_MS, &error);
	verb_end_lookup();
	for (bool first = true; code != LB_OK; first = false) {
		int64_t waited_ms = (clock_now_ns() - began_ns) / CLOCK_NS_PER_MS;
		int64_t left_ms = options->timeout_ms - waited_ms;
		bool absent = code == LB_CANNOT_CONNECT || code == LB_LOST;
		bool passing = code == LB_TIMED_OUT || (absent && (patient || waited_ms < PRODUCE_ABSENT_MS));

		if (!passing || left_ms <= 0 || tool_stopped())
			return verb_report_not_opened(options, &error);
		if (first)
			tool_say("waiting for the broker: %s", error.text);
		poll(&stop, 1, PRODUCE_RETRY_MS);
		code = attempt(produce, (int)left_ms, &error);
	}
	if (options->partition < produce->partition_count)
		return TOOL_DONE;
	tool_say("%s: topic %s has no partition %d; its highest partition is %d", lb_code_name(LB_UNKNOWN_TOPIC_OR_PARTITION),
	    produce->topic_name, options->partition, produce->partition_count - 1);
	return TOOL_REFUSED;
}

static void
name_closed_partitions(const struct produce *produce)
{
	for (int32_t i = 0; i < lb_topic_partition_count(produce->topic); i++)
		if (lb_topic_partition_status(produce->topic, i) != LB_PARTITION_OPEN)
			tool_say("partition %s/%d takes no writes; the broker's log says why", produce->topic_name, i);
}

static int
open_producer(struct produce *produce)
{
	const struct options *options = produce->options;
	struct lb_producer_options how = lb_producer_defaults();
	struct lb_error error;
	int result;

	how.ack = options->ack;
	how.batch_records = options->batch_records;
	how.linger_ms = options->linger_ms;
	how.memory_bytes = PRODUCE_MEMORY_BYTES;
	how.at_least_once = options->retry;
	how.delivery_timeout_ms = options->timeout_ms;
	if (lb_producer_open(&produce->producer, options->address, &how, &error) != LB_OK ||
	    (options->wait_for_space && lb_producer_wait_for_space(produce->producer, &error) != LB_OK))
		return verb_report_not_opened(options, &error);
	if ((result = reach_topic(produce, open_topic)) != TOOL_DONE)
		return result;
	lb_producer_limit_silence(produce->producer);
	if (options->key != NULL)
		produce->fixed_partition = lb_partition_of_key(options->key, strlen(options->key), produce->partition_count);
	produce->count_watched = options->key != NULL || options->key_delimiter != NULL;
	if (produce->fixed_partition < 0)
		name_closed_partitions(produce);
	return TOOL_DONE;
}

static void
put_bracket(struct produce *produce, const char *bracket)
{
	if (produce->options->output == OPTIONS_OUTPUT_JSON)
		output_put(&produce->offsets, bracket, strlen(bracket));
}

static int
report_no_memory(void)
{
	tool_say("out of memory");
	return TOOL_INTERNAL;
}

static int
run_stream(struct produce *produce)
{
	int result = (produce->underway = underway_new()) != NULL ? open_producer(produce) : report_no_memory();

	if (result != TOOL_DONE)
		return result;
	produce->take = send_record;
	put_bracket(produce, "[");
	send_inputs(produce);
	drain(produce);
	account_say_refusal(produce);
	put_bracket(produce, "]\n");
	output_flush(&produce->offsets);
	return account_judge(produce);
}

/* Connects after the input has ended, because a connection might not survive a slow input. An incomplete input is never sent. */
static int
run_conditional(struct produce *produce)
{
	int result;

	if ((produce->expect = expect_new(produce)) == NULL)
		return report_no_memory();
	produce->take = hold_record;
	send_inputs(produce);
	if (!tool_stopped() && (result = reach_topic(produce, expect_connect)) != TOOL_DONE) {
		tool_say("nothing was written");
		return result;
	}
	put_bracket(produce, "[");
	result = produce->ended ? expect_append(produce->expect) : account_judge(produce);
	put_bracket(produce, "]\n");
	output_flush(&produce->offsets);
	return result;
}

int
verb_produce(const struct options *options)
{
	struct produce produce = { .options = options, .topic_name = options->operands[0], .fixed_partition = options->partition };
	int result;

	if (!tool_topic_valid(produce.topic_name, "name the topic alone, and choose its partition with -p N"))
		return TOOL_USAGE;
	if ((result = check_inputs(options)) != TOOL_DONE)
		return result;
	if (tool_catch_stop() != 0 || tool_catch_hangup() != 0)
		tool_say("cannot catch signals: %s", tool_explain(errno));
	account_set_running(&produce);
	if (output_open(&produce.offsets, STDOUT_FILENO) != 0)
		result = TOOL_INTERNAL;
	else
		result = options->expected_offset >= 0 ? run_conditional(&produce) : run_stream(&produce);
	if (result == TOOL_DONE && produce.offsets.failed)
		result = TOOL_INTERNAL;
	lb_producer_free(produce.producer);
	output_free(&produce.offsets);
	underway_free(produce.underway);
	expect_free(produce.expect);
	account_set_running(NULL);
	return result;
}
