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
/* Moves the held clock. A sleeping program notices that when it wakes, so send it a request. */
void clockhold_advance(int ms);
/* After clockhold_stop(): applies the clock to every program that this process starts. Brokers need no such call. */
void clockhold_preload(void);

#endif
