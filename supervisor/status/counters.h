/* The table of counters: where each number is, and its name as a metric, in JSON and as a column. Prints nothing. */
#ifndef SUPERVISOR_COUNTERS_H
#define SUPERVISOR_COUNTERS_H

#include "supervisor/status/pages.h"

/* One consistent reading of a partition's slot on the board. */
struct counters_slot {
	int32_t group, state;
	const struct board_partition *board;
	bool opened;
	int64_t log_start, high_watermark, durable_end, failed;
	int64_t readers, connected_lag, overtaken;
	int64_t reader_lag;	/* also of gone readers */
	bool has_reader, has_overtaken_reader;	/* connected or gone */
};

enum counters_source {
	COUNTERS_END,		/* ends each part of the table */
	COUNTERS_PLAIN,		/* an int64_t */
	COUNTERS_WORKER,	/* a member of struct board_worker */
	COUNTERS_GATEWAY,	/* a member of struct gateway_board */
	COUNTERS_PARTITION,	/* a member of the board of a struct counters_slot */
	COUNTERS_OFFSET,	/* a member of struct counters_slot; unknown until the log was opened */
};

/* A page leaves out the counters that have no name for it. */
struct counter {
	enum counters_source source;
	size_t offset;
	const char *metric, *label;
	const char *help;	/* NULL if the row above has the same metric */
	const char *json, *column;
	int width;
	bool is_size;
};

/* The parts of the table, by the `base` that counters_get needs. */
extern const struct counter counters_clients[];			/* struct pages_view */
extern const struct counter counters_load[], counters_work[];	/* struct board_worker */
extern const struct counter counters_gateway[];			/* struct gateway_board */
extern const struct counter counters_partition[];		/* struct counters_slot */

extern const char *const counters_api_names[BOARD_API_COUNT];

/* Returns false if the value is unknown. */
bool counters_get(const struct counter *counter, const void *base, int64_t *value);
void counters_read_slot(const struct pages_view *view, const struct topic *topic, int32_t partition, struct counters_slot *slot);

/* These add up the member at `offset` of all boards. Boards are untrusted, so a sum wraps instead of overflowing. */
int64_t counters_sum_workers(const struct pages_view *view, size_t offset);
int64_t counters_sum_partitions(const struct pages_view *view, size_t offset);
#define OF_WORKER(member) offsetof(struct board_worker, member)
#define OF_PARTITION(member) offsetof(struct board_partition, member)

/* The sums that the history and the rates compare over time. */
struct counters_totals {
	int64_t produced_records, produced_bytes, fetched_bytes, requests, fsyncs, fsync_ns;
	int64_t fsync_buckets[BOARD_BUCKETS];
};
struct counters_totals counters_sum_totals(const struct pages_view *view);
size_t counters_count_partitions(const struct topics *topics);

/* Returns the topic of a partition's number (topic->first_number). */
const struct topic *counters_find_topic(const struct topics *topics, int32_t number);

#endif
