#include "client/kafka/serve/renewal.h"

enum { RETRY_MS = 10000 };

static struct loop_job job;
static struct renewal *running;

static void
open_next(void)
{
	running->spare.optional = true;
	running->open(running, &running->spare);
	running->spare.optional = false;
}

static void
take_over(void)
{
	struct uplink previous = *running->uplink;

	if (running->spare.handle == NULL) {
		LOG_LIMITED(LOG_WARNING, "cannot renew the Kafka %s, so the old one goes on for now" KAFKA_CONNECT_ADVICE,
		    running->name);
		running->retry_ns = clock_now_ns() + MS(RETRY_MS);
		return;
	}
	running->retire(running);
	*running->uplink = running->spare;
	running->spare = previous;
	log_info("renewed the Kafka %s", running->name);
}

static void
close_previous(void)
{
	uplink_close(&running->spare);
}

static void
keep_current(void)
{
}

static void
start_step(struct renewal *renewal, void (*run)(void), void (*finish)(void))
{
	running = renewal;
	job.run = run;
	job.finish = finish;
	loop_start_job(&job);
}

bool
renewal_is_running(const struct renewal *renewal)
{
	return job.running && running == renewal;
}

void
renewal_poll(struct renewal *renewal)
{
	if (!renewal_is_running(renewal) && renewal->spare.handle != NULL)
		rd_kafka_poll(renewal->spare.handle, 0);
}

void
renewal_advance(struct renewal *renewal)
{
	if (job.running)
		return;
	if (renewal->spare.handle != NULL) {
		if (rd_kafka_outq_len(renewal->spare.handle) == 0)
			start_step(renewal, close_previous, keep_current);
	} else if (renewal->uplink->cycles >= RENEWAL_OLD_CYCLES && clock_now_ns() >= renewal->retry_ns) {
		start_step(renewal, open_next, take_over);
	}
}

void
renewal_open(void)
{
	loop_init_job(&job, NULL, NULL);
}
