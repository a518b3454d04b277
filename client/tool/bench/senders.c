/*
 * Without a rate, each answer triggers the next request. With a rate, request k has a fixed time and belongs to sender
 * k modulo their number. A sender whose window is full sends late, but latency still counts from the fixed time. The backlog
 * is only a number, so it needs no memory.
 */
#include "client/tool/bench/senders.h"

#include <sys/param.h>

#include <stdlib.h>

#include "client/shared/tool.h"
#include "client/tool/bench/stamp.h"
#include "common/clock.h"

struct request {
	int64_t due_ns;
	int64_t records;
};

struct sender {
	struct senders *senders;
	struct lb_connection *connection;
	struct trial_source entry;
	struct plan_share share;
	int64_t sent, completed;	/* requests */
	struct request *window;		/* a ring of --in-flight entries */
};

static void on_produced(void *context, const struct lb_produced *produced, const struct lb_error *error);

/* Returns the time at which a record is due in an open loop, which is a run with a rate. */
static int64_t
schedule_record(const struct trial *trial, int64_t record)
{
	int64_t rate = trial->plan->options.rate;

	return trial->start_ns + record / rate * CLOCK_NS_PER_S + howmany(record % rate * CLOCK_NS_PER_S, rate);
}

/* Counts the records that are due in an open loop. */
static int64_t
count_scheduled(int64_t rate, int64_t elapsed_ns)
{
	return elapsed_ns / CLOCK_NS_PER_S * rate + elapsed_ns % CLOCK_NS_PER_S * rate / CLOCK_NS_PER_S + 1;
}

/* Returns the time when sending stops. An open loop gets up to a second to catch up, so that a stall at its end is measured. */
static int64_t
find_cutoff(const struct trial *trial)
{
	const struct plan *plan = trial->plan;

	return trial->start_ns + plan->duration_ns + (plan->options.rate > 0 ? MIN(plan->duration_ns, CLOCK_NS_PER_S) : 0);
}

/* Returns false if the sender has no request to send now. */
static bool
find_request(const struct sender *sender, int64_t now_ns, struct request *request)
{
	const struct senders *senders = sender->senders;
	const struct trial *trial = senders->trial;
	const struct options *options = &trial->plan->options;
	int64_t first_record = trial->sent_records;

	if (sender->sent - sender->completed == options->in_flight || now_ns >= find_cutoff(trial) || !trial_may_continue(trial))
		return false;
	if (options->rate > 0)
		first_record = (sender->sent * options->connections + (sender - senders->each)) * options->batch_records;
	request->records = MIN(options->batch_records, senders->limit_records - first_record);
	if (options->rate > 0 && first_record >= count_scheduled(options->rate, now_ns - trial->start_ns))
		return false;
	request->due_ns = options->rate > 0 ? schedule_record(trial, first_record) : now_ns;
	return request->records > 0;
}

static void
on_described(void *context, struct lb_metadata *metadata, const struct lb_error *error)
{
	struct sender *sender = context;
	struct trial *trial = sender->senders->trial;
	const struct lb_topic_metadata *topic = metadata != NULL ? lb_metadata_find(metadata, trial->plan->topic) : NULL;
	int32_t partition = trial->plan->partitions[sender->share.first].partition;
	int64_t durable_end = topic != NULL && partition < topic->partition_count ? lb_metadata_durable_end(topic, partition) : -1;

	(void)error;	/* the records meet the same fault, and report it */
	sender->senders->is_describing = false;
	if (durable_end >= 0)
		trial->visibility = durable_end < topic->partitions[partition].high_watermark ? TRIAL_WRITTEN : TRIAL_DURABLE;
	lb_metadata_free(metadata);
}

/*
 * No answer contains the topic's visibility. But the worker executes this METADATA as soon as it has answered the sender's first
 * PRODUCE. Its records are on the disk by then only if that answer has waited for their flush.
 */
static void
ask_visibility(struct sender *sender)
{
	struct trial *trial = sender->senders->trial;
	struct lb_error error;

	if (lb_connection_submit_describe(sender->connection, &trial->plan->topic, 1, on_described, sender, &error) == LB_OK)
		sender->senders->is_describing = true;
	else
		trial_fail(trial, &error);
}

static void
fill_window(struct sender *sender, int64_t now_ns)
{
	struct senders *senders = sender->senders;
	struct trial *trial = senders->trial;
	const struct plan *plan = trial->plan;
	struct request request;
	struct lb_error error;

	while (find_request(sender, now_ns, &request)) {
		int32_t partition = plan->partitions[sender->share.first + sender->sent % sender->share.count].partition;

		if (plan->mode == PLAN_E2E)
			stamp_write(senders->payload, trial->tag, request.due_ns);
		if (lb_connection_submit_produce(sender->connection, plan->topic, partition, plan->options.ack, senders->batch,
		    (size_t)request.records, on_produced, sender, &error) != LB_OK) {
			trial_fail(trial, &error);
			return;
		}
		if (trial->sent_records == 0 && plan->options.ack != LB_ACK_FORCED)
			ask_visibility(sender);
		sender->window[sender->sent++ % plan->options.in_flight] = request;
		senders->in_flight++;
		trial->sent_records += request.records;
	}
}

static void
on_produced(void *context, const struct lb_produced *produced, const struct lb_error *error)
{
	struct sender *sender = context;
	struct trial *trial = sender->senders->trial;
	const struct options *options = &trial->plan->options;
	const struct request *request = &sender->window[sender->completed++ % options->in_flight];
	int64_t now_ns = clock_now_ns();

	sender->senders->in_flight--;
	if (produced == NULL) {
		trial_fail(trial, error);
		return;
	}
	trial->progress_ns = now_ns;
	if (trial->plan->mode == PLAN_PRODUCE) {
		tally_add_records(&trial->tally, now_ns - trial->start_ns, request->records,
		    request->records * options->record_bytes);
		tally_add_latency(&trial->tally, now_ns - request->due_ns);
	}
	fill_window(sender, now_ns);
}

/* Wakes the senders of the requests below `due`, each once at most. */
static void
announce_requests(struct senders *senders, int64_t due)
{
	int32_t count = senders->trial->plan->senders;

	for (int64_t k = MAX(senders->announced, due - count); k < due; k++) {
		struct sender *sender = &senders->each[k % count];
		int64_t sent = sender->sent;

		fill_window(sender, clock_now_ns());
		if (sender->sent > sent)
			trial_process_source(senders->trial, &sender->entry);
	}
	senders->announced = due;
}

int64_t
senders_send_due(struct senders *senders, int64_t now_ns)
{
	const struct trial *trial = senders->trial;
	const struct options *options = &trial->plan->options;
	int64_t next_ns = now_ns, cutoff_ns = find_cutoff(trial);

	if (now_ns >= cutoff_ns)
		return INT64_MAX;
	if (options->rate == 0) {
		announce_requests(senders, options->connections);
	} else {
		announce_requests(senders,
		    howmany(count_scheduled(options->rate, now_ns - trial->start_ns), options->batch_records));
		next_ns = schedule_record(trial, MIN(senders->announced * options->batch_records, senders->limit_records));
	}
	/* While all windows are full, no request can be sent until an answer arrives. */
	if (trial->sent_records < senders->limit_records &&
	    (next_ns <= now_ns || senders->in_flight == (int64_t)options->connections * options->in_flight))
		return cutoff_ns;
	return next_ns > now_ns ? MIN(next_ns, cutoff_ns) : INT64_MAX;
}

/* Returns a FETCH of one byte. It moves the connection to the sender's worker, and is answered after all earlier requests. */
static struct lb_fetch
make_probe(const struct plan *plan, const struct sender *sender)
{
	const struct lb_partition_metadata *partition = &plan->partitions[sender->share.first];

	return (struct lb_fetch){ .topic = plan->topic, .partition = partition->partition, .offset = partition->high_watermark,
		.max_bytes = 1 };
}

/*
 * Returns true for refusals that still prove that the probe reached the sender's worker. ACCESS_DENIED is one of them, because a
 * sender needs no permission to read.
 */
static bool
is_probe_answer(int code)
{
	return code == LB_OFFSET_OUT_OF_RANGE || code == LB_ACCESS_DENIED;
}

static void
on_probed(void *context, const struct lb_fetched *fetched, const struct lb_error *error)
{
	struct senders *senders = context;

	senders->in_flight--;
	if (fetched == NULL && !is_probe_answer(error->code))
		trial_fail(senders->trial, error);
}

void
senders_finish(struct senders *senders)
{
	struct trial *trial = senders->trial;
	const struct plan *plan = trial->plan;
	struct lb_error error;

	if (plan->options.rate > 0)
		trial->unsent_records = senders->limit_records - trial->sent_records;
	for (int32_t i = 0; i < plan->senders && plan->options.ack == LB_ACK_NONE; i++) {
		struct sender *sender = &senders->each[i];
		struct lb_fetch probe = make_probe(plan, sender);

		senders->in_flight++;
		if (lb_connection_submit_fetch(sender->connection, &probe, on_probed, senders, &error) != LB_OK)
			trial_fail(trial, &error);
		trial_process_source(trial, &sender->entry);
	}
	while ((senders->in_flight > 0 || senders->is_describing) && trial_may_continue(trial))
		trial_turn(trial, clock_now_ns() + CLOCK_NS_PER_S);
}

static void
connect_sender(struct senders *senders, int32_t index)
{
	struct trial *trial = senders->trial;
	const struct options *options = &trial->plan->options;
	struct lb_connection_options how = { .timeout_ms = options->timeout_ms, .memory_bytes = SIZE_MAX };
	struct sender *sender = &senders->each[index];
	struct lb_fetch probe;
	struct lb_fetched fetched;
	struct lb_error error;

	*sender = (struct sender){ .senders = senders, .share = plan_find_share(trial->plan, index),
		.window = trial_allocate(trial, (size_t)options->in_flight, sizeof(*sender->window)) };
	probe = make_probe(trial->plan, sender);
	if (lb_connection_open(&sender->connection, options->address, &how, &error) == LB_OK &&
	    (lb_connection_fetch(sender->connection, &probe, &fetched, &error) == LB_OK || is_probe_answer(error.code))) {
		lb_connection_limit_silence(sender->connection);
		trial_add_source(trial, &sender->entry, lb_connection_source(sender->connection));
		return;
	}
	trial_fail(trial, &error);
	if (index > 0 && error.code < 0)
		tool_say("opened only %d of %d connections; see the broker's log and max_connections", index, options->connections);
}

void
senders_open(struct senders *senders, struct trial *trial)
{
	const struct plan *plan = trial->plan;
	const struct options *options = &plan->options;

	*senders = (struct senders){ .trial = trial, .limit_records = options->count,
		.each = trial_allocate(trial, (size_t)plan->senders, sizeof(*senders->each)),
		.payload = trial_allocate(trial, (size_t)options->record_bytes, 1),
		.batch = trial_allocate(trial, (size_t)options->batch_records, sizeof(*senders->batch)) };
	if (!trial_may_continue(trial))
		return;
	if (options->rate > 0)
		senders->limit_records = MIN(options->count, count_scheduled(options->rate, plan->duration_ns - 1));
	for (int32_t i = 0; i < options->record_bytes; i++)
		senders->payload[i] = (uint8_t)('a' + i % 26);
	for (int32_t i = 0; i < options->batch_records; i++)
		senders->batch[i] = (struct lb_payload){ senders->payload, (size_t)options->record_bytes };
	for (int32_t i = 0; i < plan->senders && trial_may_continue(trial); i++) {
		tool_show_progress("opening connection %d of %d", i + 1, plan->senders);
		connect_sender(senders, i);
	}
}

void
senders_close(struct senders *senders)
{
	for (int32_t i = 0; senders->each != NULL && i < senders->trial->plan->senders; i++) {
		lb_connection_free(senders->each[i].connection);
		free(senders->each[i].window);
	}
	free(senders->each);
	free(senders->payload);
	free(senders->batch);
}
