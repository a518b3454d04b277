/* FIND, by Kafka's record timestamps. One search runs at a time. */
#include <sys/param.h>

#include "client/kafka/serve/offsets.h"
#include "client/kafka/serve/requests.h"
#include "client/kafka/serve/uplink.h"

enum { POLL_MS = 10000 };

static struct {
	uint64_t number;
	const struct served_partition *partition;
	int64_t time_ms, end, lower, upper;
	rd_kafka_resp_err_t error;
} search, result;

static struct uplink uplink;	/* reads timestamps; on a shared handle, its fetches would delay the queries for offsets */
static struct loop_job job;
static struct waiters waiters = TAILQ_HEAD_INITIALIZER(waiters);

/*
 * Kafka may hold runs of records that a mirror up to 1.13.0 has dated by bisection. The timestamp of a run can be late by 2 s and
 * a thousandth of its age. So the first run after `time_ms` is included if it may be that late. Without its timestamp, all records
 * that may be late are included.
 */
static rd_kafka_resp_err_t
find_upper(const struct served_partition *partition, int64_t time_ms, int64_t age_ms, int64_t *upper)
{
	struct kafka_fingerprint record;
	rd_kafka_resp_err_t error;
	int64_t next;

	if ((error = offsets_find_time(partition, time_ms + 2001, &next)) != 0 ||
	    (error = offsets_find_time(partition, time_ms + 2001 + age_ms / 1000, upper)) != 0)
		return error;
	if (next < 0 || next == *upper || kafka_handle_read_fingerprint(uplink.handle, partition->topic->name, partition->number,
	    next, &record, UPLINK_TIMEOUT_MS) != 0 || record.offset != next)
		return 0;
	return offsets_find_time(partition, record.time_ms + 1, upper);
}

/*
 * A time that was printed before the move is rounded up to a second. The lower bound allows for that.
 * The search must not match a deleted filler, because Kafka then reports no offset.
 */
static void
run_search(void)
{
	int64_t age_ms = clock_wall_ms() - search.time_ms;

	search.upper = -1;
	search.error = offsets_find_time(search.partition, MAX(search.time_ms - 999, KAFKA_FILLER_TIME_MS + 1), &search.lower);
	if (search.error == 0 && age_ms >= 0)
		search.error = find_upper(search.partition, search.time_ms, age_ms, &search.upper);
}

static void
finish_search(void)
{
	result = search;
	if (result.error != 0)
		LOG_LIMITED(LOG_WARNING, "cannot search %s/%d by time: %s", result.partition->topic->name, result.partition->number,
		    rd_kafka_err2str(result.error));
	loop_wake_all(&waiters);
}

/* Kafka reports -1 if all records are older. */
static int64_t
clamp_offset(int64_t offset)
{
	return MAX(offset < 0 || offset > result.end ? result.end : offset, result.partition->start);
}

bool
requests_find(struct session *session, struct served_partition *partition)
{
	struct call *call = &session->call;

	if (!offsets_refresh(partition, session->arrived_ns))
		return loop_wait(&session->waiter, &offsets_waiters);
	if (call->search != 0 && call->search == result.number) {
		if (result.error != 0)
			return session_refuse(session, CODEC_STORAGE_FAILURE);
		codec_put_find_answer(session_reserve(session, CODEC_FIND_ANSWER_BYTES), call->request.correlation_id,
		    MIN(clamp_offset(result.lower), clamp_offset(result.upper)), clamp_offset(result.upper));
		return true;
	}
	if (!job.running) {
		call->search = ++search.number;
		search.partition = partition;
		search.time_ms = call->request.time_ms;
		search.end = partition->end;
		loop_start_job(&job);
	}
	return loop_wait(&session->waiter, &waiters);
}

static void
discard_errors(void)
{
	rd_kafka_poll(uplink.handle, 0);
}

void
requests_open_find(void)
{
	static const struct kafka_setting fixed[] = { { "fetch.wait.max.ms", "1" }, { "fetch.error.backoff.ms", "20" },
		{ "fetch.max.bytes", "32768" }, { "queued.min.messages", "1" }, { "enable.partition.eof", "true" },
		{ NULL, NULL } };

	uplink_open(&uplink, RD_KAFKA_CONSUMER, setup_build_consumer(NULL), fixed, -1);
	loop_repeat(discard_errors, POLL_MS);
	loop_init_job(&job, run_search, finish_search);
}
