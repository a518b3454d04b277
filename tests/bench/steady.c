/*
 * A bare writer that loads the disk as a broker does at a million records a second. A thread starts write-back every 8 MiB,
 * flushes every second, and flushes a full segment after the writer has left it. No segment is removed before the end.
 */
#include "tests/bench/probe.h"

#include <err.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum {
	BATCH_RECORDS = 100,
	BATCH_BYTES = BATCH_RECORDS * (RECORD_BYTES + RECORD_HEADER_BYTES),
	BATCH_INTERVAL_US = 100,
	WRITE_BACK_BYTES = 8 * 1024 * 1024,
	FLUSH_INTERVAL_MS = 1000,
	CHECK_INTERVAL_US = 2000,
};

static int *segments;
static _Atomic int64_t log_end;	/* segment N starts at N * SEGMENT_BYTES */

static void *
run_flusher(void *unused)
{
	for (int64_t started = 0, sealed = 0, flushed_ms = wire_now_ms();; usleep(CHECK_INTERVAL_US)) {
		int64_t end = log_end;

		for (; started + WRITE_BACK_BYTES <= end; started += WRITE_BACK_BYTES)
			sync_file_range(segments[started / SEGMENT_BYTES], started % SEGMENT_BYTES, WRITE_BACK_BYTES,
			    SYNC_FILE_RANGE_WRITE);
		for (; sealed < end / SEGMENT_BYTES; sealed++)
			io_flush(segments[sealed]);
		if (wire_now_ms() - flushed_ms > FLUSH_INTERVAL_MS) {
			io_flush(segments[sealed]);
			flushed_ms = wire_now_ms();
		}
	}
	return unused;
}

static void
open_segments(int64_t count)
{
	segments = calloc((size_t)count, sizeof(*segments));
	if (segments == NULL)
		err(1, "allocate the segments");
	for (int64_t i = 0; i < count; i++)
		segments[i] = io_open_scratch(0);
}

static void
append_batch(const uint8_t *batch)
{
	int64_t at = log_end % SEGMENT_BYTES + BATCH_BYTES > SEGMENT_BYTES ? roundup(log_end, SEGMENT_BYTES) : log_end;

	if (pwrite(segments[at / SEGMENT_BYTES], batch, BATCH_BYTES, at % SEGMENT_BYTES) != BATCH_BYTES)
		err(1, "write the scratch file");
	log_end = at + BATCH_BYTES;
}

/* Latency is the time from when a batch was due to the end of its write. */
void
steady_write(const long *arguments)
{
	static uint8_t batch[BATCH_BYTES];
	static struct tally tally;
	int64_t batches = arguments[0] * 1000 / BATCH_INTERVAL_US, start_us;
	pthread_t flusher;

	memset(batch, 'x', sizeof(batch));
	open_segments(batches / (SEGMENT_BYTES / BATCH_BYTES) + 1);
	if (prctl(PR_SET_TIMERSLACK, 1000) != 0 || pthread_create(&flusher, NULL, run_flusher, NULL) != 0)
		errx(1, "cannot start the flush thread");
	start_us = wire_now_us();
	for (int64_t i = 0; i < batches; i++) {
		int64_t due_us = start_us + i * BATCH_INTERVAL_US, now_us;

		if (wire_now_us() < due_us)
			clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME,
			    &(struct timespec){ due_us / 1000000, due_us % 1000000 * 1000 }, NULL);
		append_batch(batch);
		now_us = wire_now_us();
		tally_add_records(&tally, (now_us - start_us) * 1000, BATCH_RECORDS, 0);
		tally_add_latency(&tally, (now_us - due_us) * 1000);
	}
	io_print_tally(&tally, start_us);
}
