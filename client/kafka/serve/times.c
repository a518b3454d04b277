/* TIMES, from the cache. The times of records that a reader has just fetched need no second download. */
#include <sys/param.h>

#include "client/kafka/serve/cache.h"
#include "client/kafka/serve/offsets.h"
#include "client/kafka/serve/requests.h"
#include "client/kafka/serve/streams.h"

static bool
put_answer(struct session *session, const struct cache_run *runs, int32_t count, int64_t end)
{
	uint8_t *to = session_reserve(session, CODEC_TIMES_ANSWER_HEADER_BYTES + (size_t)count * CODEC_MARK_BYTES);
	int64_t now_ms = clock_wall_ms();

	if (to == NULL)
		return false;
	to = codec_put_times_answer(to, session->call.request.correlation_id, now_ms, end, count);
	/* MAX lowers a bound that is in the future to now. Bounds are stored as ~time. */
	for (int32_t i = 0; i < count; i++)
		to = codec_put_mark(to, runs[i].first, MAX(runs[i].time_ms, ~now_ms));
	return true;
}

/* A request for one mark loads one record, so that a survey of all partitions does not empty the cache. */
static bool
load_times(struct session *session, struct served_partition *partition, int64_t offset)
{
	int64_t failed_ns = streams_failed_ns(partition, offset);

	if (failed_ns < session->call.started_ns) {
		streams_load(partition, offset, session->call.request.max_marks > 1 ? MIB : 0);
		return loop_wait(&session->waiter, &partition->readers);
	}
	/* Kafka's refusal may mean that retention has moved the start. */
	if (!offsets_refresh(partition, failed_ns) && !offsets_are_overdue(partition))
		return loop_wait(&session->waiter, &offsets_waiters);
	return session_refuse(session, CODEC_STORAGE_FAILURE);
}

bool
requests_times(struct session *session, struct served_partition *partition)
{
	static struct cache_run runs[CODEC_MARKS_MAX];
	int64_t first = MAX(session->call.request.fetch_offset, partition->start);
	int32_t count;

	if ((partition->start < 0 || first >= partition->end) && !offsets_refresh(partition, session->arrived_ns))
		return loop_wait(&session->waiter, &offsets_waiters);
	if (first > partition->end)
		return session_refuse(session, CODEC_OFFSET_OUT_OF_RANGE);
	offsets_keep_fresh(partition);
	count = cache_read_times(partition, first, runs, session->call.request.max_marks);
	if (count == 0 && first < partition->end)
		return load_times(session, partition, first);
	return put_answer(session, runs, count, count > 0 ? runs[count - 1].end : first);
}
