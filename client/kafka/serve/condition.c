#include "client/kafka/serve/condition.h"

#include <sys/param.h>

#include "client/kafka/serve/offsets.h"

enum { SETTLE_MS = 1000 };	/* how long requests of the previous producer may still be in flight */

/* Asks Kafka whether it has records after `end`. */
static struct probe {
	struct served_partition *partition;
	int64_t end, begun_ns;
	bool confirmed;
} probe, last_probe;	/* `probe` belongs to the running job */

static struct loop_job job;

static void
run_probe(void)
{
	probe.confirmed = offsets_confirm_end(probe.partition, probe.end);
}

static void
finish_probe(void)
{
	last_probe = probe;
	if (probe.confirmed && !delivery_is_writing(probe.partition))
		probe.partition->confirmed_ns = MAX(probe.partition->confirmed_ns, probe.begun_ns);
	loop_wake_all(&offsets_waiters);
}

/* Takes the next step to confirm the end. Returns false if Kafka has not confirmed it for this request. */
static bool
pursue_end(struct session *session, struct served_partition *partition, int64_t settled_ns)
{
	int64_t since_ns = MAX(session->arrived_ns, settled_ns);

	if (clock_now_ns() < settled_ns) {
		session->call.retry_ns = settled_ns;
		return true;
	}
	loop_wait(&session->waiter, &offsets_waiters);
	if (!offsets_refresh(partition, since_ns))
		return !offsets_are_overdue(partition);
	/* A write in flight would disturb the probe, and its acknowledgement shows the end too. */
	if (delivery_is_writing(partition))
		return true;
	if (last_probe.partition == partition && last_probe.begun_ns >= since_ns && !last_probe.confirmed)
		return false;
	if (!job.running) {
		probe = (struct probe){ partition, partition->end, clock_now_ns(), false };
		loop_start_job(&job);
	}
	return true;
}

bool
condition_check(struct session *session, struct served_partition *partition, enum codec_error *error)
{
	int64_t opened_ns = delivery_opened_ns(), settled_ns = opened_ns + MS(SETTLE_MS);

	if (opened_ns != 0 && partition->confirmed_ns >= settled_ns) {
		*error = session->call.request.expected_offset == delivery_accepted_end(partition) ?
		    CODEC_NONE : CODEC_OFFSET_MISMATCH;
		return true;
	}
	if (opened_ns != 0 && pursue_end(session, partition, settled_ns))
		return false;
	LOG_LIMITED(LOG_WARNING, "%s/%d refused a conditional write: its end is uncertain; check that all its Kafka replicas run",
	    partition->topic->name, partition->number);
	*error = CODEC_STORAGE_FAILURE;
	return true;
}

void
condition_open(void)
{
	loop_init_job(&job, run_probe, finish_probe);
}
