/*
 * `logbroker bench`: makes a plan, connects, runs the load in one thread, and prints the figures.
 */
#include <sys/param.h>

#include <inttypes.h>
#include <time.h>

#include "client/tool/bench/figures.h"
#include "client/tool/bench/receivers.h"
#include "client/tool/bench/senders.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"

enum { TICK_NS = CLOCK_NS_PER_S / 4 };	/* interval of the progress line and the timeout check */
enum { SHORT_LOG_MB = 100 };

static int64_t
read_cpu_ns(void)
{
	struct timespec used = { 0 };

	clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
	return (int64_t)used.tv_sec * CLOCK_NS_PER_S + used.tv_nsec;
}

/* The library times out a request, but a subscription waits for records without a limit. */
static void
check_progress(struct trial *trial, const struct senders *senders, int64_t now_ns)
{
	const struct plan *plan = trial->plan;
	bool awaited = plan->mode == PLAN_FETCH || (senders->in_flight == 0 && trial->tally.records < trial->sent_records);

	tool_show_progress("%" PRId64 " s, %" PRId64 " records", (now_ns - trial->start_ns) / CLOCK_NS_PER_S, trial->tally.records);
	if (!trial_may_continue(trial) || !awaited || (now_ns - trial->progress_ns) / CLOCK_NS_PER_MS < plan->options.timeout_ms)
		return;
	tool_say("%s: no records arrived for %g s; see logbroker status", plan->topic, plan->options.timeout_ms / 1000.0);
	trial->exit_code = TOOL_TIMEOUT;
}

/* Returns INT64_MAX when fetch has read enough. */
static int64_t
find_fetch_end(const struct trial *trial, int64_t now_ns)
{
	int64_t end_ns = trial->start_ns + trial->plan->duration_ns;

	return now_ns < end_ns && trial->tally.records < trial->plan->options.count ? end_ns : INT64_MAX;
}

static void
run_load(struct trial *trial, struct senders *senders, struct receiver *receivers)
{
	int64_t tick_ns = trial->start_ns + TICK_NS;

	while (trial_may_continue(trial)) {
		int64_t now_ns = clock_now_ns();
		int64_t next_ns = trial->plan->mode == PLAN_FETCH ? find_fetch_end(trial, now_ns) :
		    senders_send_due(senders, now_ns);

		if (next_ns == INT64_MAX && senders->in_flight == 0 && trial->tally.records >= trial->sent_records) {
			senders_finish(senders);
			return;
		}
		trial_turn(trial, MIN(next_ns, tick_ns));
		if (now_ns >= tick_ns) {
			receivers_note_progress(receivers, trial, now_ns);
			check_progress(trial, senders, now_ns);
			tick_ns = now_ns + TICK_NS;
		}
	}
}

static void
measure_load(struct trial *trial, struct senders *senders, struct receiver *receivers)
{
	int64_t cpu_ns = read_cpu_ns();

	if (trial->plan->senders > 0)
		tool_say("writing test records to %s; they stay in the topic until retention removes them", trial->plan->topic);
	trial->start_ns = trial->progress_ns = clock_now_ns();
	run_load(trial, senders, receivers);
	trial->elapsed_ns = clock_now_ns() - trial->start_ns;
	trial->cpu_ns = read_cpu_ns() - cpu_ns;
	tally_add_records(&trial->tally, trial->elapsed_ns, 0, 0);
}

static bool
is_short_log_repeated(const struct trial *trial)
{
	const struct plan *plan = trial->plan;
	const struct tally *tally = &trial->tally;
	int64_t stored_records = 0;

	for (int32_t i = 0; i < plan->partition_count; i++)
		stored_records += plan->partitions[i].high_watermark - plan->partitions[i].log_start_offset;
	return tally->records / plan->receivers > stored_records &&
	    tally->bytes / tally->records * stored_records / 1000000 < SHORT_LOG_MB;
}

/* Names the conditions that make the figures easy to misread. */
static void
report_caveats(const struct trial *trial)
{
	const struct plan *plan = trial->plan;

	if (plan->mode == PLAN_FETCH && is_short_log_repeated(trial))
		tool_say("%s was read repeatedly, and each pass reconnects; for full speed, read a log of %d MB or more",
		    plan->topic, SHORT_LOG_MB);
	if (plan->senders > 0 && plan->senders < plan->group_count)
		tool_say("moving connections between the workers of %s is slow; use --connections %d or more, or -p", plan->topic,
		    plan->group_count);
	if (plan->mode == PLAN_E2E && plan->options.ack == LB_ACK_FORCED)
		tool_say("e2e latency includes the flush unless %s has visibility = written; -a does not change that", plan->topic);
	if (plan->options.ack_given && plan->options.ack == LB_ACK_WRITTEN && trial->visibility == TRIAL_DURABLE)
		tool_say("%s is durable, so -a written also waits for the flush; "
		    "to measure without it, use a topic with visibility = written", plan->topic);
}

/* Returns the exit code. */
static int
report_result(struct trial *trial)
{
	tool_clear_progress();
	if (trial->exit_code == TOOL_DONE && tool_stopped()) {
		tool_say("interrupted");
		trial->exit_code = TOOL_PARTLY;
	}
	if (trial->elapsed_ns > 0 && figures_print(trial) != TOOL_DONE)
		return TOOL_INTERNAL;
	if (trial->unsent_records > 0)
		tool_say("the rate was not reached (%" PRId64 " record%s not sent); lower --rate, "
		    "or raise --batch-records or --in-flight", trial->unsent_records, tool_plural(trial->unsent_records));
	if (trial->foreign_records > 0)
		tool_say("ignored %" PRId64 " record%s from other producers in %s; their load affects the figures",
		    trial->foreign_records, tool_plural(trial->foreign_records), trial->plan->topic);
	if (trial->tally.records > 0)
		report_caveats(trial);
	return trial->exit_code;
}

static int
run_plan(const struct plan *plan)
{
	struct trial trial;
	struct senders senders;
	struct receiver *receivers;
	int code;

	trial_open(&trial, plan);
	senders_open(&senders, &trial);
	receivers = receivers_open(&trial);
	if (trial_may_continue(&trial))
		measure_load(&trial, &senders, receivers);
	code = report_result(&trial);
	receivers_close(receivers, plan);
	senders_close(&senders);
	trial_close(&trial);
	return code;
}

int
verb_bench(const struct options *options)
{
	struct plan plan;
	int code = plan_make(&plan, options);

	if (code == TOOL_DONE)
		code = run_plan(&plan);
	plan_free(&plan);
	return code;
}
