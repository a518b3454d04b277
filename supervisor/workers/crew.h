/*
 * All workers together: starts them, watches their heartbeats, hears of their deaths, knows when the broker is
 * ready and when it has stopped. Knows nothing of connections.
 */
#ifndef SUPERVISOR_CREW_H
#define SUPERVISOR_CREW_H

#include <stdbool.h>
#include <stdint.h>

#include "supervisor/workers/child.h"

struct crew;

struct crew_hooks {
	void *context;
	void (*returned)(void *context, const struct connection *connection);	/* see child.h */
	void (*serving)(void *context, int32_t group);	/* that worker may be given connections from now on */
	void (*ready)(void *context);	/* once: every worker serves, or has died three times in a row */
	void (*stopped)(void *context);	/* once, after crew_stop: no worker runs any more */
	void (*changed)(void *context);	/* the state of a worker has changed, or it asks to be replaced */
	void (*replaced)(void *context, const char *why, int64_t pause_ns);	/* see child.h */
};

/* Copies `site` and `hooks`. NULL with errno. */
struct crew *crew_new(const struct incarnation_site *site, const struct crew_hooks *hooks);
void crew_free(struct crew *crew);

void crew_begin(struct crew *crew);

/* Call it for each child that waitpid reports. A child that is no worker is ignored. */
void crew_note_exit(struct crew *crew, pid_t pid, int wait_status);

/* Makes crew_stopping true, so that no reload or replacement begins. The workers serve until crew_stop. */
void crew_announce_stop(struct crew *crew);

/* Stops all workers. A running replacement fails. */
void crew_stop(struct crew *crew);
/* What that takes at most. */
int64_t crew_stop_limit_ns(const struct crew *crew);

int32_t crew_count(const struct crew *crew);
struct child *crew_child(const struct crew *crew, int32_t number);
bool crew_ready(const struct crew *crew);
bool crew_stopping(const struct crew *crew);
/* A worker did not stop as it should. */
bool crew_unclean(const struct crew *crew);

#endif
