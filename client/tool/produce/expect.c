/* The conditional append of `logbroker produce`; see expect.h. */
#include "client/tool/produce/expect.h"

#include <inttypes.h>
#include <stdlib.h>

#include "client/tool/cli/verb.h"
#include "common/clock.h"
#include "common/codec.h"

enum { EXPECT_POLL_MS = 100 };

/* The arrays fit the largest request. Only the pages in use take memory. */
struct expect {
	struct produce *produce;
	struct lb_connection *connection;
	bool waiting;
	struct lb_error error;	/* of the last request */
	int64_t end;		/* from the last METADATA; -1: unknown */
	size_t used_bytes, count;
	struct lb_payload records[LB_FRAME_MAX_BYTES / (CODEC_LENGTH_BYTES + 1)];
	uint8_t payloads[LB_FRAME_MAX_BYTES];
};

struct expect *
expect_new(struct produce *produce)
{
	struct expect *expect = calloc(1, sizeof(*expect));

	if (expect != NULL)
		expect->produce = produce;
	return expect;
}

void
expect_free(struct expect *expect)
{
	if (expect != NULL)
		lb_connection_free(expect->connection);
	free(expect);
}

bool
expect_add(struct expect *expect, const void *payload, size_t bytes)
{
	size_t overhead_bytes = codec_produce_overhead_bytes(strlen(expect->produce->topic_name), true, expect->count + 1);

	if (overhead_bytes + expect->used_bytes + bytes > LB_FRAME_MAX_BYTES)
		return false;
	expect->records[expect->count++] =
	    (struct lb_payload){ memcpy(expect->payloads + expect->used_bytes, payload, bytes), bytes };
	expect->used_bytes += bytes;
	return true;
}

static void
note_answer(struct expect *expect, const struct lb_error *error)
{
	expect->waiting = false;
	expect->error = error != NULL ? *error : (struct lb_error){ .code = LB_OK };
}

static void
take_metadata(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct expect *expect = context;
	struct produce *produce = expect->produce;
	const struct lb_topic_metadata *topic = error == NULL ? lb_metadata_find(metadata, produce->topic_name) : NULL;

	produce->partition_count = topic != NULL ? topic->partition_count : 0;
	if (topic != NULL && produce->fixed_partition < topic->partition_count)
		expect->end = topic->partitions[produce->fixed_partition].high_watermark;
	lb_metadata_free(metadata);
	note_answer(expect, error);
}

static void
take_produced(void *context, const struct lb_produced *produced, const struct lb_error *error)
{
	struct expect *expect = context;

	for (size_t i = 0; error == NULL && i < expect->count; i++)
		account_acknowledge(expect->produce, expect->produce->fixed_partition, produced->base_offset + (int64_t)i);
	note_answer(expect, error);
}

/* Waits for the request that was just submitted. If it is `stoppable`, a signal ends the wait by closing the connection. */
static void
await_answer(struct expect *expect, bool stoppable)
{
	int64_t since_ns = clock_now_ns();

	for (expect->waiting = true; expect->waiting;) {
		lb_source_poll(lb_connection_source(expect->connection), EXPECT_POLL_MS);
		if (!tool_stopped() || !stoppable) {
			since_ns = clock_now_ns();
		} else if (expect->waiting && (clock_now_ns() - since_ns) / CLOCK_NS_PER_MS >= ACCOUNT_STOP_MS) {
			lb_connection_free(expect->connection);
			expect->connection = NULL;
		}
	}
}

static void
ask_end(struct expect *expect)
{
	expect->end = -1;
	if (lb_connection_submit_describe(expect->connection, &expect->produce->topic_name, 1, take_metadata, expect,
	    &expect->error) == LB_OK)
		await_answer(expect, true);
}

/*
 * Connects and requests METADATA. That request also makes the broker send a closing frame when it stops or refuses a large frame.
 * The closing frame proves that the broker has not executed the append.
 */
enum lb_code
expect_connect(struct produce *produce, int left_ms, struct lb_error *error)
{
	struct expect *expect = produce->expect;
	struct lb_connection_options how = lb_connection_defaults();

	(void)left_ms;	/* the append needs the whole timeout on the same connection */
	how.timeout_ms = produce->options->timeout_ms;
	lb_connection_free(expect->connection);
	if (lb_connection_open(&expect->connection, produce->options->address, &how, error) != LB_OK)
		return error->code;
	lb_connection_limit_silence(expect->connection);
	ask_end(expect);
	*error = expect->connection != NULL ? expect->error :
	    (struct lb_error){ .code = LB_TIMED_OUT, .text = "stopped while waiting for the broker; nothing was written" };
	return error->code;
}

/* The refusal has no body, so this asks for the log end with METADATA. The exit status does not depend on the answer. */
static int
report_mismatch(struct expect *expect)
{
	const struct options *options = expect->produce->options;

	ask_end(expect);
	if (expect->end < 0)
		tool_say("OFFSET_MISMATCH: %s/%d: nothing was written at offset %" PRId64 "; the end is unknown: %s",
		    options->operands[0], options->partition, options->expected_offset,
		    expect->error.code != LB_OK ? expect->error.text : "the partition is closed");
	else
		tool_say("OFFSET_MISMATCH: %s/%d: nothing was written at offset %" PRId64 "; the end is now %" PRId64 "%s",
		    options->operands[0], options->partition, options->expected_offset, expect->end,
		    expect->end == options->expected_offset ? ", but other records were not readable yet; try again" :
		    expect->end > options->expected_offset ?
		    "; after an earlier attempt, check if the record at that offset is yours" : "");
	return TOOL_MISMATCH;
}

static int
report_outcome(struct expect *expect)
{
	const struct options *options = expect->produce->options;
	int code = expect->error.code, result;

	if (code == LB_OK || code == LB_OFFSET_MISMATCH)
		return code == LB_OK ? TOOL_DONE : report_mismatch(expect);
	result = verb_report_failure(options, &expect->error);
	if (account_may_be_stored(code))
		tool_say("the outcome is unknown; repeat the same append until %s/%d has a record at offset %" PRId64
		    ", then check if that record is yours", options->operands[0], options->partition, options->expected_offset);
	else
		tool_say("nothing was written%s", code == LB_UNSUPPORTED_VERSION ?
		    "; the broker does not support --expect" :
		    code == LB_RECORD_TOO_LARGE ?
		    "; with --expect, the whole input must fit 8 MiB and the broker's max_frame_bytes" : "");
	return result;
}

int
expect_append(struct expect *expect)
{
	const struct options *options = expect->produce->options;

	if (expect->count == 0) {
		tool_say("the input is empty; --expect needs at least one record");
		return TOOL_USAGE;
	}
	if (tool_stopped()) {
		tool_say("%s: interrupted; nothing was written", options->operands[0]);
		return TOOL_PARTLY;
	}
	if (lb_connection_submit_produce_at(expect->connection, options->operands[0], options->partition, options->expected_offset,
	    options->ack, expect->records, expect->count, take_produced, expect, &expect->error) == LB_OK)
		await_answer(expect, options->timeout_ms == OPTIONS_TIMEOUT_OFF_MS);
	return report_outcome(expect);
}
