/*
 * Keeps the list of logs in the directory TOPICS_KNOWN_NAME: an empty file for each configured log that has been open. A worker
 * does not create a listed log anew (worker/recovery/missing.h).
 *
 * A log is listed only after the board shows it open, and so after its first flush. A power cut can therefore lose an entry, but
 * cannot leave one without its log. A thread does the disk work. A failure is logged and retried, and closes nothing.
 */
#ifndef SUPERVISOR_KNOWN_H
#define SUPERVISOR_KNOWN_H

#include "supervisor/workers/boards.h"

struct event_base;
struct known;

/* Borrows all arguments. Returns nullptr with errno. */
struct known *known_new(struct event_base *base, int data_fd, const struct topics *topics, const struct boards *boards);

/*
 * Call it once, when the workers have started. Lists the open logs, and later each log that opens. Removes the entries of logs
 * that are no longer configured. With few partitions, waits up to a second for that.
 */
void known_begin(struct known *known);

/* Call it when a worker has started, because a listed log may have closed, and the operator may then remove its entry. */
void known_look(struct known *known);

/* Lists the remaining logs, and waits for that. Takes nullptr. */
void known_free(struct known *known);

#endif
