/*
 * The library batches and sends the records, and reports each outcome in a callback. The first record that is not acknowledged
 * ends the run. After a refusal, the records that the library already has are still sent and counted. After an unknown outcome
 * or a failure to send, the callback frees the producer, so that nothing is sent over a new connection.
 * A clean restart of the broker is not a failure: the library resends the requests that were not executed. With --retry, a crash
 * is not a failure either.
 * With --on-bad-record skip, a record that is too large or malformed is only counted.
 */
#include "client/tool/produce/account.h"

#include <inttypes.h>
#include <stdio.h>

#include "client/tool/produce/underway.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

enum { ACCOUNT_SKIPS_NAMED = 10 };	/* further skips get at most one message per second */
enum { ACCOUNT_OUTAGE_S = 5 };

/* The run that account_take_receipt updates. Reading it from each record's context would cost a cache miss per record. */
static struct produce *running;

void
account_set_running(struct produce *produce)
{
	running = produce;
}

static void
print_offset(struct produce *produce, int32_t partition, int64_t offset)
{
	struct output *output = &produce->offsets;

	switch (produce->options->output) {
	case OPTIONS_OUTPUT_TEXT:
		output_print(output, "%d\t%" PRId64 "\n", partition, offset);
		break;
	case OPTIONS_OUTPUT_JSON:
		output_print(output, "%s{\"partition\":%d,\"offset\":%" PRId64 "}", produce->acknowledged == 0 ? "" : ",\n",
		    partition, offset);
		break;
	default:
		output_print(output, "{\"partition\":%d,\"offset\":%" PRId64 "}\n", partition, offset);
	}
}

void
account_acknowledge(struct produce *produce, int32_t partition, int64_t offset)
{
	if (produce->options->offsets)
		print_offset(produce, partition, offset);
	produce->acknowledged++;
}

void
account_note_skip(struct produce *produce, const char *where, const char *problem)
{
	int64_t now_ns = clock_now_ns();

	if (++produce->skipped > ACCOUNT_SKIPS_NAMED && now_ns - produce->skip_said_ns < CLOCK_NS_PER_S)
		return;
	produce->skip_said_ns = now_ns;
	tool_say("%s: %s; skipped (%" PRId64 " so far)", where, problem, produce->skipped);
}

static void
skip_refused(struct produce *produce, const struct underway_record *record)
{
	char problem[128];

	snprintf(problem, sizeof(problem), "record %" PRId64 " with %zu bytes is too large for this broker", record->number,
	    record->bytes);
	account_note_skip(produce, produce->topic_name, problem);
	produce->refused++;
}

/* STORAGE_FAILURE does not show if a write or only its flush has failed. The protocol treats an unknown code like it. */
bool
account_may_be_stored(int code)
{
	return code == LB_OUTCOME_UNKNOWN || code == LB_STORAGE_FAILURE || code > LB_OFFSET_MISMATCH;
}

void
account_say_refusal(struct produce *produce)
{
	const struct refusal *refusal = &produce->refusal;
	char last[32] = "", largest[96] = "";

	if (refusal->code == LB_OK)
		return;
	if (refusal->count > 1)
		snprintf(last, sizeof(last), " to %" PRId64, refusal->last);
	if (refusal->code == LB_RECORD_TOO_LARGE)
		snprintf(largest, sizeof(largest), "; the largest is record %" PRId64 " with %zu bytes", refusal->largest_number,
		    refusal->largest);
	tool_say("%s: topic %s partition %d: %" PRId64 " record%s %s, input record%s %" PRId64 "%s%s",
	    lb_code_name(refusal->code), produce->topic_name, refusal->partition, refusal->count, tool_plural(refusal->count),
	    account_may_be_stored(refusal->code) ? "failed" : "refused", tool_plural(refusal->count), refusal->first, last,
	    refusal->code == LB_STORAGE_FAILURE ? "; the disk may be full or failing; the broker's log says why" : largest);
	produce->refusal.code = LB_OK;
}

static void
note_refusal(struct produce *produce, const struct underway_record *record, int32_t partition, int code)
{
	struct refusal *refusal = &produce->refusal;

	if (account_may_be_stored(code))
		produce->doubtful++;
	else
		produce->refused++;
	/* Access rules apply to the whole topic, so report the refusal only once. */
	if (code == LB_ACCESS_DENIED) {
		if (!produce->denied)
			tool_say("%s: topic %s: this client is not in allow_write in broker.ini; "
			    "user: and group: match only on a Unix socket", lb_code_name(code), produce->topic_name);
		produce->denied = true;
		return;
	}
	if (refusal->code != code || refusal->partition != partition)
		account_say_refusal(produce);
	if (refusal->code == LB_OK)
		*refusal = (struct refusal){ .code = code, .partition = partition, .first = record->number };
	refusal->count++;
	refusal->last = record->number;
	if (record->bytes > refusal->largest) {
		refusal->largest = record->bytes;
		refusal->largest_number = record->number;
	}
}

/* Reports when a wait for space begins and ends. `code` is that of lb_producer_waiting. */
static void
say_wait_for_space(struct produce *produce, enum lb_code code, const struct lb_error *cause)
{
	if (code == LB_STORAGE_FAILURE && !produce->waits_for_space) {
		produce->waits_for_space = true;
		tool_say("%s: waiting for space: %s", produce->topic_name, cause->text);
	} else if (code == LB_OK && produce->waits_for_space && produce->producer != NULL && produce->failure.code == LB_OK) {
		produce->waits_for_space = false;
		produce->retried = lb_producer_retried(produce->producer);
		tool_say("%s: the broker takes records again; %" PRIu64 " record%s resent; "
		    "they can be duplicates only if a flush failed or the broker crashed",
		    produce->topic_name, produce->retried, produce->retried == 1 ? " was" : "s were");
	}
}

/* A restart of the broker is routine, so only a silent or a long outage is reported. */
static void
say_outage(struct produce *produce)
{
	struct lb_error cause;
	enum lb_code code = lb_producer_waiting(produce->producer, &cause);

	say_wait_for_space(produce, code, &cause);
	if (code == LB_OK || code == LB_STORAGE_FAILURE) {
		produce->outage_due_ns = 0;
		return;
	}
	if (produce->outage_due_ns == 0)
		produce->outage_due_ns = clock_now_ns() + (code == LB_TIMED_OUT ? 0 : ACCOUNT_OUTAGE_S * (int64_t)CLOCK_NS_PER_S);
	if (clock_now_ns() < produce->outage_due_ns)
		return;
	produce->outage_due_ns = INT64_MAX;
	tool_say("waiting for the broker: %s", cause.text);
}

void
account_say_retried(struct produce *produce)
{
	uint64_t retried = produce->producer == NULL ? 0 : lb_producer_retried(produce->producer);

	say_outage(produce);
	if (retried <= produce->retried || produce->waits_for_space)
		return;
	tool_say("%s: connection lost, sending again; %" PRIu64 " record%s may be doubled so far", produce->topic_name, retried,
	    retried == 1 ? "" : "s");
	produce->retried = retried;
}

void
account_give_up(struct produce *produce)
{
	struct lb_producer *producer = produce->producer;

	account_say_retried(produce);
	produce->producer = NULL;
	lb_producer_free(producer);
}

static void
note_failure(struct produce *produce, const struct underway_record *record, int32_t partition, const struct lb_error *error)
{
	if (error->code == LB_RECORD_TOO_LARGE && produce->options->skip_bad_records) {
		skip_refused(produce, record);
		return;
	}
	if (produce->failure.code == LB_OK)
		produce->failure = *error;
	if (error->code > 0) {
		note_refusal(produce, record, partition, error->code);
		return;
	}
	if (error->code == LB_OUTCOME_UNKNOWN) {
		if (produce->unknown++ == 0 || record->number < produce->first_unknown)
			produce->first_unknown = record->number;
	} else {
		produce->not_sent++;
	}
	account_give_up(produce);
}

void
account_take_receipt(void *context, const struct lb_receipt *receipt, const struct lb_error *error)
{
	struct underway_record *record = context;
	struct produce *produce = running;

	if (error != NULL)
		note_failure(produce, record, receipt->partition, error);
	else
		account_acknowledge(produce, receipt->partition, receipt->base_offset);
	underway_give_back(produce->underway, record);
}

int64_t
account_outstanding(const struct produce *produce)
{
	return produce->accepted - produce->acknowledged - produce->refused - produce->doubtful - produce->unknown -
	    produce->not_sent;
}

/* Prints the totals of a run that has failed or was interrupted. */
static void
say_totals(const struct produce *produce)
{
	int64_t not_sent = produce->not_sent + produce->record_number - produce->accepted;

	if (produce->options->ack == LB_ACK_NONE) {
		tool_say("%" PRId64 " record%s sent without acknowledgement (-a none), %" PRId64 " read and not sent",
		    produce->acknowledged + produce->unknown, tool_plural(produce->acknowledged + produce->unknown), not_sent);
		return;
	}
	/* Scripts read this line to resume, so its form is fixed. */
	tool_say("%" PRId64 " records acknowledged, %" PRId64 " refused, %" PRId64 " sent without an answer, "
	    "%" PRId64 " read and not sent", produce->acknowledged, produce->refused, produce->doubtful + produce->unknown,
	    not_sent);
	if (produce->doubtful > 0)
		tool_say("the failed records count as sent without an answer, because they may or may not be in the log");
	if (produce->unknown > 0)
		tool_say("the first without an answer is input record %" PRId64 "; it may or may not be in the log",
		    produce->first_unknown);
	if (produce->unknown > 0 && !produce->options->retry)
		tool_say("--retry sends such records again, at the risk of doubling them");
}

int
account_judge(struct produce *produce)
{
	bool delivered = produce->acknowledged + produce->unknown > 0;
	int code = produce->failure.code, result;

	if (produce->skipped > 0)
		tool_say("%s: %" PRId64 " bad record%s skipped", produce->topic_name, produce->skipped,
		    tool_plural(produce->skipped));
	if (code == LB_OK && produce->ended)
		return produce->skipped > 0 ? TOOL_PARTLY : TOOL_DONE;
	if (code == LB_OK && !produce->input_bad)
		tool_say("%s: interrupted before the end of the input", produce->topic_name);
	if (code == LB_STORAGE_FAILURE && !produce->options->wait_for_space)
		tool_say("to wait while the disk is full, use --retry --wait-for-space");
	if (produce->wait_stopped)
		tool_say("%s: stopped while waiting for %s", produce->topic_name,
		    produce->waits_for_space ? "space" : "the broker");
	result = code < 0 && !produce->wait_stopped ? verb_report_failure(produce->options, &produce->failure) :
	    tool_exit_code(code);
	say_totals(produce);
	if (code == LB_OK)
		return delivered || !produce->input_bad ? TOOL_PARTLY : TOOL_USAGE;
	return code < 0 && (delivered || code == LB_CLOSED) ? TOOL_PARTLY : result;
}
