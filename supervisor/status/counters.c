/* The table of counters; see counters.h. Metric names, labels and JSON keys are public: never change one. */
#include "supervisor/status/counters.h"

#include <stdlib.h>
#include <sys/param.h>

#include "common/roster.h"

#define VIEW(member) COUNTERS_PLAIN, .offset = offsetof(struct pages_view, member)
#define WORKER(member) COUNTERS_WORKER, .offset = OF_WORKER(member)
#define PARTITION(member) COUNTERS_PARTITION, .offset = OF_PARTITION(member)
#define GATEWAY(member) COUNTERS_GATEWAY, .offset = offsetof(struct gateway_board, member)
#define SLOT(member) COUNTERS_PLAIN, .offset = offsetof(struct counters_slot, member)
#define OFFSET(member) COUNTERS_OFFSET, .offset = offsetof(struct counters_slot, member)

const struct counter counters_clients[] = {
	{ VIEW(connections), "connections", .help = "Open client connections.", .json = "open" },
	{ VIEW(connections_parked), "connections_parked", .help = "Open connections that wait for a worker.", .json = "parked" },
	{ VIEW(connections_accepted), "connections_accepted_total", .help = "Connections accepted.", .json = "accepted" },
	{ VIEW(connections_refused), "connections_refused_total", .json = "refused",
	    .help = "Connections accepted and closed at once because max_connections was reached." },
	{ VIEW(parked_timed_out), "connections_dropped_total", "reason=\"worker_away\"",
	    .help = "Connections that ended in the supervisor, by reason." },
	{ VIEW(parked_hung_up), "connections_dropped_total", .label = "reason=\"peer_gone\"" },
	{ VIEW(dropped), "connections_dropped_total", .label = "reason=\"other\"" },
	{ VIEW(accept_pauses), "accept_pauses_total", .help = "Times accepting paused for 100 ms for lack of file descriptors." },
	{ 0 },
};

const struct counter counters_load[] = {
	{ WORKER(fetch_held), "fetch_held", .json = "fetch_held", .column = "HELD", 8,
	    .help = "FETCH requests that wait for records." },
	{ WORKER(buffered_bytes), "buffered_bytes", .json = "buffered_bytes", .column = "BUFFERED", 10, .is_size = true,
	    .help = "Bytes of incomplete requests and unsent replies in the workers' memory." },
	{ 0 },
};

const struct counter counters_work[] = {
	{ WORKER(handoffs), "connection_handoffs_total", .help = "Connections moved to another worker." },
	{ WORKER(connections_overflowed), "connections_overflowed_total",
	    .help = "Connections closed because buffer_bytes was reached." },
	{ WORKER(connections_timed_out), "connections_timed_out_total", .help = "Connections closed after request_timeout." },
	{ WORKER(connections_idle), "connections_idle_total", .help = "Connections closed after idle_timeout." },
	{ WORKER(access_denied), "access_denied_total", .help = "Requests refused by allow_read or allow_write." },
	{ WORKER(fetch_wakeups[BOARD_WAKEUP_DATA]), "fetch_wakeups_total", "cause=\"data\"",
	    .help = "FETCH requests that stopped waiting, by cause." },
	{ WORKER(fetch_wakeups[BOARD_WAKEUP_TIMEOUT]), "fetch_wakeups_total", .label = "cause=\"timeout\"" },
	{ WORKER(fetch_wakeups[BOARD_WAKEUP_STOP]), "fetch_wakeups_total", .label = "cause=\"stop\"" },
	{ WORKER(fetch_wakeups[BOARD_WAKEUP_END]), "fetch_wakeups_total", .label = "cause=\"end\"" },
	{ WORKER(fetch_wakeups[BOARD_WAKEUP_FAILURE]), "fetch_wakeups_total", .label = "cause=\"failure\"" },
	{ WORKER(fetch_wakeups[BOARD_WAKEUP_RETENTION]), "fetch_wakeups_total", .label = "cause=\"retention\"" },
	{ WORKER(fetched_bytes), "fetched_bytes_total", "path=\"sendfile\"", .json = "fetched_bytes",
	    .help = "Bytes of records sent, by path." },
	{ WORKER(fsync_failures), "fsync_failures_total", .help = "Failed flushes.", .json = "fsync_failures" },
	{ WORKER(storage_errors[BOARD_OPEN_LOG]), "storage_errors_total", "op=\"open\"",
	    .help = "Failed operations on logs, by operation." },
	{ WORKER(storage_errors[BOARD_READ]), "storage_errors_total", .label = "op=\"read\"" },
	{ WORKER(storage_errors[BOARD_WRITE]), "storage_errors_total", .label = "op=\"write\"" },
	{ WORKER(storage_errors[BOARD_FORCE]), "storage_errors_total", .label = "op=\"force\"" },
	{ WORKER(storage_errors[BOARD_ROLL]), "storage_errors_total", .label = "op=\"roll\"" },
	{ WORKER(storage_errors[BOARD_RETENTION]), "storage_errors_total", .label = "op=\"retention\"" },
	{ WORKER(truncated_bytes), "recovery_truncated_bytes_total", .help = "Bytes that recovery cut from the ends of logs." },
	{ 0 },
};
_Static_assert(BOARD_WAKEUP_COUNT == 6 && BOARD_OPERATION_COUNT == 6, "each cause and operation needs a row above");

const struct counter counters_gateway[] = {
	{ GATEWAY(connections), "gateway_connections", .help = "Open connections of HTTP clients.", .json = "connections" },
	{ GATEWAY(followers), "gateway_followers", .help = "Long polls and event streams.", .json = "followers" },
	{ GATEWAY(buffer_bytes), "gateway_buffer_bytes", .help = "Bytes of request bodies and unsent answers.",
	    .json = "buffer_bytes" },
	{ GATEWAY(records_appended), "gateway_records_appended_total", .help = "Records appended over HTTP.",
	    .json = "records_appended" },
	{ GATEWAY(records_read), "gateway_records_read_total", .help = "Records read over HTTP.", .json = "records_read" },
	{ GATEWAY(refused), "gateway_connections_refused_total", .json = "refused",
	    .help = "HTTP clients refused by max_connections, or by the followers' share of it." },
	{ GATEWAY(timed_out), "gateway_connections_timed_out_total", .help = "HTTP clients disconnected because they stalled." },
	{ GATEWAY(accept_pauses), "gateway_accept_pauses_total", .help = "Times accepting paused for lack of file descriptors." },
	{ GATEWAY(memory_short_s), "gateway_memory_short_seconds_total", .help = "Seconds in which a request lacked memory." },
	{ 0 },
};

const struct counter counters_partition[] = {
	{ OFFSET(log_start), "partition_log_start_offset", .json = "log_start", .column = "START", 12,
	    .help = "Offset of the first readable record." },
	{ OFFSET(high_watermark), "partition_high_watermark", .json = "high_watermark", .column = "WATERMARK", 12,
	    .help = "Offset after the last readable record." },
	{ OFFSET(durable_end), "partition_durable_offset", .json = "durable_end", .column = "DURABLE", 12,
	    .help = "Offset after the last flushed record." },
	{ PARTITION(size_bytes), "partition_size_bytes", .json = "size_bytes", .column = "SIZE", 10, .is_size = true,
	    .help = "Bytes of records." },
	{ PARTITION(segments), "partition_segments", .help = "Segment files.", .json = "segments", .column = "SEGMENTS", 8 },
	{ PARTITION(unsynced_bytes), .json = "unsynced_bytes", .column = "UNSYNCED", 10, .is_size = true },
	{ SLOT(failed), "partition_failed",
	    .help = "1 while the partition is closed, or refuses writes after a failed flush. A full disk does not count." },
	{ PARTITION(produced_records), "produced_records_total", .help = "Records appended.", .json = "produced_records" },
	{ PARTITION(produced_bytes), "produced_bytes_total", .help = "Bytes of payload appended.", .json = "produced_bytes" },
	{ SLOT(readers), "partition_readers", .help = "Open connections that read the partition.", .json = "readers" },
	{ SLOT(reader_lag), "partition_reader_lag_records", .json = "reader_lag",
	    .help = "Largest lag of a reader that is connected or gone; 0 without readers." },
	{ SLOT(connected_lag), "partition_connected_lag_records", .help = "The same without the gone readers." },
	{ SLOT(overtaken), "partition_reads_overtaken_total",
	    .help = "Reads of removed records, and readers that the log start passed." },
	{ 0 },
};

const char *const counters_api_names[BOARD_API_COUNT] = { "produce", "fetch", "metadata", "find", "times", "other" };

static int64_t
read_board(const void *base, size_t offset)
{
	return board_get((const board_counter *)((const char *)base + offset));
}

bool
counters_get(const struct counter *counter, const void *base, int64_t *value)
{
	const struct counters_slot *slot = base;

	if (counter->source == COUNTERS_WORKER || counter->source == COUNTERS_GATEWAY)
		*value = read_board(base, counter->offset);
	else if (counter->source == COUNTERS_PARTITION)
		*value = read_board(slot->board, counter->offset);
	else
		*value = *(const int64_t *)((const char *)base + counter->offset);
	return counter->source != COUNTERS_OFFSET || slot->opened;
}

static int64_t
measure_lag(const struct counters_slot *slot, int64_t position)
{
	return MAX(slot->high_watermark, position) - position;
}

void
counters_read_slot(const struct pages_view *view, const struct topic *topic, int32_t partition, struct counters_slot *slot)
{
	int32_t number = topic->first_number + partition;
	struct pages_readers readers = view->readers != NULL ? view->readers[number] : (struct pages_readers){ 0 };

	slot->group = topics_group(view->topics, topic, partition);
	slot->board = &view->workers[slot->group].board->slots[topics_slot(view->topics, topic, partition)];
	slot->state = atomic_load_explicit(&slot->board->state, memory_order_acquire);
	slot->opened = atomic_load_explicit(&slot->board->opened, memory_order_acquire) != 0;
	slot->failed = slot->state == BOARD_CLOSED || slot->state == BOARD_FAILED;
	board_read(slot->board, &slot->log_start, &slot->high_watermark, &slot->durable_end);
	slot->readers = readers.count;
	slot->connected_lag = readers.count > 0 ? measure_lag(slot, readers.lowest_position) : 0;
	slot->reader_lag = MAX(slot->connected_lag, readers.gone_count > 0 ? measure_lag(slot, readers.lowest_gone_position) : 0);
	slot->has_reader = readers.count + readers.gone_count > 0;
	slot->has_overtaken_reader = slot->has_reader && readers.lowest_need < slot->log_start;
	slot->overtaken = roster_overtaken(number);
}

int64_t
counters_sum_workers(const struct pages_view *view, size_t offset)
{
	uint64_t sum = 0;

	for (int32_t group = 0; group < view->topics->group_count; group++)
		sum += (uint64_t)read_board(view->workers[group].board->worker, offset);
	return (int64_t)sum;
}

int64_t
counters_sum_partitions(const struct pages_view *view, size_t offset)
{
	uint64_t sum = 0;

	for (int32_t group = 0; group < view->topics->group_count; group++)
		for (int32_t slot = 0; slot < view->topics->slot_counts[group]; slot++)
			sum += (uint64_t)read_board(&view->workers[group].board->slots[slot], offset);
	return (int64_t)sum;
}

/* Adds up an array of counters, of all workers. */
static int64_t
sum_array(const struct pages_view *view, size_t offset, int count)
{
	uint64_t sum = 0;

	for (int i = 0; i < count; i++, offset += sizeof(board_counter))
		sum += (uint64_t)counters_sum_workers(view, offset);
	return (int64_t)sum;
}

struct counters_totals
counters_sum_totals(const struct pages_view *view)
{
	struct counters_totals totals = {
		.produced_records = counters_sum_partitions(view, OF_PARTITION(produced_records)),
		.produced_bytes = counters_sum_partitions(view, OF_PARTITION(produced_bytes)),
		.fetched_bytes = counters_sum_workers(view, OF_WORKER(fetched_bytes)),
		.requests = sum_array(view, OF_WORKER(requests), BOARD_API_COUNT * CODEC_ERROR_COUNT),
		.fsyncs = sum_array(view, OF_WORKER(fsync_duration.buckets), BOARD_BUCKETS),
		.fsync_ns = counters_sum_workers(view, OF_WORKER(fsync_duration.sum_ns)),
	};

	for (size_t i = 0; i < BOARD_BUCKETS; i++)
		totals.fsync_buckets[i] = counters_sum_workers(view, OF_WORKER(fsync_duration.buckets) + i * sizeof(board_counter));
	return totals;
}

size_t
counters_count_partitions(const struct topics *topics)
{
	size_t count = 0;

	for (int32_t i = 0; i < topics->count; i++)
		count += (size_t)topics->list[i].partition_count;
	return count;
}

static int
compare_number(const void *key, const void *element)
{
	const struct topic *topic = element;
	int32_t partition = *(const int32_t *)key - topic->first_number;

	return partition < 0 ? -1 : partition >= topic->partition_count;
}

const struct topic *
counters_find_topic(const struct topics *topics, int32_t number)
{
	return bsearch(&number, topics->list, (size_t)topics->count, sizeof(*topics->list), compare_number);
}
