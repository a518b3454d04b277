/*
 * Completes and checks the options of bench.
 */
#include "client/tool/bench/plan.h"

#include <sys/param.h>

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "client/tool/bench/stamp.h"
#include "client/tool/cli/verb.h"
#include "common/clock.h"
#include "common/codec.h"
#include "common/process.h"

enum {
	MIB = 1024 * 1024,
	BUFFERS_MAX_BYTES = 1024 * MIB,
	BUFFERS_DEFAULT_BYTES = 64 * MIB,	/* the default of --in-flight stays within this */
	SPARE_FILES = 16,
};

static const char *
find_misuse(enum plan_mode mode, const struct options *options)
{
	if (mode == PLAN_MODES)
		return "the mode must be produce, fetch or e2e";
	if (mode == PLAN_FETCH && (options->record_bytes > 0 || options->batch_records > 0 || options->ack_given ||
	    options->in_flight > 0 || options->rate > 0))
		return "--record-size, --batch-records, -a, --in-flight and --rate are for produce and e2e";
	if (mode == PLAN_PRODUCE && options->max_bytes > 0)
		return "--max-bytes is for fetch and e2e";
	if (mode == PLAN_E2E && options->record_bytes > 0 && options->record_bytes < STAMP_BYTES)
		return "--record-size must be at least 10, because each record carries its time";
	return NULL;
}

static int
read_operands(struct plan *plan)
{
	static const char *const modes[PLAN_MODES] = { "produce", "fetch", "e2e" };
	const char *misuse;

	plan->mode_name = plan->options.operands[0];
	plan->topic = plan->options.operands[1];
	while (plan->mode < PLAN_MODES && strcmp(plan->mode_name, modes[plan->mode]) != 0)
		plan->mode++;
	misuse = find_misuse(plan->mode, &plan->options);
	if (misuse == NULL)
		return tool_topic_valid(plan->topic, "choose a partition with -p N") ? TOOL_DONE : TOOL_USAGE;
	tool_say("bench %s: %s", plan->mode_name, misuse);
	return TOOL_USAGE;
}

static int
compare_partitions(const void *left, const void *right)
{
	const struct lb_partition_metadata *a = left, *b = right;

	if (a->group != b->group)
		return a->group < b->group ? -1 : 1;
	return a->partition - b->partition;
}

static int32_t
find_group_end(const struct plan *plan, int32_t first)
{
	int32_t end = first + 1;

	while (end < plan->partition_count && plan->partitions[end].group == plan->partitions[first].group)
		end++;
	return end;
}

static int
choose_partitions(struct plan *plan, const struct lb_topic_metadata *topic)
{
	int32_t first = MAX(plan->options.partition, 0);

	if (first >= topic->partition_count) {
		tool_say("%s has no partition %d; choose one from 0 to %d", plan->topic, first, topic->partition_count - 1);
		return TOOL_REFUSED;
	}
	plan->partition_count = plan->options.partition < 0 ? topic->partition_count : 1;
	plan->partitions = calloc((size_t)plan->partition_count, sizeof(*plan->partitions));
	if (plan->partitions == NULL) {
		tool_say("out of memory");
		return TOOL_INTERNAL;
	}
	memcpy(plan->partitions, topic->partitions + first, (size_t)plan->partition_count * sizeof(*plan->partitions));
	qsort(plan->partitions, (size_t)plan->partition_count, sizeof(*plan->partitions), compare_partitions);
	for (int32_t i = 0; i < plan->partition_count; i = find_group_end(plan, i))
		plan->group_count++;
	return TOOL_DONE;
}

int64_t
plan_count_request_bytes(const struct options *options)
{
	return (int64_t)codec_produce_overhead_bytes(CODEC_TOPIC_NAME_MAX, false, (size_t)options->batch_records) +
	    options->batch_records * (int64_t)options->record_bytes;
}

static void
set_default(int32_t *option, int64_t value)
{
	if (*option == 0)
		*option = (int32_t)MAX(value, 1);
}

static void
set_defaults(struct plan *plan)
{
	struct options *options = &plan->options;

	if (plan->mode == PLAN_E2E)
		set_default(&options->rate, 1000);
	if (options->count == INT64_MAX)
		set_default(&options->duration_ms, 5000);
	set_default(&options->connections, plan->mode == PLAN_FETCH ? 1 : plan->group_count);
	set_default(&options->max_bytes, MIB);
	set_default(&options->record_bytes, 100);
	set_default(&options->batch_records,
	    MIN(options->rate > 0 ? 1 : 100,
	    MIN(MIB / 4, plan->max_record_bytes) / (options->record_bytes + (int)sizeof(int32_t))));
	set_default(&options->in_flight,
	    MIN(options->rate > 0 ? 128 : 8, BUFFERS_DEFAULT_BYTES / options->connections / plan_count_request_bytes(options)));
	plan->duration_ns = options->duration_ms > 0 ? options->duration_ms * (int64_t)CLOCK_NS_PER_MS : PLAN_NEVER_NS;
	plan->senders = plan->mode == PLAN_FETCH ? 0 : options->connections;
	plan->receivers = plan->mode == PLAN_FETCH ? options->connections : plan->mode == PLAN_E2E;
}

static int
check_topic(const struct plan *plan, const struct lb_topic_metadata *topic)
{
	bool empty = true;

	for (int32_t i = 0; i < plan->partition_count; i++) {
		const struct lb_partition_metadata *partition = &plan->partitions[i];

		if (lb_metadata_status(topic, partition->partition) == LB_PARTITION_CLOSED) {
			tool_say("%s/%d is closed; see logbroker status, or choose another partition with -p", plan->topic,
			    partition->partition);
			return TOOL_REFUSED;
		}
		empty = empty && partition->high_watermark == partition->log_start_offset;
	}
	if (plan->mode == PLAN_FETCH && empty) {
		tool_say("%s%s has no records to fetch; write some with logbroker bench produce %s",
		    plan->options.partition < 0 ? "" : "this partition of ", plan->topic, plan->topic);
		return TOOL_USAGE;
	}
	if (plan->senders > 0 && !codec_may_write(plan->max_record_bytes)) {
		tool_say("%s: topic %s: this client is not in allow_write in broker.ini", lb_code_name(LB_ACCESS_DENIED),
		    plan->topic);
		return TOOL_REFUSED;
	}
	if (plan->senders > 0 && plan->options.record_bytes > plan->max_record_bytes) {
		tool_say("%s accepts records of up to %d bytes; lower --record-size, "
		    "or see max_frame_bytes and segment_bytes in broker.ini", plan->topic, plan->max_record_bytes);
		return TOOL_REFUSED;
	}
	return TOOL_DONE;
}

static int
check_buffers(const struct plan *plan)
{
	const struct options *options = &plan->options;
	int64_t request_bytes = plan_count_request_bytes(options);
	int64_t answers_bytes = MIN(3 * (int64_t)options->max_bytes * plan->partition_count, LB_SUBSCRIPTION_MEMORY_DEFAULT_BYTES);

	if (request_bytes > LB_FRAME_MAX_BYTES && options->batch_records > 1)
		tool_say("a request would exceed 8 MiB; lower --batch-records or --record-size");
	else if (request_bytes * options->in_flight * plan->senders > BUFFERS_MAX_BYTES)
		tool_say("the requests in flight would exceed 1 GiB; lower --connections, --in-flight, "
		    "--batch-records or --record-size");
	else if (answers_bytes * plan->receivers > BUFFERS_MAX_BYTES)
		tool_say("the answers in flight would exceed 1 GiB; lower --connections or --max-bytes");
	else
		return TOOL_DONE;
	return TOOL_USAGE;
}

static int
raise_file_limit(const struct plan *plan)
{
	int64_t needed = SPARE_FILES + plan->senders + (int64_t)plan->receivers * (plan->partition_count + 1);
	int64_t limit = process_raise_descriptor_limit();

	if (needed <= limit)
		return TOOL_DONE;
	tool_say("this run needs %" PRId64 " open files, but the limit is %" PRId64 "; lower --connections, or raise ulimit -Hn",
	    needed, limit);
	return TOOL_USAGE;
}

static int
fit_to_topic(struct plan *plan, const struct lb_topic_metadata *topic)
{
	int code = choose_partitions(plan, topic);

	if (code != TOOL_DONE)
		return code;
	plan->max_record_bytes = lb_metadata_max_record_bytes(topic) >= 0 ? lb_metadata_max_record_bytes(topic) : INT32_MAX;
	set_defaults(plan);
	if ((code = check_topic(plan, topic)) != TOOL_DONE || (code = check_buffers(plan)) != TOOL_DONE)
		return code;
	return raise_file_limit(plan);
}

int
plan_make(struct plan *plan, const struct options *options)
{
	struct lb_connection *connection;
	struct lb_metadata *metadata;
	struct lb_error error;
	int code;

	*plan = (struct plan){ .options = *options };
	if ((code = read_operands(plan)) != TOOL_DONE || (connection = verb_open_connection(options, &code)) == NULL)
		return code;
	lb_connection_describe(connection, &plan->topic, 1, &metadata, &error);
	lb_connection_free(connection);
	code = metadata != NULL ? fit_to_topic(plan, lb_metadata_find(metadata, plan->topic)) :
	    verb_report_failure(options, &error);
	lb_metadata_free(metadata);
	return code;
}

void
plan_free(struct plan *plan)
{
	free(plan->partitions);
}

struct plan_share
plan_find_share(const struct plan *plan, int32_t sender)
{
	int32_t groups = plan->senders < plan->group_count ? 1 : plan->group_count, group = sender % groups;
	int32_t peers = howmany(plan->senders - group, groups), first = 0, count, from, to;
	int64_t rank = sender / groups;		/* this sender's index among the senders of its group */

	for (int32_t i = 0; i < group; i++)
		first = find_group_end(plan, first);
	count = groups == 1 ? plan->partition_count : find_group_end(plan, first) - first;
	from = (int32_t)(count * rank / peers);
	to = (int32_t)(count * (rank + 1) / peers);
	return (struct plan_share){ first + from, MAX(to - from, 1) };
}
