/*
 * Steps of the wall clock that a running broker saw. Append times on disk are readings of the wall clock, and stay as
 * they were written. The steps translate them to the present clock, so that a step ages no record but downtime does.
 * A stop of over a week looks like a boot with a wrong clock, so it counts as a step too.
 *
 * All workers see the same steps and share one file in the data directory. It exists only after a step.
 *
 *   clock.steps   8 bytes "lbsteps1" | int64 run | int64 skew, ms | steps x ( int64 from, ms | int64 to, ms ) | CRC-32C
 *
 * Integers are big-endian. The skew is the wall clock minus the monotonic clock after the last step. It counts only
 * within the same run of the supervisor.
 *
 * The modification time of the empty file clock.seen says when a broker last ran. Without that file, no stop counts as a step.
 *
 * The state belongs to the process. After steps_load, any thread may call these functions.
 */
#ifndef WORKER_STEPS_H
#define WORKER_STEPS_H

#include <stdbool.h>
#include <stdint.h>

/* Reads the file and starts to watch the clock. The times are both clocks at the supervisor's start. Blocking. */
void steps_load(int data_fd, int64_t started_ns, int64_t started_wall_ms);

/*
 * Returns the age of a stored append time; negative if it is in the future. After a step backward, one reading can mean
 * several moments: the result is then the smallest age.
 */
int64_t steps_age_ms(int64_t stored_ms);

/* Returns the stored time with the smaller age. */
int64_t steps_choose_later(int64_t a_ms, int64_t b_ms);

/*
 * Returns the time to store as a segment's last append. `expected_ms` is its previous time plus the time that has passed.
 * A clock that reads less may be behind, and would age the whole segment when a later boot corrects it.
 */
int64_t steps_date_append(int64_t now_ms, int64_t expected_ms);

/* Takes a moment on the present clock. Returns the lowest reading since then: at most `time_ms`, and at least 0. */
int64_t steps_find_lowest_reading(int64_t time_ms);

/*
 * Takes an earlier and a later reading of the clock. Widens that range to include every value that the clock may have shown between
 * the two readings.
 */
void steps_widen(int64_t *earliest_ms, int64_t *latest_ms);

/* Checks the clock for a new step. Returns true if the file lacks a step. */
bool steps_check(void);

/*
 * Stores new steps durably, and dates clock.seen; logs a failure. Blocking; one call at a time. `worker` names the temporary
 * file.
 */
void steps_save(int data_fd, int worker);

#endif
