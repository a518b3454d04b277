/* Flushes and pauses by unflushed bytes, see pace.h. */
#include "worker/requests/pace.h"

#include <sys/param.h>

#include "worker/requests/stage.h"

enum {
	FLUSH_BYTES = 16 * 1024 * 1024,
	ROLL_MIN_BYTES = 2 * 1024 * 1024,	/* the allowance at the end of a segment */
	ROLL_UNIT_BYTES = 12 * 1024 * 1024,	/* n units above the allowance cost n * n nanoseconds for each byte */
	SWEEP_NS = 100 * CLOCK_NS_PER_MS,
};

static struct pace_disk *
find_disk(struct lane *lane)
{
	struct pace_disk *disk = lane->worker->disks;
	dev_t device;

	if (lane->pace.disk != NULL)
		return lane->pace.disk;
	device = partition_device(lane->log);
	while (disk->device != device && disk->device != 0 && disk < lane->worker->disks + PACE_DISKS_MAX - 1)
		disk++;
	disk->device = device;
	return lane->pace.disk = disk;
}

static int64_t
find_roll_allowance(const struct lane *lane)
{
	return MAX(ROLL_MIN_BYTES, partition_segment_room(lane->log) / 2);
}

static double
find_roll_cost(const struct lane *lane)
{
	double units = (double)(partition_unflushed_bytes(lane->log) - find_roll_allowance(lane)) / ROLL_UNIT_BYTES;

	return units > 0 ? units * units : 0;
}

void
pace_count(struct lane *lane)
{
	struct pace_disk *disk = find_disk(lane);
	int64_t bytes = lane_writable(lane) ? partition_unforced_bytes(lane->log) : 0, now_ns = lane->worker->now_ns;

	if (bytes < lane->pace.counted_bytes && disk->has_put_off) {
		disk->has_put_off = false;
		stage_resume_producers(lane->worker);
	}
	backlog_count(&disk->backlog, lane->pace.counted_bytes, bytes, now_ns - lane->pace.flush_began_ns, now_ns);
	lane->pace.counted_bytes = bytes;
}

bool
pace_wants_flush(struct lane *lane)
{
	return partition_unflushed_bytes(lane->log) >= MIN(FLUSH_BYTES, find_roll_allowance(lane) / 2) ||
	    backlog_wants_flush(&find_disk(lane)->backlog, lane->pace.counted_bytes, lane->worker->now_ns);
}

/* A log that gets no more records would keep its part of the backlog until flush_interval ends, which may be off. */
static void
sweep_idle_logs(struct worker *worker, struct pace_disk *disk)
{
	if (worker->now_ns < disk->sweep_ns)
		return;
	disk->sweep_ns = worker->now_ns + SWEEP_NS;
	for (struct lane *lane = worker->lanes; lane < worker->lanes + worker->lane_count; lane++)
		if (lane->pace.disk == disk && !backlog_is_quiet(&disk->backlog, lane->pace.counted_bytes, worker->now_ns))
			lane_wake(lane, JOB(FLUSH));
}

static void
put_off(struct lane *lane, struct pace_disk *disk, int64_t end_ns)
{
	lane->pace.resume_ns = MIN(end_ns, lane->worker->now_ns + SWEEP_NS);
	lane_wake_at(lane, lane->pace.resume_ns);
	disk->has_put_off = true;
	sweep_idle_logs(lane->worker, disk);
}

bool
pace_admit(struct lane *lane, size_t bytes)
{
	struct pace_disk *disk = find_disk(lane);
	struct backlog *backlog = &disk->backlog;
	int64_t now_ns = lane->worker->now_ns, end_ns;
	bool quiet = backlog_is_quiet(backlog, lane->pace.counted_bytes + (int64_t)(stage_bytes(lane) + bytes), now_ns);
	double roll_cost, disk_cost;

	if (!lane_writable(lane))
		return true;
	roll_cost = find_roll_cost(lane);
	disk_cost = quiet ? 0 : backlog_find_cost(backlog, now_ns);
	end_ns = MAX(backlog_pause_end(&lane->pace.pause, roll_cost), backlog_pause_end(&backlog->pause, disk_cost));
	if (end_ns > now_ns) {
		put_off(lane, disk, end_ns);
		return false;
	}
	backlog_pause_begin(&lane->pace.pause, roll_cost, (int64_t)bytes, now_ns);
	if (!quiet)
		backlog_pause_begin(&backlog->pause, disk_cost, (int64_t)bytes, now_ns);
	return true;
}

void
pace_step(struct lane *lane)
{
	if (lane->pace.resume_ns > lane->worker->now_ns) {
		lane_wake_at(lane, lane->pace.resume_ns);
	} else if (lane->pace.resume_ns != 0) {
		lane->pace.resume_ns = 0;
		stage_resume_producers(lane->worker);
	}
}
