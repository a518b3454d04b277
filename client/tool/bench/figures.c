/*
 * The result of bench, as text with a histogram or as one line of JSON.
 */
#include "client/tool/bench/figures.h"

#include <sys/param.h>

#include <inttypes.h>
#include <unistd.h>

#include "client/shared/output.h"
#include "client/shared/tool.h"
#include "common/clock.h"

static const char *const acks[] = { [LB_ACK_NONE] = "none", [LB_ACK_WRITTEN] = "written", [LB_ACK_FORCED] = "forced" };

static const struct percentile {
	const char *label, *key;
	int per_mille;
} percentiles[] = { { "p50", "p50_ms", 500 }, { "p90", "p90_ms", 900 }, { "p99", "p99_ms", 990 }, { "p99.9", "p999_ms", 999 },
	{ "max", "max_ms", 1000 }, { NULL, NULL, 0 } };

/* A row of the histogram. The limits are 1, 2, 5, 10, 20 ... microseconds. */
struct row {
	int step;
	int64_t limit_ns, count;
	int64_t total;		/* samples in this row and all earlier ones */
};

/* Walks from the first row with samples to the last one. `row` must be zeroed before the first call. */
static bool
find_next_row(const struct tally *tally, struct row *row)
{
	if (row->total == tally->samples)
		return false;
	do {
		row->limit_ns = MAX(row->step % 3 == 2 ? row->limit_ns / 2 * 5 : row->limit_ns * 2, CLOCK_NS_PER_US);
		row->step++;
		row->count = tally_count_below(tally, row->limit_ns) - row->total;
		row->total += row->count;
	} while (row->total == 0);
	return true;
}

static double
divide(int64_t amount, int64_t by)
{
	return (double)amount / (double)MAX(by, 1);
}

static int
choose_decimals(double megabytes)
{
	return megabytes < 1 ? 3 : 1;
}

/* Returns what the answers meant, which may be more than the requests asked for. */
static enum lb_ack
find_ack(const struct trial *trial)
{
	enum lb_ack asked = trial->plan->options.ack;

	return asked == LB_ACK_WRITTEN && trial->visibility == TRIAL_DURABLE ? LB_ACK_FORCED : asked;
}

static const char *
explain_ack(const struct trial *trial)
{
	if (find_ack(trial) == LB_ACK_NONE)
		return "the broker did not answer";
	if (find_ack(trial) == LB_ACK_FORCED)
		return "the broker answered after the flush";
	if (trial->visibility == TRIAL_WRITTEN)
		return "the broker answered before the flush";
	return "the broker answered after the flush if the topic has visibility = durable";
}

static void
print_text_plan(struct output *output, const struct trial *trial)
{
	const struct plan *plan = trial->plan;
	const struct options *options = &plan->options;

	output_print(output, "%-13s %s, %d partition%s, %d %s%s\n", plan->mode_name, plan->topic, plan->partition_count,
	    tool_plural(plan->partition_count), options->connections, plan->senders > 0 ? "connection" : "reader",
	    tool_plural(options->connections));
	if (plan->senders > 0) {
		output_print(output, "requests      %d x %d B, up to %d in flight per connection\n", options->batch_records,
		    options->record_bytes, options->in_flight);
		output_print(output, "ack           %s: %s\n", acks[find_ack(trial)], explain_ack(trial));
	}
	if (plan->receivers > 0)
		output_print(output, "fetches       up to %d B\n", options->max_bytes);
	if (options->rate > 0)
		output_print(output, "schedule      %d records/s\n", options->rate);
}

static void
print_text_latency(struct output *output, const struct tally *tally, const char *title)
{
	static const char bar[] = "########################################";

	output_print(output, "%-12s", title);
	for (const struct percentile *p = percentiles; p->label != NULL; p++)
		output_print(output, "  %s %.3f", p->label, divide(tally_percentile_ns(tally, p->per_mille), CLOCK_NS_PER_MS));
	output_print(output, "\n\n");
	for (struct row row = { 0 }; find_next_row(tally, &row);)
		output_print(output, "  < %5g ms %10" PRId64 " %5.1f%% |%.*s\n", divide(row.limit_ns, CLOCK_NS_PER_MS), row.count,
		    100 * divide(row.count, tally->samples), (int)howmany(row.count * (int)(sizeof(bar) - 1), tally->samples), bar);
}

static void
print_text(struct output *output, const struct trial *trial)
{
	const struct tally *tally = &trial->tally;
	double seconds = divide(trial->elapsed_ns, CLOCK_NS_PER_S), megabytes = divide(tally->bytes, 1000000);

	print_text_plan(output, trial);
	output_print(output, "total         %" PRId64 " record%s, %.*f MB in %.3f s%s\n", tally->records,
	    tool_plural(tally->records),
	    choose_decimals(megabytes), megabytes, seconds, trial->exit_code == TOOL_DONE ? "" : " (ended early)");
	output_print(output, "throughput    %.0f records/s, %.*f MB/s\n", (double)tally->records / seconds,
	    choose_decimals(megabytes / seconds), megabytes / seconds);
	if (tally->whole_seconds > 0)
		output_print(output, "worst second  %" PRId64 " records/s\n", tally->worst_second_records);
	output_print(output, "client CPU    %.0f%% of one core\n", 100 * divide(trial->cpu_ns, trial->elapsed_ns));
	if (tally->samples > 0)
		print_text_latency(output, tally, trial->plan->mode == PLAN_FETCH ? "ms per batch" : "latency, ms");
}

static void
print_json_plan(struct output *output, const struct trial *trial)
{
	const struct plan *plan = trial->plan;
	const struct options *options = &plan->options;

	output_print(output, "{\"mode\":\"%s\",\"topic\":\"%s\",\"partitions\":%d,\"connections\":%d", plan->mode_name, plan->topic,
	    plan->partition_count, options->connections);
	if (plan->senders > 0)
		output_print(output, ",\"record_bytes\":%d,\"batch_records\":%d,\"in_flight\":%d,\"ack\":\"%s\",\"rate\":%d",
		    options->record_bytes, options->batch_records, options->in_flight, acks[find_ack(trial)], options->rate);
	if (plan->receivers > 0)
		output_print(output, ",\"max_bytes\":%d", options->max_bytes);
}

static void
print_json_number(struct output *output, const char *key, bool known, int decimals, double value)
{
	if (known)
		output_print(output, ",\"%s\":%.*f", key, decimals, value);
	else
		output_print(output, ",\"%s\":null", key);
}

static void
print_json(struct output *output, const struct trial *trial)
{
	const struct tally *tally = &trial->tally;
	double seconds = divide(trial->elapsed_ns, CLOCK_NS_PER_S);

	print_json_plan(output, trial);
	output_print(output, ",\"complete\":%s,\"seconds\":%.6f,\"records\":%" PRId64 ",\"bytes\":%" PRId64
	    ",\"records_per_s\":%.1f,\"bytes_per_s\":%.0f", trial->exit_code == TOOL_DONE ? "true" : "false", seconds,
	    tally->records, tally->bytes, (double)tally->records / seconds, (double)tally->bytes / seconds);
	print_json_number(output, "worst_second_records", tally->whole_seconds > 0, 0, (double)tally->worst_second_records);
	output_print(output, ",\"client_cpu_seconds\":%.6f,\"unsent_records\":%" PRId64 ",\"foreign_records\":%" PRId64,
	    divide(trial->cpu_ns, CLOCK_NS_PER_S), trial->unsent_records, trial->foreign_records);
	for (const struct percentile *p = percentiles; p->label != NULL; p++)
		print_json_number(output, p->key, tally->samples > 0, 4,
		    divide(tally_percentile_ns(tally, p->per_mille), CLOCK_NS_PER_MS));
	output_print(output, ",\"histogram\":[");
	for (struct row row = { 0 }; find_next_row(tally, &row);)
		output_print(output, "{\"below_ms\":%g,\"count\":%" PRId64 "}%s", divide(row.limit_ns, CLOCK_NS_PER_MS), row.count,
		    row.total < tally->samples ? "," : "");
	output_print(output, "]}\n");
}

int
figures_print(const struct trial *trial)
{
	struct output output;
	int code;

	if (output_open(&output, STDOUT_FILENO) != 0)
		return TOOL_INTERNAL;
	if (trial->plan->options.output == OPTIONS_OUTPUT_TEXT)
		print_text(&output, trial);
	else
		print_json(&output, trial);
	output_flush(&output);
	code = output.failed ? TOOL_INTERNAL : TOOL_DONE;
	output_free(&output);
	return code;
}
