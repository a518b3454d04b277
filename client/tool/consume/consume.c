/*
 * `logbroker consume`, `replay`, `follow` and `tail`: a subscription, with different defaults, whose batches go to a sink.
 */
#include <sys/param.h>

#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/lib/logbroker-private.h"
#include "client/tool/consume/backfill.h"
#include "client/tool/consume/delivery/sink.h"
#include "client/tool/cli/selection.h"
#include "client/tool/consume/start.h"
#include "client/tool/consume/delivery/timestamps.h"
#include "client/tool/cli/verb.h"
#include "client/tool/consume/waiting.h"
#include "common/clock.h"
#include "common/process.h"

enum {
	CONSUME_POLL_MS = 250,		/* limits how much of a suspension (Ctrl-Z) counts as waiting */
	CONSUME_ASKED_MS = 10000,	/* for so long the library asks a broker again that cannot read its files */
	CONSUME_RECONNECT_MS = 1000,	/* for a new connection after a silent one */
	CONSUME_QUIET_MS = 2000,	/* without a record, after which the wait for --to is reported */
	CONSUME_GRACE_MS = 500,		/* for the subscription's own reason, due at the same time: it tells more */
};

struct consume {
	const struct options *options;
	char topic[LB_TOPIC_NAME_MAX + 1];
	const char *selection;		/* from -p or TOPIC/N; NULL: all partitions */
	int32_t *partitions;		/* the same as numbers */
	size_t partition_count;
	struct lb_subscription *subscription;
	struct sink sink;
	struct reporter_source reporter;	/* only with a checkpoint */
	struct start start;
	struct waiting waiting;
	struct timestamps timestamps;
	bool starting;			/* the next position from the subscription is a partition's start */
	int result;			/* enum tool_exit of a failure on our side */
	int64_t waited_ns;		/* for the broker, since the last batch or part of an answer */
	uint64_t arrivals;		/* the last result of lb_subscription_progress */
	int64_t silent_ns;		/* waited since a request timed out */
	bool wait_said;
	bool stopped;			/* the subscription has; `failure` tells why, with code 0 at its good end */
	struct lb_error failure;
};

/* TOPIC or TOPIC/PARTITION. */
static int
read_operand(struct consume *consume, const char *operand)
{
	const char *slash = strchr(operand, '/');
	size_t length = slash == NULL ? strlen(operand) : (size_t)(slash - operand);
	const char *listed = consume->options->selection;

	consume->selection = slash == NULL ? listed : slash + 1;
	if (length < sizeof(consume->topic))
		memcpy(consume->topic, operand, length);
	if (!lb_topic_name_valid(consume->topic)) {
		tool_say("'%s': a topic name has 1 to 249 characters from A-Z a-z 0-9 . _ -", operand);
		return TOOL_USAGE;
	}
	if (slash == NULL)
		return TOOL_DONE;
	if (selection_count(slash + 1) != 1)
		tool_say("'%s': expected a partition number after the slash; for several, use -p 0,2,4", operand);
	else if (listed != NULL && (selection_count(listed) > 1 || !selection_has(slash + 1, selection_next(&listed))))
		tool_say("'%s' and -p %s name different partitions; leave out one", operand, consume->options->selection);
	else
		return TOOL_DONE;
	return TOOL_USAGE;
}

/* Lists the partitions for the library. */
static int
select_partitions(struct consume *consume)
{
	const char *rest = consume->selection;

	if (rest != NULL && (consume->partitions = calloc(strlen(rest), sizeof(int32_t))) == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	while (rest != NULL && *rest != '\0')
		consume->partitions[consume->partition_count++] = selection_next(&rest);
	return TOOL_DONE;
}

/* ---- a batch ---- */

static void
say_skipped(const struct lb_batch *batch)
{
	if (batch->skipped > 0)
		tool_say("%s/%d: skipped %" PRId64 " record%s; going on at offset %" PRId64, batch->topic, batch->partition,
		    batch->skipped, tool_plural(batch->skipped), batch->base_offset);
}

/* A person who has mistyped --to should see why nothing more comes. */
static void
say_wait(struct consume *consume, const struct lb_batch *batch)
{
	const struct options *options = consume->options;

	if (options->to != OPTIONS_TO_OFFSET || batch->lag > 0 || batch->next_offset >= options->to_offset || consume->wait_said)
		return;
	consume->wait_said = true;
	tool_say("%s/%d ends at offset %" PRId64 ", --to is %" PRId64 ": waiting for more records", batch->topic,
	    batch->partition, batch->high_watermark, options->to_offset);
}

/* The same for a partition that delivers no batch. */
static void
say_quiet_wait(struct consume *consume)
{
	if (consume->options->to != OPTIONS_TO_OFFSET || consume->wait_said || !consume->waiting.answered ||
	    consume->waited_ns / CLOCK_NS_PER_MS < CONSUME_QUIET_MS ||
	    lb_subscription_waiting(consume->subscription, 0, NULL) != LB_OK)
		return;
	consume->wait_said = true;
	tool_say("%s: --to is %" PRId64 ": waiting for more records", consume->topic, consume->options->to_offset);
}

/* The subscription's handler. */
static int
deliver(void *context, const struct lb_batch *batch)
{
	struct consume *consume = context;
	int result;

	verb_end_lookup();
	consume->starting = false;
	consume->waited_ns = 0;
	say_skipped(batch);
	result = sink_deliver(&consume->sink, batch);
	if (result != TOOL_DONE) {
		consume->result = result == DELIVERY_STOPPED ? TOOL_DONE : result;
		return -1;
	}
	if (consume->sink.printer.left == 0)
		lb_subscription_pause(consume->subscription, true);
	say_wait(consume, batch);
	return 0;
}

static void
note_stop(void *context, const struct lb_error *error)
{
	struct consume *consume = context;

	consume->stopped = true;
	if (error != NULL)
		consume->failure = *error;
}

/* ---- checkpoints ---- */

static int64_t
load_position(void *context, const char *topic, int32_t partition)
{
	struct consume *consume = context;
	struct progress *progress = &consume->sink.progress;
	int64_t next;

	(void)topic;
	verb_end_lookup();
	if (consume->result == TOOL_DONE && consume->start.loaded == 0 && consume->start.resumes)
		consume->result = backfill_check(&progress->checkpoint, consume->options);
	/* The subscription still asks for the other partitions after a failure. */
	if (consume->result != TOOL_DONE)
		return -2;
	/* A broker without TIMES must fail before a position moves, and also for an empty topic. */
	if (consume->start.loaded == 0 && consume->options->times && !timestamps_check_broker(&consume->timestamps, partition)) {
		consume->result = consume->timestamps.result;
		return -2;
	}
	/* The broker has answered, and the checkpoint still equals its file. */
	if (consume->start.loaded == 0 && consume->options->checkpoint != NULL)
		progress->reporter = reporter_start(&consume->reporter, &progress->checkpoint);
	consume->starting = consume->waiting.answered = true;
	next = start_load(&consume->start, partition);
	if (next < -1)
		consume->result = TOOL_INTERNAL;
	return next;
}

/* Ignores the position after a batch, whose records may not count as read yet. */
static int
keep_start(void *context, const char *topic, int32_t partition, int64_t next_offset)
{
	struct consume *consume = context;

	(void)topic;
	if (!consume->starting || start_keep(&consume->start, partition, next_offset) == 0)
		return 0;
	consume->result = TOOL_INTERNAL;
	return -1;
}

/* ---- the subscription ---- */

/* How long the broker may hold a FETCH. A silent broker is noticed only after that, so it is a part of the timeout. */
static int
choose_hold_ms(const struct options *options)
{
	return MIN(MAX(options->timeout_ms / 6, CONSUME_POLL_MS), lb_subscription_defaults().max_wait_ms);
}

static struct lb_subscription_options
subscription_options(struct consume *consume)
{
	static const enum lb_stop stops[] = { [OPTIONS_TO_END] = LB_STOP_AT_WATERMARK,
		[OPTIONS_TO_OFFSET] = LB_STOP_AT_OFFSET, [OPTIONS_TO_NEVER] = LB_STOP_NEVER };
	const struct options *options = consume->options;
	struct lb_subscription_options how = lb_subscription_defaults();

	start_choose(&consume->start, &how);
	how.stop = stops[options->to];
	how.stop_offset = options->to_offset;
	how.on_gap = options->on_gap;
	how.partitions = consume->partitions;
	how.partition_count = consume->partition_count;
	how.max_bytes = sink_choose_fetch_bytes(&consume->sink);
	how.max_wait_ms = choose_hold_ms(options);
	how.timeout_ms = options->timeout_ms;
	how.give_up_ms = options->timeout_ms;
	if (options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS) {
		how.timeout_ms = OPTIONS_TIMEOUT_MS;	/* a silent connection is still replaced */
		how.give_up_ms = -1;
	}
	how.checkpoints = (struct lb_checkpoints){ load_position, keep_start, consume };
	how.handler = deliver;
	how.stopped = note_stop;
	how.context = consume;
	return how;
}

static void
name_reader(struct consume *consume)
{
	const struct options *options = consume->options;
	struct reporter_source *reporter = &consume->reporter;

	*reporter = (struct reporter_source){ options->address, consume->selection, .follows = options_is_endless(options) };
	reporter_choose_name(reporter, options->checkpoint);
	lb_subscription_set_reader(consume->subscription, reporter->name, reporter->follows);
}

/* ---- the loop ---- */

static int
earlier(int a_ms, int b_ms)
{
	return a_ms < 0 || (b_ms >= 0 && b_ms < a_ms) ? b_ms : a_ms;
}

static bool
is_broker_silent(const struct consume *consume)
{
	enum lb_code code;
	size_t n = 0;

	while ((code = lb_subscription_waiting(consume->subscription, n, NULL)) == LB_STORAGE_FAILURE)
		n++;
	return code == LB_TIMED_OUT && consume->options->timeout_ms != OPTIONS_TIMEOUT_OFF_MS;
}

/*
 * A replay stalls when no records arrive, not even in part. The other readers wait for new records, so they stall only when
 * a request has timed out and a new connection stays silent too. The library would wait for the whole timeout again.
 */
static bool
has_stalled(const struct consume *consume)
{
	if (consume->silent_ns / CLOCK_NS_PER_MS >= choose_hold_ms(consume->options) + CONSUME_RECONNECT_MS &&
	    is_broker_silent(consume))
		return true;
	return consume->options->to == OPTIONS_TO_END &&
	    consume->waited_ns / CLOCK_NS_PER_MS >= consume->options->timeout_ms + CONSUME_GRACE_MS;
}

/* Waits for something to process, or an end. Returns false when it is an end. */
static bool
wait_for_event(struct consume *consume)
{
	struct lb_wants wants = lb_source_wants(lb_subscription_source(consume->subscription));
	struct pollfd fds[] = {
		{ .fd = wants.fd, .events = wants.events },
		{ .fd = consume->sink.printer.output->fd },	/* poll reports its reader's exit without any event */
		{ .fd = tool_stop_fd(), .events = POLLIN },
	};
	int timeout_ms = earlier(wants.timeout_ms, progress_timeout_ms(&consume->sink.progress));
	bool silent = is_broker_silent(consume);
	int64_t began_ns = clock_now_ns(), waited_ns, longest_ns = CONSUME_POLL_MS * (int64_t)CLOCK_NS_PER_MS;

	if (consume->options->to == OPTIONS_TO_END || (consume->options->to == OPTIONS_TO_OFFSET && !consume->wait_said) ||
	    !consume->waiting.answered || silent)
		timeout_ms = earlier(timeout_ms, CONSUME_POLL_MS);
	poll(fds, 3, timeout_ms);
	waited_ns = clock_now_ns() - began_ns;
	consume->waited_ns += MIN(waited_ns, longest_ns);
	consume->silent_ns = silent ? consume->silent_ns + MIN(waited_ns, longest_ns) : 0;
	return fds[2].revents == 0 && (fds[1].revents & (POLLERR | POLLHUP)) == 0;
}

static bool
is_over(const struct consume *consume)
{
	return consume->stopped || consume->sink.printer.left == 0 || consume->result != TOOL_DONE;
}

static int
report_stall(const struct consume *consume)
{
	int timeout_ms = consume->options->timeout_ms;
	struct lb_error cause;

	if (lb_subscription_waiting(consume->subscription, 0, &cause) != LB_OK)
		tool_say("%s: no progress in %d ms; last error: %s", consume->topic, timeout_ms, cause.text);
	else
		tool_say("%s: no progress in %d ms; the topic was not read to the end%s", consume->topic, timeout_ms,
		    timeout_ms > CONSUME_ASKED_MS ? "" : "; use --timeout 15s to see whether the broker has a storage failure");
	return TOOL_TIMEOUT;
}

static void
note_arrivals(struct consume *consume)
{
	uint64_t arrivals = lb_subscription_progress(consume->subscription);

	if (arrivals != consume->arrivals)
		consume->waited_ns = 0;
	consume->arrivals = arrivals;
}

/* Returns TOOL_DONE at any good end. */
static int
turn(struct consume *consume)
{
	while (!is_over(consume) && wait_for_event(consume)) {
		lb_source_process(lb_subscription_source(consume->subscription));
		verb_end_lookup();
		if (is_over(consume))
			break;
		start_take_fingerprints(&consume->start);
		note_arrivals(consume);
		if (has_stalled(consume))
			return report_stall(consume);
		waiting_report(&consume->waiting, consume->subscription, consume->options, consume->waited_ns);
		say_quiet_wait(consume);
		if (consume->options->times)
			timestamps_end_turn(&consume->timestamps, consume->waiting.unreadable);
		if (progress_update(&consume->sink.progress, false) != 0)
			return TOOL_INTERNAL;
	}
	return consume->result;
}

/* A signal is the good end of what has no other one; elsewhere it comes too early. */
static int
judge_stop(const struct consume *consume)
{
	bool reached = is_over(consume) && consume->failure.code == LB_OK && !consume->sink.standard.closed;

	if (consume->sink.standard.abandoned) {
		tool_say("%s: the reader of standard output has stalled; its last record may be incomplete", consume->topic);
		return TOOL_PARTLY;
	}
	if (reached || !tool_stopped())
		return TOOL_DONE;
	if (options_is_endless(consume->options))
		return waiting_report_unread(consume->subscription) ? TOOL_REFUSED : TOOL_DONE;
	tool_say("%s: interrupted before all requested records were read", consume->topic);
	return TOOL_PARTLY;
}

/* The usual advice, a seek past the damaged record, would also skip the records that --exec-all has collected. */
static int
report_damage_after_held(const struct consume *consume)
{
	const struct lb_error *failure = &consume->failure;

	tool_say("%s", failure->text);
	tool_say("first deliver the records before it: run this command once on %s/%d with --to %" PRId64, consume->topic,
	    failure->partition, failure->offset);
	return tool_exit_code(failure->code);
}

/* Connections that came about and broke, for as long as we wait for anything, are a time-out. */
static int
judge_failure(const struct consume *consume)
{
	const struct lb_error *failure = &consume->failure;
	int result;

	if (failure->code == LB_CORRUPT_RECORD && failure->offset >= 0 &&
	    progress_is_held(&consume->sink.progress, failure->partition))
		return report_damage_after_held(consume);
	result = verb_report_failure(consume->options, failure);
	if (failure->code == LB_OFFSET_OUT_OF_RANGE && consume->options->from == OPTIONS_FROM_CHECKPOINT)
		tool_say("%s does not fit this log: check the broker's address and data, or run %s %s/%d --to earliest; "
		    "after a restore, see \"Rewind consumers\" in logbroker-consumers(7) for seek --at-most",
		    consume->options->checkpoint, verb_format_seek(consume->options, consume->options->checkpoint), consume->topic,
		    failure->partition);
	if (failure->code == LB_GAP)
		tool_say("to continue after the missing records, read with --on-gap earliest%s",
		    consume->options->read_linger_ms > 0 ? "; retention must keep records for longer than --linger" : "");
	/* With --exec-all, the position is still before the records of this run, and seek would skip them too. */
	if (failure->skipped > 0 && consume->options->checkpoint != NULL && !sink_holds_records(&consume->sink))
		tool_say("to skip only these, run %s %s/%d --to %" PRId64,
		    verb_format_seek(consume->options, consume->options->checkpoint), consume->topic, failure->partition,
		    failure->offset + failure->skipped);
	if (failure->code == LB_LOST && lb_subscription_position(consume->subscription, failure->partition) >= 0)
		return TOOL_TIMEOUT;
	return result;
}

static int
judge(struct consume *consume, int result)
{
	if (result == TOOL_DONE && consume->failure.code != LB_OK && consume->failure.code != LB_HANDLER_FAILED &&
	    !consume->sink.standard.closed)
		return judge_failure(consume);
	return result == TOOL_DONE ? judge_stop(consume) : result;
}

static int
run(struct consume *consume)
{
	struct lb_subscription_options how = subscription_options(consume);
	struct lb_error error;
	int result;

	verb_limit_lookup(consume->options);
	if (lb_subscription_open(&consume->subscription, consume->options->address, consume->topic, &how, &error) != LB_OK)
		return verb_report_not_opened(consume->options, &error);
	consume->timestamps.subscription = consume->subscription;
	start_attach(&consume->start, consume->subscription);
	lb_subscription_deliver_skips(consume->subscription);
	if (consume->options->checkpoint != NULL)
		name_reader(consume);
	if (consume->options->memory_bytes > 0)
		lb_subscription_set_memory(consume->subscription, consume->options->memory_bytes, NULL);
	if (consume->options->read_linger_ms > 0)
		lb_subscription_set_linger(consume->subscription, consume->options->read_linger_ms, NULL);
	if (sink_grows_fetches(&consume->sink))
		lb_subscription_grow_fetches(consume->subscription);
	result = turn(consume);
	verb_end_lookup();
	if (start_finish(&consume->start) != 0)
		result = TOOL_INTERNAL;
	if (sink_flush(&consume->sink) != 0)
		result = TOOL_INTERNAL;
	result = judge(consume, result);
	lb_subscription_free(consume->subscription);
	return sink_finish(&consume->sink, consume->topic, result);
}

int
verb_consume(const struct options *options)
{
	struct consume consume = { .options = options };
	int result = read_operand(&consume, options->operands[0]);

	if (result != TOOL_DONE)
		return result;
	result = sink_open(&consume.sink, options, consume.topic, &consume.timestamps);
	if (result == TOOL_DONE)
		result = select_partitions(&consume);
	if (result != TOOL_DONE)
		goto end;
	process_raise_descriptor_limit();	/* each partition may need a connection */
	if (tool_catch_stop() != 0)
		tool_say("cannot catch signals: %s", tool_explain(errno));
	consume.timestamps = (struct timestamps){ .options = options, .topic = consume.topic,
		.output = consume.sink.printer.output };
	consume.start = (struct start){ .options = options, .topic = consume.topic, .selection = consume.selection,
		.progress = &consume.sink.progress };
	result = run(&consume);
	timestamps_reset(&consume.timestamps);
end:
	free(consume.partitions);
	sink_close(&consume.sink);
	return result;
}
