/*
 * Controls CLOCK_MONOTONIC of the programs under test, through tests/faults/wallclock.c. While the clock is held, no timeout
 * expires, however long the machine stalls. The test's own clock is not affected.
 *
 * `logbroker-kafka serve` needs the real clock. There the clock is never held, and clockhold_advance() sleeps.
 */
#ifndef TESTS_KIT_CLOCKHOLD_H
#define TESTS_KIT_CLOCKHOLD_H

#include <stdatomic.h>
#include <stdint.h>

/* Shared with the programs, in the file that CLOCKHOLD_FILE names. */
struct clockhold {
	atomic_bool held;
	_Atomic int64_t latest_ns;	/* the highest reading so far; the only reading while held */
	_Atomic int64_t offset_ns;	/* from the real clock, while not held */
};

/* Holds the clock. The first call must come before the start of the broker that it is meant for. */
void clockhold_stop(void);
void clockhold_resume(void);
/* Waits until the programs have read their input (rest.h), and moves the held clock. They notice when a request wakes them. */
void clockhold_advance(int ms);
/* Waits likewise, and sets the distance of the wall clock from the real time. `path` is the programs' WALLCLOCK_FILE. */
void clockhold_shift_wall(const char *path, int64_t seconds);
/* After clockhold_stop(): applies the clock to every program that this process starts. Brokers need no such call. */
void clockhold_preload(void);

#endif
