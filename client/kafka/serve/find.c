/* FIND, by Kafka's record timestamps. One search runs at a time. */
#include <sys/param.h>

#include "client/kafka/serve/offsets.h"
#include "client/kafka/serve/requests.h"

static struct {
	uint64_t number;
	const struct served_partition *partition;
	int64_t time_ms, end, lower, upper;
	rd_kafka_resp_err_t error;
} search, result;

static struct loop_job job;
static struct waiters waiters = TAILQ_HEAD_INITIALIZER(waiters);

/*
 * A time that was printed before the move is rounded up to a second. The lower bound allows for that.
 * The mirror's timestamps can be late by 2 s and a thousandth of the record's age. The upper bound allows for that.
 */
static void
run_search(void)
{
	int64_t age_ms = clock_wall_ms() - search.time_ms;

	search.upper = -1;
	search.error = offsets_find_time(search.partition, MAX(search.time_ms - 999, 0), &search.lower);
	if (search.error == 0 && age_ms >= 0)
		search.error = offsets_find_time(search.partition, search.time_ms + 2001 + age_ms / 1000, &search.upper);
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
		    clamp_offset(result.lower), clamp_offset(result.upper));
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

void
requests_open_find(void)
{
	loop_init_job(&job, run_search, finish_search);
}
